// A ride through nginx with TLS. Its configuration is the one in the guide, with this machine's addresses and
// files.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { Child, freePort, scratch } from '../processes.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const GUIDE = new URL('../../../docs/guides/operators/network.md', import.meta.url);
const HOST = 'taxi.example.com';
const { hotel, museum } = PLACES;

/** Starts nginx in front of the stage's nodes, and returns its port. */
async function startNginx(stage) {
    const port = await freePort();
    const certificate = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', `/CN=${HOST}`];
    const files = ['-keyout', 'privkey.pem', '-out', 'fullchain.pem'];
    execFileSync('openssl', [...certificate, ...files], { cwd: scratch, stdio: 'pipe' });
    const site = /```nginx\n(.*?)```/s
        .exec(readFileSync(GUIDE, 'utf8'))[1]
        .replace(/10\.20\.0\.1(\d):8001/g, (_, number) => stage.nodes[number - 1].http)
        .replace('listen 443', `listen 127.0.0.1:${port}`)
        .replaceAll(`/etc/letsencrypt/live/${HOST}`, scratch);
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
        (name) => `${name}_temp_path ${scratch}/nginx-${name};`,
    );
    const user = process.getuid() === 0 ? 'user root;' : '';
    const main = `daemon off; ${user} pid ${scratch}/nginx.pid; events {} http { ${folders.join(' ')}\n${site} }`;
    process.env.PATH += ':/usr/sbin';
    await Child.start('nginx', ['-e', 'stderr', '-c', stage.file('nginx.conf', main)]).catch(() => {
        console.error('SKIPPED: there is no nginx on this machine');
        process.exit(process.env.CI === 'true' ? 1 : 0);
    });
    // It refuses plain HTTP with a response of its own.
    await eventually('nginx listens', () => fetch(`http://127.0.0.1:${port}/`));
    return port;
}

const settings = {
    public_url: `https://${HOST}`,
    trusted_proxies: ['127.0.0.1/32'],
    election_timeout_ms: 1_000,
};

await scenario({ nodes: 3, settings }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    const proxy = {
        base: settings.public_url,
        flags: [
            `--host-resolver-rules=MAP ${HOST} 127.0.0.1:${await startNginx(stage)}`,
            '--ignore-certificate-errors',
        ],
    };
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, hotel, proxy);
    const rider = await openPhone(stage, ada, hotel, proxy);
    await driver.click('Go online');
    await driveTo(stage, driver, dee, hotel);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.click('Book');
    await driver.click('Accept');
    await rider.see('Dee is on the way');
    for (const label of ['I have arrived', 'Start the ride']) await driver.click(label);
    await driveTo(stage, driver, dee, museum);
    for (const label of ['End the ride', 'Confirm', 'Cash received']) await driver.click(label);
    await rider.see('Paid in cash');

    for (const page of [driver, rider]) await page.check();
    const origins = [...driver.requests, ...rider.requests].map(({ url }) => new URL(url).origin);
    const used = new Set(origins.filter((origin) => /^(http|ws)/.test(origin)));
    assert.deepEqual([...used].sort(), [`https://${HOST}`, `wss://${HOST}`]);

    await rider.resize(1_400, 900);
    await rider.signIn('dispatcher');
    await rider.see('Ada Lind');
});

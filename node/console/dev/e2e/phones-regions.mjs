// The driver's page passes the script for all phones, and brings a trip to a second region after the first has
// died. That includes a step which its sealed copy lacks.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { choosePlace, driveTo, loseResponses, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const SCRIPT = new URL('../../../../api/fixtures/phone-backup.json', import.meta.url);

/** Runs in the page, on its real table. Returns each request of a case, and what is stored after its response. */
async function runCase({ stored, exchanges }) {
    const app = document.querySelector('script').src;
    const [{ exchange }, { Table }] = await Promise.all(
        ['backup.js', '../phone/store.js'].map((path) => import(new URL(path, app))),
    );
    const table = new Table('copies');
    await table.clear();
    for (const [key, value] of Object.entries(stored)) await table.set(key, value);
    const seen = [];
    let fails;
    const unless =
        (call) =>
        (...values) =>
            fails === call ? Promise.reject(new Error('disk')) : table[call](...values);
    // A real exchange reads the store before its next request, so a failure ends there.
    const keys = async () => {
        await noteStored();
        fails = undefined;
        return table.keys();
    };
    async function noteStored() {
        const [names, values] = [await table.keys(), await table.values()];
        if (seen.length) seen.at(-1).stored ??= Object.fromEntries(names.map((name, n) => [name, values[n]]));
    }
    async function post(request) {
        const next = exchanges[seen.length];
        if (!next) throw new Error('the script is over');
        seen.push({ request: { ...request, keys: request.keys.toSorted() } });
        fails = next.store_fails;
        if (!next.response) throw new Error(`status ${next.status}`);
        return next.response;
    }
    for (const _ of exchanges) {
        if (seen.length < exchanges.length)
            await exchange(
                'acme-android/4.2.0',
                { keys, get: table.get, set: unless('set'), delete: unless('delete') },
                post,
            ).catch(() => {});
    }
    await noteStored();
    await table.clear();
    return seen;
}

const settings = (stage) => ({ web_origins: [stage.url] });

await scenario({ secondRegion: true, settings }, async (stage) => {
    const { second } = stage;
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, PLACES.hotel);

    const { cases } = JSON.parse(readFileSync(SCRIPT, 'utf8'));
    await driver.until(
        'performance.getEntriesByType("resource").some(({ name }) => name.endsWith("/backup"))',
    );
    for (const { name, stored, exchanges } of cases) {
        const wanted = exchanges.map(({ request, stored }) => ({
            request: { ...request, keys: request.keys.toSorted() },
            stored,
        }));
        assert.deepEqual(
            await driver.run(`return (${runCase})(arguments[0])`, { stored, exchanges }),
            wanted,
            name,
        );
    }
    console.log(`the page passes ${cases.length} cases of phone-backup.json`);

    await driver.click('Go online');
    await driveTo(stage, driver, dee, PLACES.hotel);
    const rider = await openPhone(stage, ada, PLACES.hotel);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', PLACES.hospital);
    await rider.click('Book');
    await driver.click('Accept');
    await driver.click('I have arrived');
    const copy = await eventually('the phone has the copy of the arrival', async () => {
        const { keys } = await stage.api('GET', `/v1/drivers/${dee.id}/backup`);
        return keys.find((key) => key.endsWith('@1.2'));
    });
    const path = `/v1/trips/${copy.split('@')[0]}`;
    await loseResponses(driver, '/backup', { sent: false });
    await driver.click('Start the ride');
    await driver.see('Drop off Ada');
    await rider.see('On your way');

    for (const copied of ['documents/policy', `riders/${ada.id}`, `drivers/${dee.id}`])
        await stage.copied(`/v1/${copied}`);
    await stage.nodes[0].kill();
    await second.api('POST', '/v1/regions/cities/1/take');
    await driver.reload();
    await driver.see('Drop off Ada');
    await driver.see('No connection');
    await driver.audit('drive-no-connection');
    await eventually(
        'the second region has the trip',
        async () => (await second.request('GET', path)).body.status === 'IN_PROGRESS',
    );
    await driveTo(second, driver, dee, PLACES.hospital);
    for (const label of ['End the ride', 'Confirm', 'Cash received', 'Done']) await driver.click(label);
    await rider.see('You have arrived');
    await driver.see('You are online');

    const { transitions } = await second.api('GET', path);
    assert.deepEqual(
        transitions.map(({ region }) => region),
        [1, 1, 2, 2],
    );
    await driver.check();
    const { postData } = driver.requests.find(
        ({ method, url }) => method === 'POST' && url === `${second.url}${path}/location`,
    );
    assert(
        JSON.parse(postData).locations[0].recorded_at_ms < transitions[2].at_ms,
        'the whole trail was sent',
    );
});

// Support releases held earnings, and takes over an emergency that no dispatch centre confirms. Axe checks
// both pages here, because the demo of `accessibility.mjs` has neither for certain.

import assert from 'node:assert/strict';
import { COUNT_NOTES } from '../browser.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const NOTES_OF_A_SIREN = 6;
const CALLER = { name: 'Noa Berg', phone: '+358405550142' };

await scenario({ settings: { policy: { payment_methods: ['CASH'] } } }, async (stage) => {
    const [{ token }, dee] = [await stage.rider(), await stage.driver()];
    const [pickup, destination] = [PLACES.station, PLACES.airport].map(({ lat, lng }) => ({ lat, lng }));
    await dee.online();
    await stage.api('POST', '/v1/bookings', { pickup, destination }, { token });
    await dee.accept();
    await dee.arrive();
    await dee.start();
    const entries = [
        { n: 0, raised: { ...pickup, silent: true, battery_pct: 61 } },
        { n: 1, note: 'The driver does not stop' },
        { n: 2, position: destination },
    ];
    const { incident_id } = await stage.api('POST', '/v1/sos/1', { entries }, { token });

    // A desk that loads afterwards shows the banner, and rings from its first key until a takeover.
    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    await desk.see('Emergency: Ada Lind needs help');
    await desk.see('Press any key');
    await desk.see('Do not tell the driver', '.job');
    await desk.run(COUNT_NOTES);
    await desk.audit('desk-emergency');
    await desk.keys('a');
    await desk.until(`window.notes >= ${2 * NOTES_OF_A_SIREN}`);
    await desk.offline(true);
    await desk.see(/needs help[^]*No node responds/, '.alarms');
    await desk.run('window.notes = 0');
    await desk.until('window.notes > 0');
    await desk.offline(false);
    await dee.driveTo(PLACES.museum);
    await desk.click('Take over');
    await desk.gone('Emergency: Ada Lind');
    await desk.run('window.notes = 0');
    await desk.see(PLACES.museum.lat.toFixed(5), '.who');
    assert.equal(await desk.run('return window.notes'), 0);

    await dee.end();
    await dee.step('cash', { paid: false });
    await eventually('earnings are held', async () => (await stage.api('GET', '/v1/holds')).holds.length);

    await stage.api(
        'POST',
        '/v1/sos/2',
        { entries: [{ n: 0, raised: { ...pickup, caller: CALLER } }] },
        { token: null },
    );

    // The Escape key does not end the question for a token, however often it is pressed.
    const page = await stage.browser();
    await page.open('/console/');
    for (let n = 0; n < 3; n += 1) {
        await page.click('[name=token]');
        await page.keys('Escape');
        await page.until('document.querySelector("dialog[open]")');
    }
    await page.fill('Token', stage.token('support', 'eve'));
    await page.click('Sign in');

    await page.click('Held earnings');
    await page.see('The rider has not paid the bill of');
    await page.checkLayout('holds', { axe: true });
    await page.click('Release');
    await page.see('Release', 'dialog');
    await page.click('Release');
    await page.see('No earnings are held.');

    await page.open(`/console/#/emergencies/${incident_id}`);
    await page.until('document.querySelector(".call a")');
    await page.checkLayout('emergency', { axe: true });

    await page.see('1 unverified emergency waits');
    await page.click('Emergencies');
    await page.click(CALLER.name);
    await page.see(CALLER.phone);
    await page.click('Take over');
    await page.see('Taken over');
    await page.checkLayout('emergency-taken');
    assert.doesNotMatch(await page.text('nav a'), /Cluster/, 'support sees no nodes');
    const incident = () => stage.api('GET', '/v1/sos/2');
    await eventually('it is acknowledged', async () => (await incident()).state === 'ACKNOWLEDGED');
    assert.equal((await incident()).agent, 'eve');

    // An old position must not look new.
    await stage.nodes[0].kill();
    await page.see('This page may be old. No node responds.');
});

// Checks the pages of the console with axe: light and dark, wide and narrow. The pages show the real
// nodes of a small demo. It needs Chromium with its driver, and the package `axe-core`.
//
//   node accessibility.mjs HANSOM

import { browser, command, eventually, NODE, printed, start, stop } from './demo.mjs';

/** A short run in which one node is killed. Afterwards, some riders wait and some cars are free. */
const TOWN = '--speed 40 --fleet-size 24 --bookings 24 --seconds 6 --no-wipe';
/**
 * Lists do not update themselves, so a page without content is loaded again. Each load waits so much longer.
 */
const CONTENT_MS = 5_000;
const ROW = 'main tbody tr';

/** Sends a request to the API, a POST if it has a body. Throws if it is refused. */
async function api(path, body, headers = {}) {
    const post = {
        method: 'POST',
        body: JSON.stringify(body),
        headers: { 'content-type': 'application/json', 'idempotency-key': crypto.randomUUID(), ...headers },
    };
    const response = await fetch(`${NODE}/v1/${path}`, body && post);
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
}

let pages = 0;
let faults = 0;
/** Checks a page once it has an element that matches `content`, so that no empty page passes. */
async function check(page, content) {
    pages += 1;
    let implicit = 0;
    await eventually(`${page} shows ${content}`, async () => {
        await command('/url', { url: 'about:blank' });
        await command('/url', { url: `${NODE}/console/${page}` });
        await command('/timeouts', { implicit: (implicit += CONTENT_MS) });
        return command('/element', { using: 'css selector', value: content });
    });
    await browser.inEachView(async (view, rules) => {
        for (const violation of await browser.violations(rules)) {
            faults += 1;
            console.error(`${page} ${view}: ${violation}`);
        }
    });
}

try {
    await start(process.argv[2], TOWN);
    // `e2e/demo-kills.mjs` checks the map and the cluster's page while a node is down.
    await printed('was killed');
    await check('#/search', 'main .empty');
    await check('#/none', 'main h1');

    // After the report, the demo's support team is gone, so an emergency stays open. `e2e/alarms.mjs` checks
    // the page of one, and that of held earnings.
    await printed('stay until Ctrl-C');
    const trip = (state) =>
        eventually(`a trip that is ${state}`, async () => (await api(`trips?state=${state}`)).trips[0]);
    const ride = await trip('IN_PROGRESS');
    await check(`#/bookings/${ride.booking_id}`, 'main details tbody tr');
    const entries = [
        { n: 0, raised: { lat: 39.29, lng: -76.583, silent: true, battery_pct: 61 } },
        { n: 1, note: 'The driver does not stop' },
        { n: 2, position: { lat: 39.291, lng: -76.583 } },
    ];
    await api('sos/1', { entries }, { 'x-user-id': ride.rider_id });
    await api('sos/2', { entries: [{ n: 0, raised: {} }] });
    await api('sos/2/acknowledge', {});

    const past = await trip('COMPLETED');
    await check(`#/trips/${past.trip_id}`, '.receipt');
    const lists = ['#/drivers', '#/emergencies'];
    for (const page of [`#/drivers/${past.driver_id}`, `#/riders/${past.rider_id}`, ...lists])
        await check(page, ROW);
    await check('#/desk', '.job');
    await check('#/demo', '.verdict');
    console.log(`axe checked ${pages} pages, with ${faults} faults`);
} finally {
    await stop();
}
process.exitCode = faults ? 1 : 0;

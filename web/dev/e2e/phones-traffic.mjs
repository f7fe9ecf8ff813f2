// Counts the requests of each page during a ride. `hansom bench city` sends those in pages.json, so its
// figures hold only while the pages send no more. Changes by the office arrive all the same.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const SCRIPT = new URL('../../../sim/processes/src/bench/city/pages.json', import.meta.url);
const { every_s, drive, ride } = JSON.parse(readFileSync(SCRIPT, 'utf8'));
const STEPS = ['accept', 'arrive', 'start', 'end'];
/** A stream of server-sent events lasts at least so many seconds. */
const STREAM_S = 60;
/** While no ride is under way, the rider's page reads their record and bookings at this interval. */
const HOME_S = 10;
/** An exchange of backups gets a copy, and confirms it. */
const REQUESTS_PER_BACKUP = 2;

/** Runs in the driver's page, and records when it sends to its socket. */
const RECORD_PINGS = `window.pings = [];
    const send = WebSocket.prototype.send;
    WebSocket.prototype.send = function (data) { window.pings.push(Date.now()); send.call(this, data); };`;

const nameOf = (method, path) =>
    `${method} ${path.split('?')[0].replace(/\{\w+\}|[a-z]{3}_[0-9A-Z]+/g, '*')}`;
const times = (count, name) => Array(count).fill(name);
const readsOf = (page) =>
    ['book', ...STEPS].flatMap((step) => page[step] ?? []).map((path) => nameOf('GET', path));

/** Returns a page's requests since the last call. The map is left out, because browsers cache it. */
async function takeRequests(page) {
    await page.check();
    const names = page.requests.splice(0).map(({ method, url }) => nameOf(method, new URL(url).pathname));
    return names.filter((name) => / \/v1\/(?!map)/.test(name));
}

async function assertAtMost(page, allowed) {
    const isAllowed = (name) => allowed.includes(name) && allowed.splice(allowed.indexOf(name), 1);
    const sent = await takeRequests(page);
    console.log(`a page has sent ${sent.length} of ${allowed.length} requests`);
    assert.deepEqual(
        sent.filter((name) => !isAllowed(name)),
        [],
    );
}

await scenario({}, async (stage) => {
    await setPolicy(stage, PATIENT);
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, PLACES.hotel);
    await driver.click('Go online');
    await driveTo(stage, driver, dee, PLACES.hotel);
    const rider = await openPhone(stage, ada, PLACES.hotel);
    const guest = await stage.browser();
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', PLACES.hospital);
    await rider.see('Book Car');
    for (const page of [driver, rider]) await takeRequests(page);
    const began = performance.now();

    await rider.click('Book');
    for (const label of ['Accept', 'I have arrived', 'Start the ride']) await driver.click(label);
    await rider.see('On your way');
    await rider.check();
    const sentBeforeRide = rider.requests.length;
    const booking = `/v1/bookings/${(await stage.api('GET', `/v1/riders/${ada.id}`)).active_booking_id}`;
    await guest.open((await stage.api('POST', `${booking}/link`)).url);
    await guest.see('The ride is under way');
    await stage.api('PATCH', booking, { note: 'Red door', agreed_minor: 1_230 });
    await driver.see('Red door');
    await rider.see('Fixed price');

    // The car follows its route, for long enough that a page which polls would do so.
    const { line } = await stage.api('GET', `${booking}/route`);
    await driver.run(RECORD_PINGS);
    for (const point of line.slice(0, 4)) {
        await driveTo(stage, driver, dee, point);
        await sleep((every_s.poll * 1_000) / 4);
    }
    // With a rider aboard, the page follows the node's interval of 4 s.
    const pings = await driver.run('return window.pings');
    const meanIntervalMs = (pings.at(-1) - pings[0]) / (pings.length - 1);
    assert(meanIntervalMs > 2_000, `pings at ${pings}`);
    await driver.see(/\d min/);
    await rider.check();
    const readsOfRider = rider.requests.slice(sentBeforeRide).filter(({ url }) => url.includes(ada.id));
    assert.deepEqual(readsOfRider, []);
    for (const label of ['End the ride', 'Confirm']) await driver.click(label);
    await driver.see('Your share');
    for (const page of [driver, rider]) await page.click('5 stars');
    await driver.click('Done');
    await guest.see('The ride has ended');

    const periods = (seconds) => Math.ceil((performance.now() - began) / 1_000 / seconds);
    await assertAtMost(driver, [
        ...readsOf(drive),
        'POST /v1/trips/accept',
        ...['arrive', 'start', 'end', 'rating'].map((step) => `POST /v1/trips/*/${step}`),
        ...times(1 + periods(every_s.trail_upload), 'POST /v1/trips/*/location'),
        ...times(REQUESTS_PER_BACKUP * (STEPS.length + periods(every_s.backup)), 'POST /v1/drivers/*/backup'),
    ]);
    await assertAtMost(rider, [
        ...readsOf(ride),
        ...['quotes', 'bookings', 'trips/*/rating'].map((path) => `POST /v1/${path}`),
        ...times(periods(STREAM_S), 'GET /v1/bookings/*/stream'),
        ...times(periods(HOME_S), ['GET /v1/riders/*', 'GET /v1/riders/*/bookings']).flat(),
    ]);
    // It reads before each stream and at its first event, and after the end, and after the note, which may
    // come twice.
    await assertAtMost(guest, [
        ...times(3 + 2 * periods(STREAM_S), 'GET /v1/track'),
        ...times(periods(STREAM_S), 'GET /v1/track/stream'),
    ]);
});

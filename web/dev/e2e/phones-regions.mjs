// The driver's page passes the script for all phones, and brings a trip to a second region after the first
// has died. That includes a step which its sealed copy lacks, and the end of a trip that has left the screen.
// Other drivers lose the region directly after each kind of step, with no copy but that in its response.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { choosePlace, driveTo, loseResponses, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const SCRIPT = new URL('../../../api/fixtures/phone-backup.json', import.meta.url);
/** An expression for the module with the page's tables. */
const STORE = `import(new URL('../phone/store.js', document.querySelector('script[src]').src))`;

/**
 * Runs in the page, on its real table. Returns each request of a case, and what is stored after its response.
 */
async function runCase({ stored, exchanges }) {
    const app = document.querySelector('script[src]').src;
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

/** Waits until a phone has a version of its trip. Returns the path of the trip. */
async function storedCopy(page, version) {
    const copy = await eventually(`the phone has the copy ${version}`, async () => {
        const keys = await page.run(`return ${STORE}.then(({ Table }) => new Table('copies').keys())`);
        return keys.find((key) => key.endsWith(version));
    });
    return `/v1/trips/${copy.split('@')[0]}`;
}

/**
 * Waits until a phone has a version of its trip, and lets it get no later one, as if the region could seal
 * none.
 */
async function lastCopy(page, version) {
    const path = await storedCopy(page, version);
    await loseResponses(page, '/backup', { sent: false });
    await page.run(`const real = fetch;
        window.fetch = (url, options) => {
            const headers = new Headers(options?.headers);
            headers.delete('X-Backup');
            return real(url, { ...options, headers });
        }`);
    return path;
}

/** The buttons of a ride up to each kind of step, the copy after it, and what the second region then has. */
const STEPS = [
    { labels: ['Accept'], version: '@1.1', status: 'DRIVER_ASSIGNED' },
    { labels: ['Accept', 'I have arrived'], version: '@1.2', status: 'DRIVER_ARRIVED' },
    { labels: ['Accept', 'I have arrived', 'Start the ride'], version: '@1.3', status: 'IN_PROGRESS' },
    { labels: ['Accept', 'I have arrived', 'Start the ride', 'End the ride', 'Confirm'], version: '+over' },
    { labels: ['Accept', 'More', 'Cancel the ride', 'Yes, cancel', 'Done'], version: '+over' },
];

/** A driver whose exchanges never arrive takes a ride up to one kind of step. */
async function rideUntil(stage, { labels, version, status }, n) {
    const rider = await stage.rider({ name: `Rider ${n}` });
    const driver = await stage.driver({ name: `Driver ${n}`, vehicle: { type: 'AUTO' } });
    const page = await openPhone(stage, driver, PLACES.cafe);
    await page.click('Go online');
    await driveTo(stage, page, driver, PLACES.cafe);
    await loseResponses(page, '/backup', { sent: false });
    const [pickup, destination] = [PLACES.cafe, PLACES.airport].map(({ lat, lng }) => ({ lat, lng }));
    const body = { pickup, destination, vehicle_type: 'AUTO' };
    await stage.api('POST', '/v1/bookings', body, { token: rider.token });
    for (const label of labels) await page.click(label);
    return { page, status, path: await storedCopy(page, version) };
}

/** Returns the first position of the first trail that a page has sent for the trip with this address. */
async function firstPosition(page, trip) {
    await page.check();
    const sent = page.requests.find(({ method, url }) => method === 'POST' && url === `${trip}/location`);
    return sent && JSON.parse(sent.postData).locations[0];
}

/** A driver ends a ride by taximeter and dismisses it, but their phone gets no copy of the end. */
async function dismissRide(stage) {
    const bo = await stage.rider({ name: 'Bo Berg' });
    const eli = await stage.driver({ name: 'Eli Koski', vehicle: { type: 'SUV' } });
    const page = await openPhone(stage, eli, PLACES.cafe);
    await page.click('Go online');
    await driveTo(stage, page, eli, PLACES.cafe);
    const [pickup, destination] = [PLACES.cafe, PLACES.airport].map(({ lat, lng }) => ({ lat, lng }));
    await stage.api(
        'POST',
        '/v1/bookings',
        { pickup, destination, vehicle_type: 'SUV' },
        { token: bo.token },
    );
    for (const label of ['Accept', 'I have arrived', 'Start the ride']) await page.click(label);
    const path = await lastCopy(page, '@1.3');
    await page.until(`${STORE}.then(({ Table }) => new Table('trail').keys()).then((keys) => keys.length)`);
    await page.click('End the ride');
    await page.fill('Taximeter', '6,40');
    for (const label of ['Confirm', 'Cash received', 'Done']) await page.click(label);
    await page.until(`${STORE}.then(({ recall }) => recall('shift')).then(({ jobs }) => !jobs.length)`);
    for (const person of [`riders/${bo.id}`, `drivers/${eli.id}`]) await stage.copied(`/v1/${person}`);
    return { page, path, fare: (await stage.api('GET', path)).fare };
}

const settings = (stage) => ({ web_origins: [stage.url] });

await scenario({ secondRegion: true, settings }, async (stage) => {
    const { second } = stage;
    const taximeter = { where: { vehicles: ['SUV'] }, set: { tariff: { taximeter: true } } };
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] }, [taximeter]);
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
    const path = await lastCopy(driver, '@1.2');
    await driver.click('Start the ride');
    await driver.see('Drop off Ada');
    await rider.see('On your way');
    const dismissed = await dismissRide(stage);
    const confirmed = [];
    for (const [n, step] of STEPS.entries()) confirmed.push(await rideUntil(stage, step, n));

    for (const copied of ['documents/policy', `riders/${ada.id}`, `drivers/${dee.id}`])
        await stage.copied(`/v1/${copied}`);
    await stage.nodes[0].kill();
    await second.api('POST', '/v1/regions/cities/1/take');
    await dismissed.page.reload();
    for (const { page } of confirmed) await page.reload();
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
    const { recorded_at_ms } = await firstPosition(driver, second.url + path);
    assert(recorded_at_ms < transitions[2].at_ms, 'the whole trail was sent');

    const ended = await eventually('the dismissed trip is paid in the second region', async () => {
        const trip = await second.api('GET', dismissed.path);
        assert.deepEqual([trip.status, trip.payment_status], ['COMPLETED', 'PAID']);
        return trip;
    });
    assert.equal(ended.transitions.at(-1).region, 2);
    assert.deepEqual(ended.fare, dismissed.fare);
    assert(ended.transitions.at(-1).age_ms >= 10_000, 'the end counts from before the silence of the region');
    assert(await firstPosition(dismissed.page, second.url + dismissed.path), 'its trail was kept');
    await dismissed.page.see('You are online');
    await dismissed.page.until(
        `${STORE}.then(({ recall }) => recall('shift')).then((it) => !it.dismissed.length)`,
    );

    for (const { page, path, status } of confirmed) {
        if (!status) {
            await page.see('You are online');
            assert.equal((await second.request('GET', path)).body.code, 'WRONG_REGION', 'it stays ended');
            continue;
        }
        const trip = await eventually(`the second region has ${status}`, async () => {
            const { body } = await second.request('GET', path);
            return body.status === status && body;
        });
        assert(
            trip.transitions.every(({ region }) => region === 1),
            'no step was repeated',
        );
    }
});

// Measures the desk with 500 jobs and 2,000 cars on a real node, in Chromium without a GPU. It reports the
// CPU time of the page's main thread, which other programs on the machine change little.
//
//   node web/dev/speed-desk.mjs HANSOM

import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, scenario } from './stage.mjs';
import { corner } from './town.mjs';

const CARS = 2_000;
/** Ten hotels have 50 bookings each: without a car, with a car, and for later. */
const HOTELS = 10;
const KINDS = ['late', 'driven', 'driven', 'later', 'later'];
const WATCH_MS = 15_000;
const KEYS = 40;
const PING_MS = 1_000;

/** Runs in the page before its own scripts, and counts the events of each stream. */
const COUNT = `window.updates = { jobs: 0, cars: 0 };
    const parse = JSON.parse;
    JSON.parse = (text) => {
        const data = parse(text);
        if (data?.jobs) window.updates.jobs += 1;
        if (data?.share && data.x) window.updates.cars += 1;
        return data;
    };`;

/** Returns a place in the town that follows from a number. */
const placeOf = (n) => corner((n * 0.754_877) % 10, (n * 0.569_84) % 10);

/** Calls a function with each number below `count`, twenty at a time. */
async function each(count, step) {
    const results = [];
    for (let from = 0; from < count; from += 20) {
        const some = Array.from({ length: Math.min(20, count - from) }, (_, n) => step(from + n));
        results.push(...(await Promise.all(some)));
    }
    return results;
}

/** Puts the cars on duty, and keeps them moving. */
async function fleet(stage) {
    const drivers = await each(CARS, async (n) => {
        const driver = await stage.driver({ name: `Driver ${n}`, vehicle: { call_sign: `${n}` } });
        await stage.api('POST', `/v1/drivers/${driver.id}/online`);
        return driver;
    });
    const ping = () => {
        const ts = Date.now();
        const drift = Math.sin(ts / 20_000) / 500;
        const fixes = drivers.map(({ id }, n) => ({
            driver_id: id,
            ...placeOf(n),
            lat: placeOf(n).lat + drift,
            ts,
        }));
        return each(CARS / 500, (n) =>
            stage.request('PUT', '/v1/drivers/location', fixes.slice(500 * n, 500 * n + 500)),
        );
    };
    await ping();
    setInterval(() => ping().catch(() => {}), PING_MS).unref();
}

/** Makes the bookings, and returns the drivers who have one. */
async function jobs(stage) {
    const hotels = await each(HOTELS, (n) => stage.rider({ name: `Hotel ${n}`, account: true }));
    const driving = [];
    await each(HOTELS * 50, async (n) => {
        const kind = KINDS[Math.floor(n / HOTELS) % KINDS.length];
        const body = {
            pickup: { ...placeOf(n + 0.3), address: `Market Street ${n}` },
            destination: { ...placeOf(n + 7), address: `King Avenue ${n}` },
            passenger: { name: `Guest ${n}` },
            by_staff: true,
            vehicle_type: kind === 'late' ? 'SUV' : 'SEDAN',
            pickup_at: kind === 'later' ? new Date(Date.now() + (60 + n) * 60_000).toISOString() : undefined,
        };
        const headers = { 'x-user-id': hotels[n % HOTELS].id };
        const { booking_id } = await stage.api('POST', '/v1/bookings', body, { headers });
        if (kind !== 'driven') return;
        await eventually('a driver accepts', async () => {
            const { offers } = await stage.api('GET', `/v1/bookings/${booking_id}`);
            const driver = stage.driverOf(offers.at(-1).driver_id);
            await driver.accept();
            return driving.push(driver);
        });
    });
    return driving;
}

await scenario({ settings: { policy: { top_speed_kmh: 0, booking_ttl_ms: 5_000 } } }, async (stage) => {
    await fleet(stage);
    const driving = await jobs(stage);
    // Four jobs change their status between two updates.
    setInterval(
        () =>
            driving
                .pop()
                ?.arrive()
                .catch(() => {}),
        500,
    ).unref();
    const desk = await stage.browser();
    await desk.tool('Emulation.setEmulatedMedia', { features: [] });
    await desk.tool('Page.addScriptToEvaluateOnNewDocument', { source: COUNT });
    await desk.tool('Network.enable');
    await desk.tool('Performance.enable', { timeDomain: 'threadTicks' });
    /** Returns the milliseconds of CPU that the page takes during some work, and the updates meanwhile. */
    const cost = async (work) => {
        const read = async () => {
            const { metrics } = await desk.tool('Performance.getMetrics');
            const ms = 1_000 * metrics.find(({ name }) => name === 'TaskDuration').value;
            return { ms, at: performance.now(), ...(await desk.run('return window.updates')) };
        };
        const before = await read();
        await work();
        const after = await read();
        return Object.fromEntries(Object.keys(after).map((key) => [key, after[key] - before[key]]));
    };
    const report = (what, ms) => console.log(`${what}: ${ms.toFixed(1)} ms of CPU`);
    const full = () => desk.until('document.querySelectorAll(".job").length === 500');

    await desk.tool('Network.setBlockedURLs', { urls: ['*layers=cars*'] });
    await desk.signIn('dispatcher');
    await full();
    const alone = await cost(() => sleep(WATCH_MS));
    report(`an update of 500 jobs (${alone.jobs} updates)`, alone.ms / alone.jobs);

    await desk.tool('Network.setBlockedURLs', { urls: [] });
    await desk.see(/of (1,9\d\d|2,000) here/);
    const both = await cost(() => sleep(WATCH_MS));
    report(
        `an update of the cars (${both.cars} updates)`,
        (both.ms - (both.jobs * alone.ms) / alone.jobs) / both.cars,
    );
    report('a second with both', (1_000 * both.ms) / both.at);
    await desk.screenshot('desk-500');

    // These include the updates that come meanwhile.
    const press = async (what, key) =>
        report(what, (await cost(() => desk.keys(...Array(KEYS).fill(key)))).ms / KEYS);
    await desk.fill('Note for the driver', '');
    await press('a key in the form', 'a');
    await desk.keys('Alt+j');
    await press('an arrow key in the list', 'ArrowDown');
});

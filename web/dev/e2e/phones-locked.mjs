// A driver works with a hidden page, while a script posts what Traccar Client would. They get one push,
// accept after an ordinary offer would have ended, and are paid for the route. With HANSOM_FULL=1, all takes
// real time.

import assert from 'node:assert/strict';
import { createECDH, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { METRES_PER_DEGREE } from '../../geo.js';
import { assertDocumented, driveTo, openPhone, setHidden, setPolicy, WEB_PUSH } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const IS_FULL = process.env.HANSOM_FULL === '1';
const [HIDDEN_MS, UNLOCK_MS, INTERVAL_MS] = IS_FULL ? [240_000, 20_000, 5_000] : [7_000, 4_000, 1_000];

let pushes = 0;
const service = createServer((_, response) => response.writeHead(201).end(() => (pushes += 1)));
await once(service.listen(0, '127.0.0.1').unref(), 'listening');
const settings = () => ({ channels: { web_push: { ...WEB_PUSH, hosts: ['127.0.0.1'] } } });

const hrefOf = (page, start) => page.until(`document.querySelector('a[href^="${start}"]')?.href`);

/** Returns places along a line, at equal distances, and its end. */
function along(line, step_m) {
    const places = [];
    let next_m = step_m;
    for (const [n, to] of line.slice(1).entries()) {
        const { lat, lng } = line[n];
        const [north, east] = [to.lat - lat, to.lng - lng];
        const length_m = METRES_PER_DEGREE * Math.hypot(north, east * Math.cos((lat * Math.PI) / 180));
        for (; next_m < length_m; next_m += step_m)
            places.push({ lat: lat + (north * next_m) / length_m, lng: lng + (east * next_m) / length_m });
        next_m -= length_m;
    }
    return [...places, line.at(-1)];
}

await scenario({ settings }, async (stage) => {
    if (!IS_FULL) await setPolicy(stage, { offer_ttl_ms: 3_000, offer_shown_ms: 3_000, top_speed_kmh: 0 });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    // On the street: the ten metres from the station's door would be 6 % of the short ride.
    const pickup = { lat: PLACES.station.lat - 0.00009, lng: PLACES.station.lng };
    const { lat, lng } = IS_FULL ? PLACES.museum : { ...pickup, lng: pickup.lng + 0.003 };
    const book = () =>
        stage.api('POST', '/v1/bookings', { pickup, destination: { lat, lng } }, { token: ada.token });
    const page = await openPhone(stage, dee, pickup, { width: 360, height: 740 });
    await page.click('Go online');
    await driveTo(stage, page, dee, pickup);
    for (const label of ['Menu', 'Work with a locked screen']) await page.click(label);
    const app = new URL(await hrefOf(page, 'org.traccar.client://config')).searchParams;
    assert.deepEqual([app.get('interval'), app.get('buffer')], ['5', 'false']);
    await page.see('Turn on notifications');

    // Chromium has no push service here.
    const keys = {
        p256dh: createECDH('prime256v1').generateKeys('base64url'),
        auth: randomBytes(16).toString('base64url'),
    };
    const token = JSON.stringify({ endpoint: `http://127.0.0.1:${service.address().port}/dee`, keys });
    await stage.api('PUT', `/v1/drivers/${dee.id}/devices/phone`, { kind: 'web', token });

    async function track(places) {
        for (const { lat, lng: lon } of places) {
            await sleep(INTERVAL_MS);
            const timestamp = Math.floor(Date.now() / 1_000);
            const body = new URLSearchParams({
                id: app.get('id'),
                timestamp,
                lat,
                lon,
                accuracy: 4.5,
                batt: 80,
            });
            assert.equal((await (await fetch(app.get('url'), { method: 'POST', body })).json()).refused, 0);
        }
    }
    const stand = (ms) => track(Array(ms / INTERVAL_MS).fill(pickup));
    const requestCount = () =>
        page.check().then(() => page.requests.filter(({ url }) => url.includes('/v1/drivers/')).length);

    await setHidden(page, true);
    const before = await requestCount();
    await Promise.all([stand(HIDDEN_MS), page.audit('drive-locked-setup')]);
    const { booking_id } = await book();
    await stand(UNLOCK_MS);
    assert.deepEqual([pushes, await requestCount()], [1, before], 'one push, and no polling');
    // An unlocked phone measures its position again. Chromium would repeat the old fix with its old time.
    await page.position(pickup);
    await setHidden(page, false);
    await page.click('Accept');
    assert.equal(await hrefOf(page, 'geo:').then((href) => href.replace(/[\d.-]+/g, 'N')), 'geo:N,N?q=N,N');
    await page.until('Date.now() - localStorage["hansom.drive.sent"] < 2_000');
    await page.screenshot('drive-navigate');
    for (const label of ['Menu', 'Work with a locked screen']) await page.click(label);
    await page.see('The last position from the app was');
    for (const label of ['Close', 'I have arrived', 'Start the ride']) await page.click(label);
    await page.see('Drop off Ada');

    await setHidden(page, true);
    const { line } = await stage.api('GET', `/v1/bookings/${booking_id}/route`);
    await track(along(line, 35));
    await page.position(line.at(-1));
    await setHidden(page, false);
    await driveTo(stage, page, dee, line.at(-1));
    for (const label of ['End the ride', 'Confirm']) await page.click(label);
    await page.see('Ride complete');
    assert(!(await page.text()).includes('No position was sent'));
    const { trip_id, offers } = await stage.api('GET', `/v1/bookings/${booking_id}`);
    const { distance_km, distance_by, for_review } = (await stage.api('GET', `/v1/trips/${trip_id}`))
        .trip_summary;
    const route_m = along(line, 1).length;
    console.log(`billed ${distance_km} km for a route of ${route_m} m`);
    assert(Math.abs((distance_km * 1_000) / route_m - 1) < 0.03);
    assert.deepEqual([distance_by, for_review, offers.length], ['trail', false, 1]);

    // The driver takes the next ride without having pressed "Done".
    await setPolicy(stage, {});
    await eventually('the rider may book again', () => book().catch(() => null));
    await page.click('Accept');
    await page.see('Pick up Ada');
    assert.equal(pushes, 1, 'a visible page needs none');
    await assertDocumented(stage);
});

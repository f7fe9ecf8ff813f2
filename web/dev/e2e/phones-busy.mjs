// The only car is busy. A rider books anyway, waits, and gets it when it comes free. Then its driver misses
// an offer. All the while, the rider's older bookings cannot be read.

import { assertDocumented, choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const { hotel, museum } = PLACES;

/** Refuses the list of all bookings, as a node does while its archive database is down. */
function refuseOlderBookings() {
    const { fetch } = window;
    const init = { status: 503, headers: { 'content-type': 'application/problem+json' } };
    window.fetch = async (url, options) =>
        /\/riders\/\w+\/bookings\?limit=\d+$/.test(String(url))
            ? new Response('{"code":"RETRY","retryable":true}', init)
            : fetch(url, options);
}

await scenario({}, async (stage) => {
    await setPolicy(stage, PATIENT);
    const [ada, bea, dee] = [
        await stage.rider(),
        await stage.rider({ name: 'Bea Holm' }),
        await stage.driver(),
    ];
    const driver = await openPhone(stage, dee, hotel);
    const rider = await openPhone(stage, ada, hotel, { preload: refuseOlderBookings });
    await rider.see('Your earlier rides cannot be loaded just now');
    await rider.audit('ride-no-older-rides');
    await driver.click('Go online');
    await driveTo(stage, driver, dee, hotel);
    const [pickup, destination] = [hotel, museum].map(({ lat, lng }) => ({ lat, lng }));
    const book = () => stage.api('POST', '/v1/bookings', { pickup, destination, vehicle_type: 'SEDAN' }, bea);
    const { booking_id } = await book();
    await driver.click('Accept');
    await driver.see('I have arrived');

    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.see('All cars are busy');
    await rider.click('Book');
    await rider.see('We keep looking for a car');
    await rider.audit('ride-all-busy');

    await stage.api('POST', `/v1/bookings/${booking_id}/cancel`, {}, bea);
    await driver.click('Accept');
    await rider.see('Dee is on the way');
    for (const label of ['Cancel', 'Yes, cancel']) await rider.click(label);
    await driver.click('Done');

    await setPolicy(stage, { ...PATIENT, offer_ttl_ms: 2_000, offer_shown_ms: 1_000 });
    const missed = await book();
    await driver.see('You have missed an offer');
    await stage.api('POST', `/v1/bookings/${missed.booking_id}/cancel`, {}, bea);
    await driver.audit('drive-missed-offer');
    await driver.click('I am here');
    await driver.gone('You have missed an offer');

    // The cluster counts riders once a minute, so the test supplies a busy area.
    await driver.run(
        `const [hotspots, real] = [[arguments[0]], fetch];
        window.fetch = async (url, options) => {
            const response = await real(url, options);
            return response.ok && url.includes('/v1/hotspots') ? Response.json({ hotspots }) : response;
        }`,
        { ...destination, surge: 1.4 },
    );
    await driver.click('Show busy areas');
    await driver.see('1 area is marked on the map');
    await driver.audit('drive-busy-areas');
    await assertDocumented(stage);
});

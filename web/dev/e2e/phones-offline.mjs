// Phones lose their network. An SOS that is pressed meanwhile arrives afterwards, also across a reload, and a
// driver is told of the time without positions. A whole ride without a network costs what the phone has
// shown, and one that the office ends after a dead zone is billed by its whole way. A ride that is
// cancelled in a dead zone gets its bill, and both pages show it. The service worker shows a push.

import assert from 'node:assert/strict';
import { METRES_PER_DEGREE } from '../../geo.js';
import { assertDocumented, driveTo, openPhone, PATIENT, setHidden, setPolicy, WEB_PUSH } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const settings = ({ url, nodes }) => ({
    web_origins: [url],
    emergencies: {
        listeners: [`http://${nodes[0].sos}`],
        text: { to: '112', template: 'Help at {lat},{lng}' },
    },
    channels: { web_push: WEB_PUSH },
});

function fromStation(north_m, east_m) {
    const { lat, lng } = PLACES.station;
    const east = east_m / METRES_PER_DEGREE / Math.cos((lat * Math.PI) / 180);
    return { lat: lat + north_m / METRES_PER_DEGREE, lng: lng + east };
}

/** Moves a phone, and waits until it has stored the place in its trail. */
async function recordAt(page, place) {
    await page.position(place);
    await page.until(`import(new URL('../phone/store.js', document.querySelector('script[src]').src))
        .then(({ Table }) => new Table('trail').values())
        .then((all) => all.some(({ lat, lng }) => lat === ${place.lat} && lng === ${place.lng}))`);
}

/**
 * The car drives a detour in a dead zone, where the live positions cut the corners. Then its page is hidden
 * for good, and the office ends the ride. The page has uploaded the way on its return, and on hiding.
 */
async function endAfterDeadZone(stage, driver, dee, { token }) {
    const [pickup, destination] = [fromStation(40, 0), fromStation(80, 40)];
    await driveTo(stage, driver, dee, pickup);
    const book = () => stage.api('POST', '/v1/bookings', { pickup, destination }, { token });
    const { booking_id } = await eventually('the rider may book again', () => book().catch(() => null));
    for (const label of ['Accept', 'I have arrived']) await driver.click(label);
    await driver.position(pickup);
    await driver.click('Start the ride');
    await driver.see('Drop off Ada');
    const path = `/v1/trips/${(await stage.api('GET', `/v1/bookings/${booking_id}`)).trip_id}`;
    const uploaded = (place) =>
        eventually('the cluster has the trail', async () =>
            (await stage.api('GET', `${path}/trail`)).points.some(
                ({ lat, lng }) => Math.hypot(lat - place.lat, lng - place.lng) < 1e-5,
            ),
        );

    await driver.offline(true);
    for (const east_m of [40, 80, 120]) await recordAt(driver, fromStation(40, east_m));
    for (const east_m of [120, 80]) await recordAt(driver, fromStation(80, east_m));
    await driver.see('No connection');
    await driver.offline(false);
    await uploaded(fromStation(80, 80));
    await recordAt(driver, destination);
    await setHidden(driver, true);
    await uploaded(destination);

    const { trip_summary } = await stage.api('POST', `${path}/end`, {});
    assert.deepEqual([trip_summary.distance_km, trip_summary.distance_by], [0.24, 'trail']);
}

/**
 * The driver takes all steps without a network, and drives back before it returns. The office gets the cash.
 */
async function rideOffline(stage, driver, { token }) {
    const tariff = {
        per_distance_minor: 10_000,
        per_minute_minor: 0,
        minimum_minor: 0,
        base_minor: 215,
        round_to_minor: 100,
    };
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] }, [
        { where: { vehicles: ['SEDAN'] }, set: { tariff } },
    ]);
    const north = (metres) => fromStation(metres, 0);
    const way = { pickup: north(0), destination: north(120) };
    const { booking_id } = await stage.api('POST', '/v1/bookings', way, { token });
    await driver.click('Accept');
    await driver.see('Pick up Ada');
    await driver.offline(true);
    for (const label of ['I have arrived', 'Start the ride']) await driver.click(label);
    await driver.see('Drop off Ada');
    for (const place of [40, 80, 120].map(north)) await recordAt(driver, place);
    for (const label of ['End the ride', 'Confirm']) await driver.click(label);
    await driver.see('Calculated by this phone');
    await driver.audit('drive-offline-cash');
    const shown_minor = Number((await driver.text('.total strong')).replace(/\D/g, ''));
    await driver.position(north(40));
    for (const label of ['Not paid', 'Confirm']) await driver.click(label);
    await driver.see('Ride ended');
    await driver.reload();
    await driver.see('Ride ended');
    await driver.offline(false);
    await driver.see('Ride complete');

    const { trip_id } = await stage.api('GET', `/v1/bookings/${booking_id}`);
    const { driver_id, trip_summary, fare, transitions } = await stage.api('GET', `/v1/trips/${trip_id}`);
    assert.deepEqual([trip_summary.distance_km, trip_summary.distance_by], [0.12, 'trail']);
    // 2.15 and 12.00, with 7 % tax, are 15.14.
    assert.deepEqual([shown_minor, fare.total_minor], [1_500, 1_500]);
    assert(Math.abs(fare.rounding_minor + 13) <= 3, `rounded by ${fare.rounding_minor}`);
    assert(transitions[2].age_ms > 0, 'the start counts from its press');
    await driver.click('Done');

    const office = await stage.browser();
    await office.open(`/console/#/bookings/${booking_id}`);
    await office.fill('Token', stage.token('operator'));
    for (const label of ['Sign in', 'Paid in cash', 'Record the payment']) await office.click(label);
    await office.see('Refund');
    await office.see(/Rounding.*Billed\D+15\.00/s, '.receipt');
    await eventually('the statement has the rounded fare', async () => {
        const { entries } = await stage.api('GET', `/v1/drivers/${driver_id}/statement`);
        return entries.some((entry) => entry.trip_id === trip_id && entry.total_minor === 1_500);
    });
}

/** Books a ride to the north, and lets the driver start it without a network. Returns the booking. */
async function startInDeadZone(stage, driver, rider, dee, { token }) {
    const [pickup, destination] = [fromStation(80, 40), fromStation(160, 40)];
    await driveTo(stage, driver, dee, pickup);
    const book = () => stage.api('POST', '/v1/bookings', { pickup, destination }, { token });
    const { booking_id } = await eventually('the rider may book again', () => book().catch(() => null));
    for (const label of ['Accept', 'I have arrived']) await driver.click(label);
    await driver.see('Waiting for Ada');
    await driver.offline(true);
    await driver.click('Start the ride');
    await driver.see('Drop off Ada');
    await rider.open('/ride/');
    await rider.see('Dee is here');
    return stage.api('GET', `/v1/bookings/${booking_id}`);
}

/** Waits for a text that the rider's page polls for. A return to the page makes it ask at once. */
const seePolled = (rider, pattern) =>
    eventually(`the rider reads ${pattern}`, async () => {
        await rider.run('document.dispatchEvent(new Event("visibilitychange"))');
        return pattern.test(await rider.text());
    });

/** The rider cancels in the car, for a fee. The driver collects no cash, and the office does. */
async function cancelByRider(stage, driver, rider, { trip_id }) {
    for (const label of ['Cancel', 'Yes, cancel']) await rider.click(label);
    await rider.see(/Booking cancelled[^]*Cancellation fee/);
    for (const north_m of [120, 160]) await recordAt(driver, fromStation(north_m, 40));
    for (const label of ['End the ride', 'Confirm', 'Not paid', 'Confirm']) await driver.click(label);
    await driver.offline(false);
    await driver.see(/Ride complete[^]*cancelled while you had no connection/);
    await driver.audit('drive-late-end');
    await rider.reload();
    await rider.see(/If you pay this ride, the cancellation fee[^]*its driver reports that you rode/);
    await rider.audit('ride-late-bill');

    const { late_ride } = await stage.api('GET', `/v1/trips/${trip_id}`);
    assert.deepEqual([late_ride.trip_summary.distance_km, late_ride.payment_status], [0.08, 'WAITING']);
    await stage.api('POST', `/v1/payments/${late_ride.payment_id}/cash`, {});
    await seePolled(rider, /paid in cash[^]*You do not have to pay the cancellation fee of \D+4\.00/);
    assert.equal(Number((await rider.text('.total strong')).replace(/\D/g, '')), late_ride.fare.total_minor);
    await rider.gone('is unpaid');
    await rider.screenshot('ride-late-paid');
    await rider.click('Receipt');
    await rider.see('Distance', '.receipt');
}

/** The desk cancels, and the network returns during the ride. Neither an offer nor another job hides it. */
async function cancelByDesk(stage, driver, rider, { booking_id }) {
    await stage.api('POST', `/v1/bookings/${booking_id}/cancel`, {});
    await rider.see('If you are in the car');
    await driver.offline(false);
    await driver.see('cancelled while you had no connection');
    await seePolled(rider, /On your way\s+Dee reports that you are in their car/);
    await rider.screenshot('ride-late-aboard');

    // The cluster gives such a driver other work only in a race, so the test hands it to the page.
    const withShift = (script) =>
        driver.run(`return import(new URL('shift.js', document.querySelector('script[src]').src))
            .then(async ({ shift, setOffer }) => { ${script} })`);
    const shown = await withShift(`const [job] = shift.jobs, { pickup, destination } = job.trip;
        const trip = { ...job.trip, trip_id: 'trp_1', status: 'CANCELLED', late_ride: null };
        shift.jobs.unshift({ steps: [], trip });
        const times = { shown_ms: 90_000, expires_in_ms: 90_000 };
        setOffer({ offer_id: 'ofr_1', booking_id: 'bkg_1', pickup, destination, ...times });
        await new Promise((resolve) => setTimeout(resolve, 100));
        const text = document.body.innerText;
        shift.jobs.shift();
        setOffer(null);
        return text;`);
    assert.match(shown, /Drop off Ada[^]*End the ride/);

    for (const label of ['End the ride', 'Confirm', 'Cash received']) await driver.click(label);
    await seePolled(rider, /Your ride has ended[^]*paid in cash/);
    assert.doesNotMatch(await rider.text(), /could not serve|We have cancelled/);
}

/** A second car is on its way when the first driver's ride arrives. Scripts drive both, to save time. */
async function replaceCar(stage, rider, { token }) {
    const [pickup, destination] = [PLACES.hotel, PLACES.cafe];
    const [cy, eli] = await Promise.all(
        ['Cy Aho', 'Eli Koski'].map((name) => stage.driver({ name, at: pickup })),
    );
    await cy.online();
    await stage.api('POST', '/v1/bookings', { pickup, destination }, { token });
    const path = `/v1/trips/${(await cy.accept()).trip_id}`;
    await cy.arrive();
    await eli.online();
    await stage.api('POST', `${path}/another-car`, {});
    await eli.accept();
    await rider.open('/ride/');
    await rider.see('Eli is on the way');
    const late = { token: cy.token, headers: { 'x-step-age-ms': '100' } };
    for (const step of ['start', 'end']) await stage.request('POST', `${path}/${step}`, {}, late);
    await seePolled(rider, /Eli is on the way[^]*Cy reports that you rode[^]*is waiting[^]*Object/);
    await rider.audit('ride-late-second-car');
    for (const label of ['Cancel the second car', 'Yes, cancel']) await rider.click(label);
    await rider.see(/Your ride has ended[^]*No other car is coming[^]*Object/);
    await rider.screenshot('ride-late-no-second-car');
}

/** Three trips are cancelled while their Start waits for the network, and each becomes a late ride. */
async function cancelInDeadZone(stage, driver, rider, dee, ada) {
    const tariff = { minimum_minor: 0, cancel_free_ms: 0 };
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] }, [
        { where: { vehicles: ['SEDAN'] }, set: { tariff } },
    ]);
    await setHidden(driver, false);
    await driver.click('Cash received');
    for (const cancel of [cancelByRider, cancelByDesk])
        await cancel(stage, driver, rider, await startInDeadZone(stage, driver, rider, dee, ada));
    await replaceCar(stage, rider, ada);
}

await scenario({ settings }, async (stage) => {
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const incidents = async () => (await stage.api('GET', '/v1/sos')).incidents;
    const driver = await openPhone(stage, dee, PLACES.station);
    await driver.click('Go online');
    await driveTo(stage, driver, dee, PLACES.station);
    await driver.offline(true);

    const rider = await openPhone(stage, ada, PLACES.hotel);
    await rider.click('Menu');
    await rider.see('Turn on notifications');
    await rider.audit('ride-menu');
    await rider.click('Mail and emergency contacts');
    await rider.fill('Name 1', 'Bo Berg');
    await rider.fill('Phone 1', '+358401239999');
    await rider.audit('ride-contacts');
    await rider.click('Save');
    await eventually(
        'the contact is stored',
        async () => (await stage.api('GET', `/v1/riders/${ada.id}/contact`)).emergency_contacts.length,
    );

    await rider.offline(true);
    await rider.click('SOS');
    await rider.audit('ride-sos');
    await rider.click('Alert silently');
    await rider.see('has not arrived yet');
    await rider.reload();
    await rider.see('SOS');
    assert(await rider.run('return !document.querySelector(".raised")'), 'the driver could see the alert');
    await rider.click('SOS');
    await rider.see('Text 112');
    await rider.audit('ride-sos-offline');
    assert.deepEqual(await incidents(), []);

    await rider.offline(false);
    await rider.see('Support has your alert');
    await rider.position(PLACES.cafe);
    const { incident_id, ...incident } = await eventually('support sees the caller move', async () =>
        (await incidents()).find(({ position }) => Math.abs(position?.lat - PLACES.cafe.lat) < 1e-4),
    );
    const { rider_id, verified, silent, taps } = incident;
    assert.deepEqual(
        { rider_id, verified, silent, taps },
        { rider_id: ada.id, verified: true, silent: true, taps: 1 },
    );
    assert.equal((await incidents()).length, 1);
    assert((await requestsToListener(rider)) > 0, 'the listener of the settings got it');
    await stage.api('POST', `/v1/sos/${incident_id}/acknowledge`, {});
    await rider.see('An agent is helping you');
    await stage.api('POST', `/v1/sos/${incident_id}/close`, { taps });
    await rider.gone('An agent is helping you');
    await rider.click('Close');

    await driver.see('No connection');
    await driver.until('Date.now() - localStorage["hansom.drive.sent"] > 11_000');
    await driver.offline(false);
    await driver.see('No position was sent for');
    await driver.gone('No connection');
    await driver.audit('drive-gap');

    // Chromium has no push service here, so the test hands the worker what the node would send.
    const push = { title: 'New ride', body: '1.2 km away', data: { notice: 'offer', offer_id: 'ofr_1' } };
    await driver.tool('Browser.setPermission', { permission: { name: 'notifications' }, setting: 'granted' });
    await driver.tool('ServiceWorker.enable');
    await driver.tool('ServiceWorker.deliverPushMessage', {
        origin: `${stage.url}/`,
        registrationId: '0',
        data: JSON.stringify(push),
    });
    // A list that is read while Chromium shows the notification may lose it, so each look waits first.
    const shown = `new Promise((resolve) => setTimeout(resolve, 3_000, navigator.serviceWorker.ready))
        .then((worker) => worker.getNotifications()).then(([first]) => first?.title)`;
    assert.equal(await driver.until(shown), push.title);
    await assertDocumented(stage);
    await rideOffline(stage, driver, ada);
    await rider.see('Paid in cash');
    await endAfterDeadZone(stage, driver, dee, ada);
    await cancelInDeadZone(stage, driver, rider, dee, ada);

    async function requestsToListener(page) {
        await page.check();
        return page.requests.filter(({ url }) => url.startsWith(`http://${stage.nodes[0].sos}/v1/sos/`))
            .length;
    }
});

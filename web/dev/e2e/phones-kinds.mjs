// Both pages handle each kind of ride, and each kind of price: stops with taximeter, extras and cash; a
// parcel at a fixed price; a no-show; a shared ride; and a ride for later.

import assert from 'node:assert/strict';
import { assertDocumented, choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const { hotel, cafe, hospital, museum, station } = PLACES;
const POLICY = {
    ...PATIENT,
    payment_methods: ['CASH'],
    start_code: 'pin',
    no_show_ms: 2_000,
    extras: [{ name: 'luggage', max_minor: 500 }],
};

await scenario({}, async (stage) => {
    const { tariff } = (await stage.api('GET', '/v1/policy')).policy;
    await setPolicy(stage, { ...POLICY, tariff: { ...tariff, taximeter: true } });
    const ada = await stage.rider({ pin: '4711' });
    const dee = await stage.driver({ vehicle: { boxes: 4, capabilities: ['shared'] } });
    const driver = await openPhone(stage, dee, hotel);
    const rider = await openPhone(stage, ada, hotel);
    const drive = (place) => driveTo(stage, driver, dee, place);
    const lastTrip = async () => {
        const { bookings } = await stage.api('GET', `/v1/riders/${ada.id}/bookings`);
        return stage.api('GET', `/v1/trips/${bookings[0].trip_id}`);
    };
    const press = async (page, ...labels) => {
        for (const label of labels) await page.click(label);
    };
    async function pickUpAda(label = 'Start the ride') {
        await press(driver, 'I have arrived', label);
        await rider.see('4711', '.code');
        await driver.fill('Ask Ada', '4711');
        await driver.click('Start');
    }
    await driver.click('Go online');
    await drive(hotel);

    // A stop, a new destination on the way, the taximeter, an extra, and cash.
    await press(rider, 'Where to?', 'Add a stop');
    await choosePlace(rider, 'Stop', cafe);
    await rider.audit('ride-stops');
    await choosePlace(rider, 'Destination', museum);
    await rider.see('By taximeter');
    await rider.click('Options');
    await rider.fill('Note for the driver', 'Blue door');
    await rider.audit('ride-options');
    await rider.click('Done');
    await rider.click('Book');
    await driver.see('1 stop');
    await driver.click('Accept');
    await driver.see('Blue door');
    await pickUpAda();
    await rider.see('On your way');
    await rider.click('Route');
    await choosePlace(rider, 'Destination', hospital);
    await rider.click('See prices');
    await rider.see('The whole ride then costs about');
    await rider.audit('ride-new-price');
    await rider.click('Confirm');
    await driver.see(hospital.name);
    await driver.audit('drive-stop');
    await drive(cafe);
    await press(driver, 'I am at the stop', 'Drive on');
    await drive(hospital);
    await driver.click('End the ride');
    await driver.fill('Taximeter', '6,40');
    await driver.fill('Luggage', '2');
    await driver.audit('drive-end');
    await driver.click('Confirm');
    await driver.see('8.40', '.total');
    await rider.see('Please pay your driver in cash');
    await driver.audit('drive-cash');
    await press(driver, 'Cash received', '5 stars', 'Done');
    await rider.click('Done');
    assert.equal((await lastTrip()).payment_status, 'PAID');

    // A parcel at a fixed price, handed over for its code.
    await setPolicy(stage, { ...POLICY, tariff: { ...tariff, fixed_minor: 2_500 } });
    await drive(hotel);
    await rider.click('Send a parcel');
    await rider.fill('Recipient', 'Bo Berg');
    await rider.fill('Their phone', '+358401239999');
    await rider.audit('ride-parcel');
    await rider.click('Continue');
    await choosePlace(rider, 'Destination', museum);
    await rider.see(/25\.00\s+Fixed price/);
    await rider.click('Send by');
    await driver.see('Parcel, 1 box');
    await driver.click('Accept');
    await rider.see('Dee is on the way');
    await pickUpAda('I have the parcel');
    await rider.see('Your parcel is on its way');
    await driver.see('Deliver to Bo');
    await driver.audit('drive-parcel');
    await drive(museum);
    await driver.click('Hand it over');
    await driver.fill("The recipient's code", await rider.text('.code strong'));
    await driver.click('Confirm');
    await driver.see('25.00', '.total');
    await driver.click('Cash received');
    await driver.see('Ride complete');
    await rider.see('Your parcel is delivered');
    // The cluster takes no rating for a delivery, so neither page asks for one.
    for (const page of [driver, rider]) assert.doesNotMatch(await page.text('body'), /How was/);
    await driver.click('Done');
    await rider.click('Done');

    // A second rider joins a shared ride, and does not come.
    await setPolicy(stage, { ...POLICY, no_show_shared_ms: 2_000 });
    await drive(hotel);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', hospital);
    await press(rider, 'Shared', 'Book shared');
    await driver.see('Shared ride');
    await driver.click('Accept');
    await pickUpAda();
    const bo = await stage.rider({ name: 'Bo Berg' });
    const place = ({ lat, lng, name }) => ({ lat, lng, address: name });
    await stage.api(
        'POST',
        '/v1/bookings',
        { pickup: place(station), destination: place(hospital), share: true },
        { token: bo.token },
    );
    await driver.click('Accept');
    await driver.see('Pick up Bo', '.lead');
    await rider.see(/other stops? first/);
    await driver.audit('drive-shared');
    await drive(station);
    await press(driver, 'I have arrived', 'No-show', 'Confirm');
    await driver.see('Bo did not come');
    await driver.click('Done');
    await drive(hospital);
    await press(driver, 'End the ride', 'Confirm', 'Cash received', 'Done');
    await rider.click('Done');

    // A ride for later, to a pin on the map. It is listed, and cancelled free of charge.
    const enterTime = (at) => rider.run('document.querySelector("[name=at]").value = arguments[0]', at);
    await press(rider, 'Ride later');
    await enterTime('2025-10-26T03:30');
    await press(rider, 'Set the time', 'On the map');
    await rider.clickAt('.surface', 200, 300);
    await rider.keys(...Array(4).fill('ArrowUp'));
    await rider.audit('ride-pin');
    // The clocks repeated that hour. Once the rider has said which they mean, the node finds that it is past.
    await press(rider, 'Confirm destination');
    await rider.see('This time comes twice');
    await rider.screenshot('ride-repeated-hour');
    await press(rider, 'After the clocks go back');
    await rider.see('Choose a time 15 minutes');
    await press(rider, 'Later');
    await enterTime(new Date(Date.now() + 2 * 86_400_000).toISOString().slice(0, 16));
    await press(rider, 'Set the time', 'Schedule');
    await rider.see('Your ride is booked');
    await rider.audit('ride-later');
    await rider.click('Home');
    await rider.see('Upcoming');
    await rider.audit('ride-upcoming');
    await press(rider, '.sheet .row', 'Change', 'Options');
    await rider.fill('Note for the driver', 'Two suitcases');
    const scheduled = async () =>
        (await stage.api('GET', `/v1/riders/${ada.id}/bookings?scheduled=true`)).bookings;
    const [before] = await scheduled();
    await press(rider, 'Done', 'Save the change');
    await rider.see('Your ride is booked');
    assert.deepEqual(
        (await scheduled()).map(({ pickup_at_ms, note }) => [pickup_at_ms, note]),
        [[before.pickup_at_ms, 'Two suitcases']],
    );
    await rider.click('Cancel');
    await rider.see('free of charge');
    await rider.click('Yes, cancel');
    await rider.see('Booking cancelled');
    await rider.click('Done');

    // The rider's side of a no-show.
    await drive(hotel);
    await press(rider, hospital.name, 'Book');
    await press(driver, 'Accept', 'I have arrived', 'No-show', 'Confirm', 'Done');
    await rider.see('Your driver has left');
    await rider.audit('ride-no-show');

    await press(rider, 'Menu', 'Your rides');
    await rider.see('8.40', 'dialog');
    await rider.audit('ride-history');
    await driver.click('Statement');
    await driver.see('25.00', 'dialog');
    await driver.see(/Earned this week\s*\d rides?/, 'dialog');
    await driver.audit('drive-statement');
    await assertDocumented(stage);
});

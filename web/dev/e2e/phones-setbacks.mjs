// Rides that go wrong, on both pages: a declined offer, a driver who cancels, a parcel that nobody takes, and
// cash that is not paid, which the rider then pays by card. At last, a rider whom no car can reach.

import assert from 'node:assert/strict';
import { assertDocumented, choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const { airport, hotel, museum } = PLACES;

await scenario({ payments: true }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH', 'CARD'], no_show_ms: 2_000 });
    const [ada, dee] = [await stage.rider(), await stage.driver({ vehicle: { boxes: 4 } })];
    const driver = await openPhone(stage, dee, hotel);
    const rider = await openPhone(stage, ada, hotel);
    rider.allow(stage.payments);
    const press = async (page, ...labels) => {
        for (const label of labels) await page.click(label);
    };
    await driver.click('Go online');
    await driveTo(stage, driver, dee, hotel);

    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.click('Book');
    await driver.click('Decline');
    await driver.see('You are online');
    await press(rider, 'Cancel', 'Yes, cancel', 'Book again', 'Book Car');
    await driver.click('Accept');
    await rider.see('Dee is on the way');
    await press(driver, 'More', 'Cancel the ride', 'Yes, cancel', 'Done');
    await rider.see('Finding your driver');
    const other = await stage.driver({ name: 'Eli Koski', at: hotel });
    await other.online();
    await other.accept();
    await rider.see('Eli is on the way');
    await press(rider, 'Cancel', 'Yes, cancel', 'Done');
    await other.offline();

    await rider.click('Send a parcel');
    await rider.fill('Recipient', 'Bo Berg');
    await rider.fill('Their phone', '+358401239999');
    await rider.click('Continue');
    await choosePlace(rider, 'Destination', museum);
    await rider.click('Send by');
    await press(driver, 'Accept', 'I have arrived', 'I have the parcel');
    await driver.see('Deliver to Bo');
    await driveTo(stage, driver, dee, museum);
    await press(driver, 'Nobody is here', 'Take it back', 'Confirm');
    await rider.see('Your parcel is coming back');
    await driveTo(stage, driver, dee, hotel);
    await press(driver, 'Hand it back', 'Confirm', 'Not paid', 'Confirm', 'Done', 'Go offline');
    await driver.see('You are offline');

    await rider.see('The driver reports that they got no cash');
    await rider.audit('ride-unpaid');
    await press(rider, 'Add a card', 'Back');
    await rider.see('No card was saved');
    await press(rider, 'Add a card', 'Save card', 'Pay with Visa 4242');
    await rider.gone('is unpaid');
    await rider.see('Paid by card');
    assert((await stage.api('GET', `/v1/riders/${ada.id}/can_book`)).allowed);

    await press(rider, 'Done', 'Menu', 'Sign out', 'Sign out');
    await rider.see('open the link of your invitation');

    await setPolicy(stage, { ...PATIENT, pickup_cap_ms: 1_000, advice_rest_ms: 1 });
    await driver.click('Go online');
    await driveTo(stage, driver, dee, museum);
    const [pickup, destination] = [airport, hotel].map(({ lat, lng }) => ({ lat, lng }));
    const { token } = await stage.rider({ name: 'Bea Holm' });
    await stage.api('POST', '/v1/bookings', { pickup, destination, vehicle_type: 'SEDAN' }, { token });
    await driver.see('Cars are needed');
    await driver.audit('drive-advice');
    await press(driver, 'Go offline', 'Go online');
    await driver.see('You are online');
    await driver.gone('Cars are needed');
    await assertDocumented(stage);
});

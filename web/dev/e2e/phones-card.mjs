// A rider and a driver finish a ride by card. The node that serves their pages is killed, and each page is
// reloaded between a command and its response. There is one booking and one charge.

import assert from 'node:assert/strict';
import {
    assertDocumented,
    choosePlace,
    driveTo,
    keysSentTo,
    loseResponses,
    openPhone,
    PATIENT,
    setPolicy,
} from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const settings = (stage) => ({ web_origins: [stage.url] });

await scenario({ nodes: 3, payments: true, settings }, async (stage) => {
    const phones = stage.nodes.map(({ url }) => url);
    await stage.api('PUT', '/v1/regions', {
        regions: { 1: { nodes: stage.nodes.map(({ http }) => http), phones } },
    });
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CARD', 'CASH', 'WALLET'] });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const bookings = async () => (await stage.api('GET', `/v1/riders/${ada.id}/bookings`)).bookings;

    const { currency } = (await stage.api('GET', '/v1/policy')).policy.tariff;
    await stage.api('POST', `/v1/riders/${ada.id}/wallet`, { kind: 'CREDIT', amount_minor: 5_000, currency });

    const driver = await openPhone(stage, dee, PLACES.station);
    await driver.see('You are offline');
    await driver.audit('drive-offline');
    await driver.click('Go online');
    await driveTo(stage, driver, dee, PLACES.station);
    await driver.audit('drive-online');

    const rider = await openPhone(stage, ada, PLACES.hotel);
    rider.allow(stage.payments);
    await rider.see('Hello, Ada');
    await rider.audit('ride-home');
    await rider.click('Where to?');
    await rider.fill('Destination', 'lake');
    await rider.see(PLACES.hospital.name);
    await rider.audit('ride-search');
    await choosePlace(rider, 'Destination', PLACES.hospital);

    // The draft survives the visit to the payment service.
    await rider.click('Cash');
    await rider.see(/Wallet: .*50/);
    await rider.audit('ride-methods');
    await rider.click('Card');
    await rider.click('Add a card');
    await rider.click('Save card');
    await rider.see('Visa 4242');
    await rider.audit('ride-prices');

    await loseResponses(rider, '/v1/bookings');
    await rider.click('Book');
    await eventually('the booking exists', async () => (await bookings()).length);
    await rider.reload();
    await rider.see('Finding your driver');
    await driver.see('New ride');
    await rider.audit('ride-searching');
    await driver.audit('drive-offer');
    await driver.click('Accept');
    await rider.see('Dee is on the way');
    await rider.see(/\d min/);
    await driver.see('Pick up Ada');
    await rider.audit('ride-coming');
    await driver.audit('drive-pickup');

    await rider.click('Share');
    await rider.until('document.querySelector("dialog input")?.value.includes("/track/#")');
    await rider.audit('ride-share');
    await rider.click('Close');

    await stage.nodes[0].kill();
    await driveTo(stage, driver, dee, PLACES.hotel);
    await driver.click('I have arrived');
    await rider.see('Dee is here');
    await driver.audit('drive-waiting');
    await driver.click('Start the ride');
    await rider.see('On your way');
    await rider.click('Tip');
    await rider.click('.row:last-child');
    await rider.see(' tip', '.price');
    await eventually("the driver's phone has a copy with the tip", async () => {
        const { keys } = await stage.api('GET', `/v1/drivers/${dee.id}/backup`);
        return keys.some((key) => key.includes('~'));
    });
    await rider.audit('ride-aboard');
    await driveTo(stage, driver, dee, PLACES.hospital);

    // The service worker has the files, and another node has the ride.
    const [{ trip_id }] = await bookings();
    const trip = () => stage.api('GET', `/v1/trips/${trip_id}`);
    await loseResponses(driver, '/end');
    await driver.click('End the ride');
    await driver.click('Confirm');
    await eventually('the trip has ended', async () => (await trip()).status === 'COMPLETED');
    await driver.reload();
    await driver.see('Your share');
    await driver.audit('drive-complete');
    // This page has read the payment while the charge was under way.
    await rider.see('Paid by card');
    assert.doesNotMatch(await rider.text(), /unpaid|failed/);
    await rider.reload();
    await rider.see('Paid by card');
    await rider.click('5 stars');
    await rider.see('Thank you');
    await rider.audit('ride-arrived');
    await rider.click('Receipt');
    await rider.see('Tip', '.receipt');
    await rider.audit('ride-receipt');

    for (const [page, path] of [
        [rider, '/v1/bookings'],
        [driver, '/end'],
    ]) {
        await eventually(`${path} was repeated`, async () => (await keysSentTo(page, path)).length >= 2);
        assert.equal(new Set(await keysSentTo(page, path)).size, 1, `all tries of ${path} have one key`);
    }
    assert.equal((await bookings()).length, 1);
    const { fare } = await trip();
    assert(fare.tip_minor > 0);
    const charges = await fetch(`${stage.payments}/v1/charges`, {
        headers: { authorization: `Bearer ${stage.paymentsKey}` },
    });
    assert.deepEqual(
        (await charges.json()).data.map(({ amount }) => amount),
        [fare.total_minor],
    );
    await assertDocumented(stage);
});

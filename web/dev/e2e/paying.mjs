// A rider pays for three rides, through a payment service that takes seconds and a bank that wants each
// charge confirmed. Another pays through a link, without a saved card. Each fare and each tip is charged
// once.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertDocumented, choosePlace, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';
import { corner } from '../town.mjs';

const { hotel, museum, hospital } = PLACES;
const PAY = 'Pay with Visa 3184';
/** The meter believes up to 70 m/s. The rest is for positions that a busy browser delivers late. */
const SPEED_M_PER_MS = 0.04;
/** Longer than the ten seconds after which a silent car gets no offers. */
const PARKED_MS = 12_000;

/** Returns a place on Maple Avenue. */
const north = (metres) => corner(7, 1 + metres / 200);

async function charges({ payments, paymentsKey }) {
    const headers = { authorization: `Bearer ${paymentsKey}` };
    const { data } = await (await fetch(`${payments}/v1/charges`, { headers })).json();
    return data.map(({ amount }) => amount).sort();
}

/** The rider first leaves the bank's page, then fails there, and at last confirms. */
async function confirmAtBank(stage, rider, dee) {
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    for (const label of ['Cash', 'Card', 'Add a card']) await rider.click(label);
    await rider.fill('Card number', '4000 0027 6000 3184');
    await rider.click('Save card');
    await rider.see('Visa 3184');
    await rider.click('Book');
    await rider.see('Finding your driver');
    const { fare } = await dee.serve();
    await rider.see('Your bank wants you to confirm');

    await rider.click(PAY);
    await rider.see('Test bank');
    await rider.open('/ride/');
    await rider.see('The payment is not confirmed yet');
    assert.doesNotMatch(await rider.text(), /failed|Charging|Paid by/);

    await rider.click(PAY);
    await rider.click('Refuse the charge');
    await rider.see('Your bank wants you to confirm');
    assert.deepEqual(await charges(stage), []);

    await rider.click(PAY);
    await rider.click('Approve the charge');
    await rider.see('Paid by card');
    await rider.gone('Paying…');
    assert.doesNotMatch(await rider.text(), /unpaid|failed/);
    assert.equal(await rider.run('return location.search'), '', "the address lacks the payment's secret");
    await rider.click('Done');
    return [fare.total_minor];
}

/**
 * Staff triple a price. The payer objects through their link, the office settles for 5.00, and the payer pays
 * there with another card, which is not saved.
 */
async function objectByLink(stage, page, ada, dee) {
    const body = {
        pickup: { ...corner(2, 7), address: 'Cedar Avenue 7' },
        destination: { ...corner(3, 7), address: 'Elm Avenue 7' },
        payment_method: 'CARD',
    };
    await page.open('/pay/#wrong');
    await page.see('This link has ended');
    const booking = await stage.api('POST', '/v1/bookings', body, { token: ada.token });
    await dee.accept();
    await stage.api('PATCH', `/v1/bookings/${booking.booking_id}`, {
        agreed_minor: 3 * booking.estimated_fare_minor,
    });
    for (const step of ['arrive', 'start', 'end']) await dee.step(step);
    const notice = await stage.sms.to(ada.phone, /pay or object now[^]*\/pay\/#/);
    await page.open(/http\S+\/pay\/#[\w-]+/.exec(notice)[0]);
    await page.see('more than twice the expected price');
    await page.audit('pay-waiting');
    await page.click('Object');
    await page.fill('What is wrong?', 'We never went that far');
    await page.audit('pay-objection');
    await page.click('Yes, object');
    await page.see('You have objected');

    const office = await stage.browser();
    await office.signIn('support');
    await office.click('Unpaid');
    await office.see('the payer has objected: “We never went that far”');
    await office.checkLayout('bills', { axe: true });
    await office.click('Settle');
    await office.see(/Quote: .* for .* Measured price: /, 'dialog');
    await office.fill('Amount', '5');
    await office.screenshot('bills-settle');
    await office.click('Settle the bill');
    await office.gone('the payer has objected');
    await office.open(`/console/#/bookings/${booking.booking_id}`);
    await office.see('Failed: the rider must confirm');
    await office.screenshot('booking-settled');

    await page.reload();
    await page.see('reduced from');
    await page.audit('pay-failed');
    await page.click('Use another card');
    await page.fill('Card number', '4242 4242 4242 4242');
    await page.click('Save card');
    await page.see('This bill is paid');
    assert.equal((await stage.api('GET', `/v1/riders/${ada.id}`)).card.last4, '3184');
    await page.screenshot('pay-paid');
    return [500];
}

/** A rider without any card leaves the cash unpaid. Their link takes a card on the provider's page. */
async function payWithoutCard(stage, page, dee) {
    const bo = await stage.rider({ name: 'Bo Berg' });
    const body = { pickup: corner(3, 7), destination: corner(4, 7), payment_method: 'CASH' };
    await stage.api('POST', '/v1/bookings', body, { token: bo.token });
    const { fare } = await dee.serve(undefined, { paid: false });
    await page.open(/http\S+\/pay\/#[\w-]+/.exec(await stage.sms.to(bo.phone, /\/pay\/#/))[0]);
    await page.see('they got no cash');
    await page.click('Pay by card');
    await page.fill('Card number', '4242 4242 4242 4242');
    await page.click('Save card');
    await page.see('This bill is paid');
    return [fare.total_minor];
}

/**
 * The rider books 200 m and rides 900 m, of which 500 m have no fix. They pay the waiting bill, and add a
 * tip.
 */
async function rideThroughTunnel(stage, rider, ada, driver) {
    const body = { pickup: north(0), destination: north(200), payment_method: 'CARD' };
    const { booking_id } = await stage.api('POST', '/v1/bookings', body, { token: ada.token });
    await rider.open('/ride/');
    for (const label of ['Accept', 'I have arrived', 'Start the ride']) await driver.click(label);
    await driver.see('Drop off Ada');
    async function drive() {
        let metres = 0;
        for (const step_m of [100, 100, 500, 100, 100]) {
            await sleep(step_m / SPEED_M_PER_MS);
            await driver.position(north((metres += step_m)));
        }
    }
    async function changeDestination() {
        await driver.click('More');
        await driver.screenshot('drive-more');
        await driver.click('Change the destination');
        await choosePlace(driver, 'Destination', hospital);
        await driver.screenshot('drive-destination');
        await driver.click('Confirm');
        await rider.see('Your driver has changed the destination');
        await rider.see(hospital.name);
        await rider.screenshot('ride-redirected');
    }
    await Promise.all([drive(), changeDestination()]);
    for (const label of ['End the ride', 'Confirm']) await driver.click(label);
    await driver.see('Your share, once the bill is paid');

    await rider.see('Unless you object, we charge it');
    await rider.audit('ride-waiting');
    for (const label of [PAY, 'Approve the charge']) await rider.click(label);
    await rider.see('Paid by card');
    await rider.click('Add a tip');
    await rider.screenshot('ride-tip');
    await rider.click('.row:last-child');
    await rider.see(/Your tip of \S+ is not paid. Your bank wants/);
    await rider.screenshot('ride-tip-failed');
    for (const label of [PAY, 'Approve the charge']) await rider.click(label);
    await rider.see(/Your tip of \S+ is paid/);
    await rider.click('Receipt');
    await rider.see('Tip after the ride', '.receipt');
    await rider.screenshot('ride-tip-receipt');

    const { trip_id } = await stage.api('GET', `/v1/bookings/${booking_id}`);
    const { trip_summary, total_minor, late_tip } = await stage.api('GET', `/v1/trips/${trip_id}/receipt`);
    assert(Math.abs(trip_summary.distance_km - 0.9) < 0.02, `${trip_summary.distance_km} km are billed`);
    assert.equal(trip_summary.distance_by, 'trail');
    return [total_minor, late_tip.amount_minor];
}

const settings = ({ url }) => ({ public_url: url });

await scenario({ payments: true, sms: true, settings }, async (stage) => {
    const { policy } = await stage.api('GET', '/v1/policy');
    const tariff = { ...policy.tariff, per_distance_minor: 2_000 };
    await setPolicy(stage, { ...PATIENT, tariff, payment_methods: ['CARD', 'CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver({ at: hotel })];
    // Eli's browser reports one position now, and no other before the third ride.
    const eli = await stage.driver({ name: 'Eli Koski' });
    const driver = await openPhone(stage, eli, north(0));
    const parked = sleep(PARKED_MS);
    const rider = await openPhone(stage, ada, hotel);
    rider.allow(stage.payments);

    await dee.online();
    const due = [
        ...(await confirmAtBank(stage, rider, dee)),
        ...(await objectByLink(stage, rider, ada, dee)),
        ...(await payWithoutCard(stage, rider, dee)),
    ];
    await Promise.all([dee.offline(), parked]);
    await driver.click('Go online');
    due.push(...(await rideThroughTunnel(stage, rider, ada, driver)));

    assert.deepEqual(await charges(stage), due.sort());
    await assertDocumented(stage);
});

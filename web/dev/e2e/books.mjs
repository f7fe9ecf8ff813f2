// An accountant's day in the console: each kind of correction, and then reports, a statement, a hotel's bill
// and a CSV file that have the sums below.
//
// Each ride has an agreed price of 12.00: 2.00 of tax at 20 %, 2.00 of commission, and 8.00 for the driver.
//
// | what                                        | takings |   tax | commission | driver |
// |---------------------------------------------|--------:|------:|-----------:|-------:|
// | on account, half refunded, 4.00 charged     |    6.00 |  1.00 |       1.00 |   4.00 |
// | on account, raised by 6.00                  |   18.00 |  3.00 |       3.00 |  12.00 |
// | unpaid cash, settled to 6.00, at the office |    6.00 |  1.00 |       1.00 |   4.00 |
// | unpaid cash that the driver has after all   |   12.00 |  2.00 |       2.00 |   8.00 |
// | unpaid cash, written off and withheld       |    0.00 |  0.00 |       0.00 |   0.00 |
// | sum                                         |   42.00 |  7.00 |       7.00 |  28.00 |

import assert from 'node:assert/strict';
import { downloaded } from '../downloads.mjs';
import { openPhone } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const place = ({ lat, lng, name }) => ({ lat, lng, address: name });
const tariff = { tax_bp: 2_000, platform_bp: 2_000 };
const settings = { policy: { payment_methods: ['CASH', 'CARD'], top_speed_kmh: 0, tariff } };

/** Saves one of the emulator's test cards for a rider. */
async function saveCard(stage, { id, token }, payment_method) {
    const path = `/v1/riders/${id}/card`;
    const { setup, client_secret } = await stage.api('POST', path, undefined, { token });
    const body = new URLSearchParams({ payment_method, client_secret });
    await fetch(`${stage.payments}/v1/setup_intents/${setup}/confirm`, { method: 'POST', body });
    await stage.api('PUT', path, { setup }, { token });
}

await scenario({ payments: true, settings }, async (stage) => {
    const hotel = await stage.rider({ name: 'Hotel Aurora', account: true });
    const dee = await stage.driver({ at: PLACES.hotel });
    await dee.online();
    const ride = async (rider, payment_method) => {
        const [pickup, destination] = [PLACES.hotel, PLACES.station].map(place);
        const body = { pickup, destination, payment_method, by_staff: true, agreed_minor: 1_200 };
        await stage.api('POST', '/v1/bookings', body, { headers: { 'x-user-id': rider.id } });
        return dee.serve(undefined, { paid: false });
    };
    const page = await stage.browser({ width: 1440, height: 900 });
    await page.signIn('operator');
    const open = async (rider, method) => {
        const trip = await ride(rider, method);
        await page.open(`/console/#/trips/${trip.trip_id}`);
        await page.see('Printable receipt');
        return trip;
    };
    const submit = async (button, fields = {}) => {
        await page.click(button);
        await page.fillAll(fields);
        await page.click('[open] [type=submit]');
        await page.until("!document.querySelector('dialog[open]')");
    };
    const refused = async (button, fields, why) => {
        await page.click(button);
        await page.fillAll(fields);
        await page.click('[open] [type=submit]');
        await page.see(why, 'dialog .failure');
        await page.click('Go back');
    };

    await open(hotel, 'ACCOUNT');
    await refused(
        'Refund',
        { 'Amount in EUR': '2', 'Charge to the driver': '20' },
        'at most the refund of €2.00',
    );
    await submit('Refund', { 'Amount in EUR': '6', 'Charge to the driver': '4' });
    await page.see('€1.00', '.aside');
    await page.see(/Driver's part of the bill\s+€8.00/, '.receipt');

    const raised = await open(hotel, 'ACCOUNT');
    const become = async (role) => {
        await page.open('about:blank');
        await page.signIn(role);
    };
    await become('accountant');
    await page.open(`/console/#/reports/receipt/${raised.trip_id}`);
    await submit('Raise the bill', { 'Amount on top, in EUR': '6', Reason: 'The wait at the airport' });
    await page.see('Added later, not paid: The wait at the airport');
    await page.see('Withdraw the raise of €6.00');
    await page.audit('books-raise');
    await become('operator');
    const phone = await openPhone(stage, hotel, PLACES.hotel);
    await phone.see('The wait at the airport');
    await phone.audit('books-raise-phone');
    await phone.click('Charge it to the account');
    await eventually('the raise is paid', async () => {
        const { raises } = await stage.api('GET', `/v1/trips/${raised.trip_id}/receipt`);
        return raises[0].status === 'PAID';
    });

    await open(await stage.rider(), 'CASH');
    await submit('Settle', { 'Amount in EUR': '6' });
    await submit('Paid in cash');
    await open(await stage.rider(), 'CASH');
    await submit('Paid in cash', { 'Who has the money': 'The driver' });
    const { trip_id } = await open(await stage.rider(), 'CASH');
    await submit('Write off');
    await page.see(/Waived\s+-€12.00\s+Paid in the end\s+€0.00\s+Tax 20 %, included\s+€0.00/, '.receipt');
    await stage.api('POST', `/v1/drivers/${dee.id}/adjustments`, { kind: 'WITHHOLD', trip_id });

    // The test may run at midnight.
    const [from, to] = [-1, 2].map((days) =>
        new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10),
    );
    const days = `from=${from}&to=${to}`;
    await eventually('all rows are written', async () => {
        const { totals } = await stage.api('GET', `/v1/daybook/totals?by=driver&${days}`);
        return totals[0].driver_minor === 2_800;
    });
    await page.open(`/console/#/reports?${days}`);
    for (const figure of [
        '€42.00takings',
        '€28.00to drivers',
        '€7.00commission',
        '€7.00tax',
        '€0.00corrections',
    ])
        await page.until(`document.querySelector('.figures')?.textContent.includes('${figure}')`);
    for (const text of [
        'paid later in cash',
        'Earnings withheld',
        'Earnings reduced',
        'Charge to the driver',
    ])
        await page.see(text, 'table');
    await page.audit('books-rides');
    const lines = await downloaded(page);
    const sum = (name) => lines.reduce((total, line) => total + Math.round(100 * line[`${name}_amount`]), 0);
    const sums = ['total', 'tax', 'platform', 'driver', 'cash', 'office_cash'].map(sum);
    assert.deepEqual(sums, [4_200, 700, 700, 2_800, 1_800, 600]);

    // The office has the other 6.00.
    await page.click('By driver');
    await page.see(/^€12.00$/, 'td[data-name="In cash"]');

    await page.open(`/console/#/reports/bill/${hotel.id}?${days}`);
    await page.see('€24.00', '.sums .total');
    await page.see('€4.00', '.sums .aside');
    await page.audit('books-bill');
    // The driver has earned 28.00, and has 12.00 of it in cash.
    await page.open(`/console/#/reports/statement/${dee.id}?${days}`);
    await page.see('€16.00', '.sums .total');
    await page.see('Ride, cash, not paid in the car');
    await page.see(new RegExp(`Earnings withheld\\s+Trip …${trip_id.slice(-6)} of \\w`));
    await page.audit('books-statement');

    // The sums above do not have this ride, whose fare the bank takes back.
    const ned = await stage.rider();
    await saveCard(stage, ned, 'pm_card_createDispute');
    const disputed = await ride(ned, 'CARD');
    await eventually('the fare is disputed', async () => {
        const { payment_id } = await stage.api('GET', `/v1/trips/${disputed.trip_id}/receipt`);
        return (await stage.api('GET', `/v1/payments/${payment_id}`)).disputed_minor;
    });
    await page.open(`/console/#/reports/receipt/${disputed.trip_id}`);
    await page.see(/then disputed[^]*by the bank\s+-€12.00\s+Paid in the end\s+€0.00\s+Tax/, '.paper');
    await page.screenshot('books-disputed');
    await page.open(`/console/#/trips/${disputed.trip_id}`);
    await page.see('Raise the bill', '.actions');
    assert.doesNotMatch(await page.text('.actions'), /Refund/);

    await saveCard(stage, ned, 'pm_card_visa');
    const tip = await stage.api(
        'POST',
        `/v1/trips/${disputed.trip_id}/tip`,
        { amount_minor: 300 },
        { token: ned.token },
    );
    await eventually(
        'the tip is paid',
        async () => (await stage.api('GET', `/v1/payments/${tip.payment_id}`)).status === 'PAID',
    );
    await page.reload();
    await submit('Refund the later tip of', { 'Amount in EUR': '1' });
    await page.see(/Tip after the ride\s+€3.00\s+Refunded\s+-€1.00[^]*all additions\s+€2.00/, '.receipt');
    await page.screenshot('books-tip');
});

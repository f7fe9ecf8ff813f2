// Reports, from real rides: the list with its filters, totals, CSV, a refund of cash with a charge to the
// driver, the statement, a hotel's bill and the receipt with its mail.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { downloaded } from '../downloads.mjs';
import { CITY, eventually, PLACES, scenario } from '../stage.mjs';

const SELLER = {
    name: 'Sampleton Taxi Oy',
    address: 'Market Street 7, Sampleton',
    tax_number: 'FI 12345678',
};
/** With the other four rows, more than the page shows at first. */
const CANCELLED = 96;
const DAY_MS = 86_400_000;
const FORMULA = '=1+1';

const place = ({ lat, lng, name }) => ({ lat, lng, address: name });
const sum = (values) => values.reduce((total, value) => total + value, 0);

/** Takes a picture of what a printer gets. */
async function printed(page, name) {
    await page.tool('Emulation.setEmulatedMedia', { media: 'print' });
    const text = await page.run('return document.body.innerText');
    await page.screenshot(name);
    await page.tool('Emulation.setEmulatedMedia', { media: '' });
    assert.doesNotMatch(text, /Download CSV|Drivers|Print\b/);
    assert.match(text, /Sampleton Taxi Oy/);
}

/** Starts a mail server that takes everything. Returns its address, and the texts that it has got. */
async function mailServer() {
    const mails = [];
    const server = createServer(async (socket) => {
        socket.on('error', () => {}).write('220 stub\r\n');
        let lines = null;
        for await (const line of createInterface({ input: socket, crlfDelay: Infinity })) {
            if (lines && line !== '.') {
                lines.push(line);
                continue;
            }
            if (lines) mails.push(lines.join('\n').replaceAll('=\n', ''));
            lines = line === 'DATA' ? [] : null;
            socket.write(lines ? '354 go on\r\n' : '250 ok\r\n');
        }
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { url: `smtp://127.0.0.1:${server.address().port}`, mails };
}

const { url, mails } = await mailServer();
const settings = {
    policy: { payment_methods: ['CASH'], top_speed_kmh: 0, tariff: { tax_bp: 1_350 } },
    channels: { mail: { url, from: 'rides@example.com' } },
};

await scenario({ city: { seller: SELLER }, settings }, async (stage) => {
    const hotel = await stage.rider({ name: 'Hotel Aurora', account: true });
    const ada = await stage.rider();
    await stage.api('PUT', `/v1/riders/${ada.id}/contact`, { mail: 'ada@example.com' });
    const joker = await stage.rider({ name: FORMULA });
    const book = (rider, to, more) => {
        const body = { pickup: place(PLACES.hotel), destination: place(to), payment_method: 'CASH', ...more };
        return stage.api('POST', '/v1/bookings', body, { headers: { 'x-user-id': rider.id } });
    };
    const cancel = ({ booking_id }) => stage.api('POST', `/v1/bookings/${booking_id}/cancel`, {});
    for (let n = 0; n < CANCELLED; n += 1) await cancel(await book(n ? hotel : joker, PLACES.museum));

    const onAccount = (name, reference, agreed_minor) => ({
        payment_method: 'ACCOUNT',
        by_staff: true,
        passenger: { name },
        reference,
        agreed_minor,
    });
    const ride = async (driver, ...booking) => {
        await book(...booking);
        return driver.serve();
    };
    const dee = await stage.driver({ at: PLACES.hotel });
    await dee.online();
    await ride(dee, hotel, PLACES.airport, onAccount('Noor Haddad', 'Room 214', 4_200));
    const cash = await ride(dee, ada, PLACES.hospital, { tip_minor: 200 });
    await dee.offline();
    const rui = await stage.driver({ name: 'Rui Costa', at: PLACES.hotel });
    await rui.online();
    await ride(rui, hotel, PLACES.station, onAccount('Kim Berg', 'Room 108', 1_500));
    // The test may run at midnight.
    const [from, to] = [-1, 2].map((days) => new Date(Date.now() + days * DAY_MS).toISOString().slice(0, 10));
    const totals = async () => (await stage.api('GET', `/v1/daybook/totals?from=${from}&to=${to}`)).totals;
    await eventually(
        'all rides have rows',
        async () => sum((await totals()).map((it) => it.completed)) === 3,
    );

    const mail = await eventually('the receipt is mailed', () => mails[0]);
    const started = new Date(cash.transitions[2].at_ms).toLocaleString('sv', { timeZone: CITY.time_zone });
    const date = `Date: ${started.slice(0, 16)}`;
    for (const text of [
        ...Object.values(SELLER),
        date,
        'Base fare: ',
        'Tip: 2.00 EUR',
        'at 13.5 %',
        cash.trip_id,
    ])
        assert(mail.includes(text), `${text} is missing in\n${mail}`);
    assert.doesNotMatch(mail, /Surge|[{}]/);

    // A refund of cash is only recorded, and the driver bears a part of it.
    const page = await stage.browser({ width: 1440, height: 900 });
    await page.signIn('operator');
    await page.open(`/console/#/trips/${cash.trip_id}`);
    await page.click('Refund');
    await page.fillAll({ 'Amount in EUR': '3', 'Charge to the driver': '1.50', Reason: 'A detour' });
    await page.audit('reports-refund');
    await page.click('[type=submit].danger');
    await page.see('The refund of €3.00 is recorded. Dee Virta is charged €1.50.');
    await page.click('Printable receipt');
    for (const text of [SELLER.tax_number, 'Tax 13.5 %', 'Tip', 'Paid in cash', '-€3.00', cash.trip_id])
        await page.see(text, '.paper');
    await page.audit('reports-receipt');
    await printed(page, 'reports-receipt-print');

    // The accountant reads the rides. The file has what the totals have, and no formula.
    await stage.api('POST', `/v1/drivers/${dee.id}/adjustments`, {
        kind: 'DEPOSIT',
        amount_minor: 500,
        currency: 'EUR',
    });
    await page.open('about:blank');
    await page.signIn('accountant');
    await page.click('Reports');
    await page.see('Room 214');
    await page.audit('reports-rides');
    await page.click('Show more');
    await page.see(`${CANCELLED + 5} rows`);
    const lines = await downloaded(page);
    const minor = (name) => sum(lines.map((line) => Math.round(100 * Number(line[`${name}_amount`]))));
    assert.equal(lines.length, CANCELLED + 5);
    assert.equal(lines[0].rider, `'${FORMULA}`);
    assert.deepEqual([lines.at(-2).total_amount, lines.at(-1).driver_amount], ['-3.00', '-1.50']);
    const days = await totals();
    for (const name of ['total', 'tax', 'platform', 'driver', 'tip'])
        assert.equal(minor(name), sum(days.map((day) => day[`${name}_minor`])), name);
    assert.equal(minor('total'), 4_200 + 1_500 + cash.fare.total_minor - 300);
    await page.fill('Driver', 'Rui Costa');
    await page.see('1 row');
    await page.fill('Payment', 'Cash');
    await page.see('No such rides in these days.');
    await page.fill('Payment', 'All methods');
    await page.fill('Driver', 'All drivers');
    await page.see('Room 214');

    await page.click('By day');
    await page.see('Mean wait');
    await page.audit('reports-days');
    assert.equal(sum((await downloaded(page)).map((line) => Number(line.cancelled))), CANCELLED);
    await page.click('By account');
    await page.click('Bill');
    for (const text of ['Rides of Hotel Aurora', 'Room 108', 'Noor Haddad', '€57.00'])
        await page.see(text, '.paper');
    await page.audit('reports-bill');
    await page.click('Reports');
    await page.click('By driver');
    await page.see('Statement');
    await page.audit('reports-drivers');

    // The statement ends at the driver's balance, also in pages of one entry.
    await page.click('Statement');
    await page.see('Statement for Dee Virta');
    await page.see(new RegExp(`Refund\\s+Trip …${cash.trip_id.slice(-6)} of \\w`));
    assert.doesNotMatch(await page.text('.paper'), /not paid/);
    await page.audit('reports-statement');
    await printed(page, 'reports-statement-print');
    const [{ balance_minor, held_minor }] = (await stage.api('GET', `/v1/drivers/${dee.id}`)).balances;
    const entries = [];
    for (let cursor = ''; cursor !== null;) {
        const path = `/v1/drivers/${dee.id}/statement?limit=1${cursor && `&cursor=${cursor}`}`;
        const found = await stage.api('GET', path, undefined, { token: dee.token });
        entries.push(...found.entries);
        cursor = found.next_cursor;
    }
    assert.deepEqual(
        entries.map(({ kind }) => kind),
        ['DEPOSIT', 'DEBIT', 'RIDE', 'RIDE'],
    );
    // The reason may name the rider, and the statement outlasts their erasure.
    assert.equal(entries[1].reason, `Refund of ${cash.trip_id}`);
    assert.equal(entries[0].balance_minor, balance_minor + held_minor);
    assert.equal(sum(entries.map(({ change_minor }) => change_minor)), balance_minor + held_minor);
    await page.see(`€${((balance_minor + held_minor) / 100).toFixed(2)}`, '.sums .total');

    await stage.api('DELETE', `/v1/riders/${ada.id}`);
    assert.deepEqual(await totals(), days);
    await page.resize(390, 844);
    await page.open('/console/#/reports?by=day');
    await page.see('Takings');
    await page.audit('reports-phone');
});

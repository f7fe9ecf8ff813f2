// A driver is hailed and paid by terminal, and the office confirms the slip. Then the desk books a ride for a
// caller who gives neither a number nor a destination. The driver's page is in Portuguese, and the amounts
// are large.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { assertDocumented, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const pt = JSON.parse(readFileSync(new URL('../../texts/pt.json', import.meta.url), 'utf8'));
const { hotel, station } = PLACES;

await scenario({ sms: true, city: { currency: 'VND' } }, async (stage) => {
    const { policy } = await stage.api('GET', '/v1/policy');
    const tariff = { ...policy.tariff, base_minor: 950_000, per_distance_minor: 150_000 };
    await setPolicy(stage, { ...PATIENT, tariff, payment_methods: ['CASH'] });
    const dee = await stage.driver({ vehicle: { call_sign: '12' } });
    const driver = await openPhone(stage, dee, hotel, { language: 'pt-PT', width: 360, height: 740 });
    const desk = await stage.browser({ width: 1280, height: 800 });
    await desk.signIn('dispatcher');
    const press = async (...labels) => {
        for (const label of labels) await driver.click(pt[label]);
    };
    await press('Go online');
    await driveTo(stage, driver, dee, hotel);
    await driver.screenshot('hail-idle');
    const messages = stage.sms.sent.length;

    await press('Street ride', 'Start the ride');
    await driver.see(pt['End the ride']);
    await driver.see(pt['No destination']);
    await driver.screenshot('hail-aboard');
    await desk.see(/On board[^]*hail[^]*No destination/i, '.jobs');
    await desk.click('.job');
    await desk.see('Dee Virta', '.chosen');
    await desk.screenshot('hail-desk-1280');
    const second = await stage.request('POST', `/v1/drivers/${dee.id}/hails`, {}, { token: dee.token });
    assert.equal(second.body.code, 'DRIVER_BUSY');

    await driveTo(stage, driver, dee, station);
    await press('End the ride', 'Confirm');
    await driver.see(pt['Paid by terminal']);
    await driver.audit('hail-pay');
    await press('Paid by terminal');
    await driver.fill(pt['Number on the slip'], '0042');
    await driver.fill(pt['Tip added at the terminal'], '50000');
    await driver.screenshot('hail-terminal');
    await press('Confirm');
    await driver.see(pt['Your share, once the office has confirmed the slip']);
    await press('Done');
    // The test may run at midnight.
    const [from, to] = [-1, 1].map((days) =>
        new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10),
    );
    const row = await eventually(
        'the daybook has the ride',
        async () => (await stage.api('GET', `/v1/daybook?from=${from}&to=${to}`)).rows[0],
    );
    assert.deepEqual([row.payment_method, row.total_minor > 1_000_000], ['TERMINAL', true]);
    assert.equal(row.tip_minor, 50_000);
    assert.match(row.pickup_address, /\w/);

    await desk.keys('Alt+n', 'Enter', 'central sta', 'Enter', 'Control+Enter');
    await desk.see('Booked for a caller without a number');
    await driver.see(pt['No destination']);
    await driver.screenshot('hail-offer');
    await press(
        'Accept',
        'I have arrived',
        'Start the ride',
        'End the ride',
        'Confirm',
        'Cash received',
        'Done',
        'Statement',
    );
    await driver.see(pt['Card terminal']);
    await driver.screenshot('hail-statement');
    assert.equal(stage.sms.sent.length, messages);

    const office = await stage.browser({ width: 1440, height: 900 });
    await office.signIn('support');
    await office.see('Street customer', '.jobs');
    await office.screenshot('hail-desk-1440');
    await office.click('Held earnings');
    await office.see('Slip 0042 must show');
    await office.click('Tick all slips');
    await office.screenshot('hail-slip');
    for (const label of ['Confirm ticked slips', 'Confirm']) await office.click(label);
    await office.see('No earnings are held.');
    await assertDocumented({ api: stage.api.bind(stage), pages: [driver] });
});

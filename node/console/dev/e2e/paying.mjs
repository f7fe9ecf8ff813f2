// A rider pays on their page, through a payment service that takes seconds. Their bank wants a confirmation:
// they first leave its page, then fail there, and at last confirm. There is one charge.

import assert from 'node:assert/strict';
import { assertDocumented, choosePlace, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const { hotel, museum } = PLACES;

await scenario({ payments: true }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CARD', 'CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver({ at: hotel })];
    await dee.online();
    const rider = await openPhone(stage, ada, hotel);
    rider.allow(stage.payments);
    const charges = async () => {
        const headers = { authorization: `Bearer ${stage.paymentsKey}` };
        const { data } = await (await fetch(`${stage.payments}/v1/charges`, { headers })).json();
        return data.map(({ amount }) => amount);
    };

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

    await rider.click('Pay with Visa 3184');
    await rider.see('Test bank');
    await rider.open('/ride/');
    await rider.see('The payment is not confirmed yet');
    assert.doesNotMatch(await rider.text(), /failed|Charging|Paid by/);

    await rider.click('Pay with Visa 3184');
    await rider.click('Refuse the charge');
    await rider.see('Your bank wants you to confirm');
    assert.deepEqual(await charges(), []);

    await rider.click('Pay with Visa 3184');
    await rider.click('Approve the charge');
    await rider.see('Paid by card');
    await rider.gone('Waiting for your bank');
    assert.doesNotMatch(await rider.text(), /unpaid|failed/);
    assert.equal(await rider.run('return location.search'), '', "the address lacks the payment's secret");
    assert.deepEqual(await charges(), [fare.total_minor]);

    await assertDocumented(stage);
});

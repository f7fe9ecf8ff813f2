// A firm's first day, from an empty node and one operator's link to a driver's printed statement. The steps
// are those of docs/guides/office/first-day.md. All is done in browsers, and nothing through the API.

import assert from 'node:assert/strict';
import { PATIENT } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const [DISPATCHER, DRIVER, CALLER] = ['+358401110001', '+358401110002', '+358401110003'];

await scenario({ city: false, sms: true, settings: { policy: PATIENT } }, async (stage) => {
    const invite = ['invite', 'ada', '--role', 'operator', '--keys', stage.keys, '--node', stage.url];
    const owner = await stage.browser();
    await owner.open(stage.hansom(...invite).trim());
    await owner.click('Sign in');
    await owner.see('5 steps left');
    await owner.audit('first-day-checklist');

    /** Opens the link of an invitation in a browser of its own. */
    const signIn = async (phone, options) => {
        const page = await stage.browser(options);
        await page.open(/http\S+/.exec(await stage.sms.to(phone, /#invite=/))[0]);
        await page.click('Sign in');
        return page;
    };

    await owner.click('Add your city');
    await owner.fillAll({ Name: 'Sampleton', Currency: 'EUR', 'Time zone': 'Europe/Helsinki' });
    await owner.click('Use the whole map');
    await owner.see('4 corners');
    await owner.fillAll({
        'Legal name': 'Sampleton Cabs Oy',
        'Tax number': 'FI12345678',
        Address: 'Quay Street 3',
    });
    await owner.run('document.querySelector("main").scrollTo(0, 0)');
    await owner.audit('first-day-city');
    await owner.click('Save');
    await owner.see('4 steps left');

    await owner.click('Set your prices');
    await owner.fillAll({
        Cash: true,
        'Starting price': '3,90',
        'Per kilometre': '1,10',
        'Per minute on the way': '0,45',
        'Minimum fare': '7',
        'Tax rate': '10',
        'The prices above': 'Include tax',
        'Your commission': '15',
    });
    await owner.see('A ride of 5 km and 12 minutes costs €14.80');
    await owner.see('riders pay a cancellation fee at the office');
    await owner.fill('Cancellation fee', '0');
    await owner.audit('first-day-tariff');
    await owner.click('Save');
    await owner.see('3 steps left');

    await owner.click('Draw a zone');
    await owner.fillAll({ Name: 'Airport', 'Find on the map': 'airport' });
    await owner.click('Sampleton Airport');
    // The airport is now in the middle of the map.
    const { width, height } = await owner.run(
        'return document.querySelector(".map-frame").getBoundingClientRect()',
    );
    for (const [x, y] of [
        [-90, -60],
        [90, -60],
        [90, 60],
        [-90, 60],
    ])
        await owner.clickAt('.map-frame', width / 2 + x, height / 2 + y);
    await owner.see('4 corners');
    await owner.audit('first-day-zone');
    await owner.click('Save');
    await owner.click('Set the fixed price');
    await owner.fillAll({ From: 'Anywhere', To: 'Airport', 'Price with tax': '25' });
    await owner.audit('first-day-fixed-price');
    await owner.click('Save');
    await owner.see('1 fixed price');

    await owner.click('Add a dispatcher');
    await owner.fillAll({ Name: 'Noa Berg', Phone: DISPATCHER });
    await owner.click('Save');
    await owner.click('Invite by SMS');
    const desk = await signIn(DISPATCHER);
    await owner.click('Getting started');

    await owner.click('Add a driver');
    await owner.fillAll({
        Name: 'Dee Virta',
        Phone: DRIVER,
        'Call sign': '12',
        'Number plate': 'ABC-123',
        Make: 'Skoda',
        Colour: 'Grey',
        'I have checked the papers': true,
    });
    await owner.click('Save');
    await owner.click('Invite by SMS');
    await owner.see('An invitation is open');
    await owner.audit('first-day-driver');
    const phone = await signIn(DRIVER, { width: 390, height: 844, at: PLACES.hotel });
    await phone.click('Go online');
    await owner.click('Getting started');
    await owner.see('1 step left');

    await desk.see('There are no jobs.');
    await desk.keys('Alt+n', CALLER, 'Enter', 'hotel aurora', 'Enter', 'airport', 'Enter', 'Control+Enter');
    await desk.see('Booked for');
    await phone.click('Accept');
    await phone.click('I have arrived');
    await phone.click('Start the ride');
    await phone.position(PLACES.airport);
    await phone.click('End the ride');
    await phone.click('Confirm');
    await phone.click('Cash received');
    await desk.see(/€25\.00\s+paid/, '.jobs');

    /** The driver's record learns of the ride a moment after the desk, and these pages read it only once. */
    const reloadUntil = (text) =>
        eventually(`the page shows "${text}"`, async () => {
            await owner.reload();
            await owner.until('document.querySelector("main h1")');
            return (await owner.text()).includes(text);
        });
    await reloadUntil('You are open for business');
    await owner.audit('first-day-done');

    // Of 25.00, the tax is 2.27 and the commission 3.41. The driver has kept the cash, and so owes both.
    await owner.click('Payouts');
    await reloadUntil('€5.68');
    await owner.click('Dee Virta');
    await owner.see('Now: The driver owes €5.68. Afterwards: Nothing is owed.');
    await owner.audit('first-day-payout');
    await owner.click('Record');
    await owner.gone('Settle with');
    await owner.click('Statement');
    await owner.see('Statement for Dee Virta');
    await owner.run('addEventListener("beforeprint", () => (window.printed = true))');
    await owner.click('Print');
    await owner.until('window.printed');
    await owner.tool('Emulation.setEmulatedMedia', { media: 'print' });
    await owner.screenshot('first-day-statement');
    const paper = await owner.text();
    for (const line of [
        /Sampleton Cabs Oy/,
        /Earned with rides\s+€19\.32/,
        /Paid in\s+€5\.68/,
        /driver\s+€0\.00/,
    ])
        assert.match(paper, line);
    assert.doesNotMatch(paper, /Settings/);
});

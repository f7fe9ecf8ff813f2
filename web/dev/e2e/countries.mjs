// One ride each in the United States, Britain and Portugal has the forms of its country: at the desk, on both
// phones, in the SMS and on the receipt. The browsers are all set up for the United States.

import assert from 'node:assert/strict';
import { driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const { hotel, hospital } = PLACES;
const MILES = { length: /\b\d(\.\d)? mi\b/, price: 'Per mile' };
/** The desk books for 17:30 on the second day of a month that is far from today: 2 March or 2 September. */
const [month, name] = new Date().getMonth() < 6 ? [9, 'September'] : [3, 'March'];
const DAY_FIRST = {
    understood: `2 ${name} at 17:30`,
    sms: new RegExp(String.raw`02/0${month}/\d{4}.* 17:30`),
    receipt: /\d+ [A-Z][a-z]+ \d{4},.* \d\d:\d\d\n/,
};
const COUNTRIES = {
    US: {
        ...MILES,
        typed: `${month}/2 5:30 pm`,
        understood: `${name} 2 at 5:30 PM`,
        sms: new RegExp(String.raw`0${month}/02/\d{4}.* 5:30 PM`),
        receipt: /[A-Z][a-z]+ \d+, \d{4}.* \d+:\d\d\s[AP]M/,
        address: '7 Market Street',
        dial: '911',
    },
    GB: { ...MILES, ...DAY_FIRST, typed: `2/${month} 17:30`, address: '7 Market Street', dial: '999' },
    PT: {
        ...DAY_FIRST,
        length: /\b\d(\.\d)? km\b/,
        price: 'Per kilometre',
        typed: `2 ${name} 17:30`,
        address: 'Market Street 7',
        dial: '112',
    },
};

await scenario({ sms: true }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver({ vehicle: { call_sign: '12' } })];
    const driver = await openPhone(stage, dee, hotel);
    await driver.click('Go online');
    const rider = await openPhone(stage, ada, hotel);
    const desk = await stage.browser();
    await desk.signIn();

    for (const [n, [country, forms]] of Object.entries(COUNTRIES).entries()) {
        await stage.document('city.1', (city) => ({
            ...city,
            country,
            distance_unit: country === 'PT' ? 'km' : 'mi',
        }));
        for (const page of [driver, rider]) await page.reload();
        await driveTo(stage, driver, dee, hotel);

        await desk.open('/console/#/desk');
        await desk.see(/1 free\s*of 1 on duty/, '.cars');
        await desk.keys(
            'Alt+n',
            `040 555 010${n}`,
            'Enter',
            '7 market st',
            'Enter',
            'airport',
            'Enter',
            forms.typed,
        );
        await desk.see(forms.understood);
        await desk.see(forms.length);
        await desk.keys('Control+Enter');
        await desk.see('Booked for');
        assert.match(await stage.sms.to(`+35840555010${n}`, forms.sms), new RegExp(forms.address));

        await rider.click('Where to?');
        await rider.fill('Destination', hospital.name);
        await rider.click('[role=option][aria-selected=true]');
        await rider.see(forms.length);
        await rider.click('Book Car');
        await driver.see(forms.length);
        for (const label of ['Accept', 'I have arrived', 'Start the ride']) await driver.click(label);
        await driver.see(hospital.name, 'h1');
        await desk.click('.cars summary');
        await desk.see(/12\s*Dee Virta\s*Show job/, '.cars');
        if (n === 0) await desk.audit('desk-united-states');
        if (n === 0) await driver.screenshot('drive-united-states');
        for (const page of [driver, rider]) {
            await page.click('SOS');
            await page.until(`document.querySelector('dialog a[href="tel:${forms.dial}"]')`);
            await page.click('Close');
        }
        await driveTo(stage, driver, dee, hospital);
        for (const label of ['End the ride', 'Confirm', 'Cash received']) await driver.click(label);
        await rider.click('Receipt');
        await rider.see(forms.length, '.receipt');
        await rider.see(forms.receipt, '.receipt');
        if (n === 0) await rider.screenshot('receipt-united-states');
        await rider.click('Close');
        for (const page of [driver, rider]) await page.click('Done');
        await eventually(
            'the driver is free',
            async () => !(await stage.api('GET', `/v1/drivers/${dee.id}`)).current_trip_id,
        );

        await desk.open('/console/#/settings/tariffs');
        await desk.see(forms.price);
    }
});

// A call from a softphone, a pickup that the map lacks, a complaint about the driver, and their
// export and erasure.

import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { saved } from '../downloads.mjs';
import { eventually } from '../processes.mjs';
import { CITY, PLACES, scenario } from '../stage.mjs';
import { corner } from '../town.mjs';

await scenario({}, async (stage) => {
    const [ada, dee] = [await stage.rider(), await stage.driver({ at: PLACES.hotel })];
    await stage.api('PUT', `/v1/drivers/${dee.id}/kyc`, { for_s: 10 * 86_400 });
    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    await desk.see('There are no jobs.');
    const call = (number) => desk.run(`location.hash = '#/desk?caller=${number}'`);
    const texts = () =>
        desk.run(`return [...document.querySelectorAll('.route input')].map((it) => it.value)`);

    // A number that ends like a customer's is not theirs, and its end is only a suggestion.
    await stage.rider({ name: 'Bo Marsh', phone: '+1 410 555 0999' });
    await desk.keys('Alt+n', '+1 610 555 0999');
    await desk.see('New caller', '.caller');
    assert.doesNotMatch(await desk.text('.caller'), /Bo Marsh/);
    await desk.keys('Control+a', '555 0999');
    await desk.see('Choose the caller', '.caller');
    await desk.keys('ArrowDown', 'Enter');
    await desk.see('Bo Marsh', '.found');
    await desk.keys('Alt+n');

    await call(ada.phone);
    await desk.see('Ada Lind', '.caller');
    await desk.keys('Enter', 'zzyzx');
    await desk.see('No place has this name.');
    await desk.keys('Enter', 'hospital', 'Enter', 'Control+Enter');
    await desk.see('“zzyzx” was not found.', '.result');
    assert.deepEqual((await stage.api('GET', '/v1/bookings')).bookings, []);
    const typed = ['zzyzx', 'Lakeside Hospital'];
    await eventually('the destination is found', async () => isDeepStrictEqual(await texts(), typed));

    await call('+358405550177');
    await desk.see('+358405550177 is calling');
    await call('+358405550178');
    await desk.see('+358405550177, +358405550178 are calling');
    assert.deepEqual(await texts(), typed);
    await desk.audit('desk-next-caller');
    await desk.keys('Alt+n');
    await desk.until(`document.querySelector('[name=caller]').value === '+358405550177'`);
    await desk.see('+358405550178 is calling');
    await desk.keys('Alt+n');
    // A number that was copied from a phone's contacts.
    await call(encodeURIComponent('\u202a+358 40 555\u20110179\u202c'));
    await desk.keys('Alt+n');
    await desk.see('New caller', '.caller');

    await desk.run(`location.hash = '#/drivers'`);
    await desk.see('Ends in 10 days');
    await desk.click('Dee Virta');
    await desk.click('Add a note');
    await desk.fill('What has happened', 'x'.repeat(281));
    await desk.see('This has 281 characters, and at most 280 fit.');
    await desk.fill('What has happened', 'A caller says that the car smelled of smoke.');
    await desk.click('Save the note');
    await desk.see(/Notes[^]*smelled of smoke/);
    assert.doesNotMatch(await desk.text('main'), /\b(Ban|Export|Erase)\b/);
    await desk.audit('driver-notes');
    await desk.check();

    const { booking_id } = await stage.api(
        'POST',
        '/v1/bookings',
        { pickup: corner(2, 3), destination: corner(9, 9) },
        { token: ada.token },
    );
    const office = await stage.browser();
    await office.signIn('operator');

    // A verification ends with its last day in the city, whatever the browser's time zone is.
    const rui = await stage.driver({ name: 'Rui Costa', kyc_verified: false });
    const year = new Date().getFullYear() + 2;
    await office.open(`/console/#/drivers/${rui.id}`);
    await office.click('Verify');
    await office.until(`document.querySelector('dialog [type=date]:required')`);
    await office.run(`document.querySelector('dialog [type=date]').value = '${year}-05-17'`);
    await office.click('[open] [type=submit]');
    const until_ms = await eventually(
        'the driver is verified',
        async () => (await stage.api('GET', `/v1/drivers/${rui.id}`)).kyc_until_ms,
    );
    const until = new Date(until_ms).toLocaleString('sv', { timeZone: CITY.time_zone });
    assert.equal(until.slice(0, 16), `${year}-05-17 23:59`);

    const exported = async ({ id }) => {
        await office.open(`/console/#/${id.startsWith('drv_') ? 'drivers' : 'riders'}/${id}`);
        await office.see(id.startsWith('drv_') ? 'Dee Virta' : 'Ada Lind', 'main h1');
        await office.click('Export');
        return JSON.parse(await saved(office, 'Save the file'));
    };
    assert.equal((await exported(ada)).rides[0].booking.booking_id, booking_id);
    await office.click('Erase');
    await office.click('Erase for ever');
    await office.see('has not ended', 'dialog');
    await office.click('Go back');

    const { record, notes } = await exported(dee);
    assert.equal(record.phone, dee.phone);
    assert.match(notes[0].text, /smelled of smoke/);
    await office.audit('driver-of-operator');
    await office.click('Erase');
    await office.click('Erase for ever');
    await office.see(/This person is erased[^]*What remains[^]*keep the plate/);
    await office.audit('driver-erased');
    assert.equal((await stage.request('GET', `/v1/drivers/${dee.id}`)).status, 404);
});

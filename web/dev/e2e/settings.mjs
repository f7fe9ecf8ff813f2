// The forms of the settings: bad input, conflicts, borders, and each section that the first day does not use.

import assert from 'node:assert/strict';
import { CITY, eventually, PLACES, scenario } from '../stage.mjs';
import { corner } from '../town.mjs';

await scenario({ settings: { policy: { payment_methods: ['CASH'] } } }, async (stage) => {
    const page = await stage.browser();
    const stored = async (name) => (await stage.api('GET', `/v1/documents/${name}`)).body;
    const typedIn = (label) =>
        page.run(
            `return [...document.querySelectorAll('label')].find((it) => it.innerText.startsWith(arguments[0])).control.value`,
            label,
        );
    /** Opens the form of an entry, or with "New ..." an empty one. */
    const edit = async (section, entry) => {
        await page.open(`/console/#/settings/${section}`);
        await page.gone('Cancel', 'main');
        await page.click(entry);
        await page.see('Cancel', 'main');
    };
    const save = async (fields = {}) => {
        await page.fillAll(fields);
        await page.click('Save');
        await page.gone('Cancel', 'main');
    };
    const refused = async (fields, message) => {
        await page.fillAll(fields);
        await page.click('Save');
        await page.see(message, 'form');
    };
    const remove = async () => {
        await page.click('Remove');
        await page.see('Go back', 'dialog');
        await page.click('Remove');
    };
    await page.signIn('operator');

    // A form that is saved over a newer version keeps its input, and takes over what it has not changed.
    await edit('tariffs', 'Standard tariff');
    await refused({ 'Starting price': '1.234,50' }, 'Write an amount such as 12.50.');
    await stage.document('policy', ({ base, rules }) => {
        const tariff = { ...base.tariff, base_minor: 333, per_distance_minor: 177 };
        return { base: { ...base, tariff, offer_ttl_ms: 20_000 }, rules };
    });
    await refused({ 'Starting price': '12,50' }, 'another change came first');
    await page.see('Meanwhile, this was saved as: 3.33');
    assert.deepEqual([await typedIn('Starting price'), await typedIn('Per kilometre')], ['12,50', '1.77']);
    assert.equal((await stored('policy')).base.tariff.base_minor, 333);
    await page.audit('settings-conflict');
    await save();
    const { base } = await stored('policy');
    assert.deepEqual(
        [base.tariff.base_minor, base.tariff.per_distance_minor, base.offer_ttl_ms],
        [1_250, 177, 20_000],
    );

    // A border with swapped coordinates gets a warning. So does one in the park, although it is on the map.
    const circle = Array.from({ length: 3_001 }, (_, n) => ((n % 3_000) * Math.PI) / 1_500).map((angle) =>
        corner(5 + 90 * Math.cos(angle), 5 + 90 * Math.sin(angle)),
    );
    const geoJson = (ring) =>
        JSON.stringify({ type: 'Feature', geometry: { type: 'Polygon', coordinates: [ring] } });
    const upload = (name, text) => page.fill('Import GeoJSON', stage.file(name, text));
    await edit('cities', 'Sampleton');
    await upload('notes.json', 'no border');
    await page.see('it is not GeoJSON');
    await upload('swapped.geojson', geoJson(circle.map(({ lat, lng }) => [lat, lng])));
    await page.see('Latitude and longitude may be swapped.');
    await page.see('corners, and moves by at most');
    await page.audit('settings-swapped');
    await page.click('Swap them');
    await page.gone('may be swapped');
    assert.deepEqual((await stored('city.1')).rings, CITY.rings, 'a border is shown before it is saved');
    await save();
    const [ring] = (await stored('city.1')).rings;
    assert(ring.length > 200 && ring.length <= 512);
    assert(ring.every(([lat]) => Math.abs(lat - PLACES.station.lat) < 1));

    const box = (west, south, east, north) =>
        [corner(west, south), corner(east, south), corner(east, north), corner(west, north)].map(
            ({ lat, lng }) => [lng, lat],
        );
    await edit('zones', 'New zone');
    await refused({ Name: 'Airport' }, 'Click at least three corners');
    await upload('park.geojson', geoJson(box(3.2, 5.2, 3.8, 5.8)));
    await page.see('This border contains no street of the map.');
    await upload('airport.geojson', geoJson(box(9.2, 9.5, 9.8, 10.5)));
    await page.gone('contains no street');
    await save({ 'Drivers queue here': true, 'They may leave for': '2,5' });
    const [zone] = (await stage.api('GET', '/v1/zones')).zones;
    assert.deepEqual([zone.name, zone.queue, zone.grace_s, zone.ring.length], ['Airport', true, 150, 4]);

    // Corners are added, moved and deleted by clicks, and each change can be undone.
    await edit('zones', 'Airport');
    for (const [x, y] of [
        [60, 60],
        [60, 60],
        [60, 300],
        [60, 300],
    ])
        await page.clickAt('.map-frame', x, y);
    await page.see('5 corners. Click where the corner belongs.');
    await page.click('Delete the corner');
    await page.see('4 corners');
    await page.click('Undo');
    await save();
    assert.equal((await stage.api('GET', '/v1/zones')).zones[0].ring.length, 5);

    // A new class with a tariff and a fixed price of its own. The more specific price wins, whichever came
    // first.
    await edit('classes', 'New class');
    await save({ Name: 'Large van', Seats: '8' });
    await edit('tariffs', 'New tariff');
    await refused({ 'Per kilometre': '2' }, 'Choose classes, dates or hours');
    await refused({ 'Only these hours': 'at night' }, 'Write hours such as');
    await save({ 'Only these hours': '', 'Large van': true });
    await page.see('€2.00');
    await page.audit('settings-tariffs');
    await edit('fixed-prices', 'New fixed price');
    await save({ 'Large van': true, 'Price with tax': '40' });
    await edit('fixed-prices', 'New fixed price');
    await save({ 'Price with tax': '25' });
    await edit('fixed-prices', 'New fixed price');
    await refused({ 'Price with tax': '26' }, 'These rides have a price already.');
    const price = (where, fixed_minor) => ({ where, set: { tariff: { fixed_minor } } });
    const [van, airport] = [['LARGE_VAN'], ['Airport']];
    assert.deepEqual((await stored('policy')).rules, [
        { where: { vehicles: van }, set: { tariff: { per_distance_minor: 200 } } },
        price({ to: airport }, 2_500),
        price({ from: airport }, 2_500),
        price({ vehicles: van, to: airport }, 4_000),
        price({ vehicles: van, from: airport }, 4_000),
    ]);
    await edit('zones', 'Airport');
    await remove();
    await page.see('names the zone', 'dialog');
    await page.click('Go back');
    await edit('fixed-prices', 'Anywhere ↔ Airport');
    await remove();
    await page.gone('Cancel', 'main');
    assert.equal((await stored('policy')).rules.length, 3);

    // An amount is read in the currency of its city.
    await stage.document('city.2', () => ({ ...CITY, name: 'Sampleshima', currency: 'JPY' }));
    await edit('tariffs', 'New tariff');
    await refused({ Sampleshima: true, 'Starting price': '5,50' }, 'Write an amount such as 1250.');
    await save({ 'Starting price': '550' });
    await page.see('¥550');

    // Christmas nights cost more. A tariff keeps its place when its hours change.
    await edit('tariffs', 'New tariff');
    await save({
        'Only these dates': '24 Dec, Dec 25',
        'Only these hours': '22:00 - 06:00',
        'Starting price': '9',
    });
    await edit('tariffs', 'Large van');
    await save({ 'Only these hours': 'Sat, Sun', 'Only these dates': '28 Mar 2027' });
    const dated = (await stored('policy')).rules.map(({ where }) => where).filter(({ dates }) => dates);
    assert.deepEqual(dated, [
        { vehicles: van, dates: ['2027-03-28'], hours: 'sat,sun 00:00-24:00' },
        { dates: ['12-24', '12-25'], hours: '22:00-06:00' },
    ]);

    await edit('equipment', 'New equipment');
    await save({ Name: 'Ski rack' });
    assert.equal((await stored('vehicles')).capabilities.at(-1).name, 'custom_1');

    await edit('extras', 'New extra');
    await save({ Name: 'Bridge toll', 'At most': '4,2' });
    assert.deepEqual((await stored('policy')).base.extras, [{ name: 'Bridge toll', max_minor: 420 }]);

    await edit('places', 'New place');
    await refused({ Name: 'North Rank', 'Also called': 'nr, old mill' }, 'Click the place on the map.');
    await page.clickAt('.map-frame', 400, 150);
    await page.audit('settings-place');
    await save();
    const { lat, lng } = PLACES.station;
    const { places } = await stage.api('POST', '/v1/places/search', { text: 'old mill', near: { lat, lng } });
    assert.equal(places[0].name, 'North Rank');

    await edit('accounts', 'New account');
    await save({ Name: 'Hotel Aurora', Phone: '+358401119999' });
    await page.see('Show the bill');
    await page.reload();
    await page.fill('Find a customer', 'aurora');
    await page.keys('Enter');
    await page.see('Show the bill');
    await page.audit('settings-accounts');

    // A new plate keeps the verification that is ticked.
    const dee = await stage.driver();
    const driver = () => stage.api('GET', `/v1/drivers/${dee.id}`);
    await edit('drivers', 'Dee Virta');
    await stage.api('PATCH', `/v1/drivers/${dee.id}`, { name: 'Dee Salo' });
    await refused({ 'Number plate': 'NEW-1', 'Call sign': '7' }, 'another change came first');
    await page.click('Invite by SMS');
    await page.see('No SMS was sent.');
    await page.click('Show an invitation link');
    await page.see('Copy the link');
    const [person, code] = (await page.run('return document.querySelector(".invitation input").value'))
        .split('=')[1]
        .split('.');
    const signIn = (body) =>
        stage.request('POST', '/v1/tokens', { person, secret: 'a1'.repeat(16), ...body }, { token: null });
    assert.equal((await signIn({ code })).status, 201);
    await page.resize(360, 800);
    await page.audit('settings-narrow');
    await page.resize(1440, 900);
    await stage.api('PUT', `/v1/drivers/${dee.id}/contact`, { mail: 'thief@example.com' });
    await page.click('Remove devices');
    await page.see('Go back', 'dialog');
    await page.click('Remove devices');
    await eventually('the device is removed', async () => (await signIn()).status === 401);
    await page.see('thief@example.com');
    await page.audit('settings-locked-out');
    await page.click('Delete mail and contacts');
    await page.see('Go back', 'dialog');
    await page.click('Delete');
    await eventually('the address is gone', async () => !(await page.text()).includes('thief@'));
    await save();
    const { name, vehicle, kyc_verified } = await driver();
    assert.deepEqual(
        [name, vehicle.plate, vehicle.call_sign, kyc_verified],
        ['Dee Salo', 'NEW-1', '7', true],
    );

    await stage.driver({ name: 'Rui Costa', city_id: 2, vehicle: { plate: 'OLD-2' } });
    await page.reload();
    await edit('drivers', 'Rui Costa');
    await page.fill('Number plate', 'new 1');
    await page.click('Save');
    await page.see('Dee Salo has the same number plate.', 'dialog');
    await page.click('Save all the same');
    await page.gone('Cancel', 'main');

    await edit('staff', 'New member');
    await page.fillAll({ Name: 'Zoë Kallio', Role: 'Accountant' });
    await page.click('Save');
    await page.see('Zoë Kallio has not signed in yet.');
    assert.deepEqual((await stored('staff')).members, [
        { id: 'zoe.kallio', name: 'Zoë Kallio', role: 'accountant' },
    ]);
    await remove();
    await page.see('There is no member of staff yet.');

    // A spreadsheet is checked as a whole before any of its rows is imported.
    await page.open('/console/#/settings/import');
    const riders = (...rows) =>
        page.fill(
            'Choose a file of riders',
            stage.file('riders.csv', ['Name;Phone;Rating', ...rows].join('\r\n')),
        );
    await riders('Ada Osei;+358401110001;4,5', 'Bo Lind;call me;', 'Ada Osei;+358 40 111 0001;');
    await page.see('riders.csv has 2 problems.');
    await page.see('is the same as line 2');
    await riders('Ada Osei;+358401110001;4,5', '<b>Bo</b>;+358401110002;');
    await page.see('<b>Bo</b>', 'table');
    await page.audit('settings-import');
    await page.click('Import 2 riders');
    await page.see('Imported: 2 riders.');
    const imported = (await stage.api('GET', '/v1/riders')).riders.filter(({ rating }) => rating === 4.5);
    assert.deepEqual(
        imported.map(({ name }) => name),
        ['Ada Osei'],
    );

    // An accountant has the payouts, and nothing else.
    await page.open('about:blank');
    await page.signIn('accountant');
    await page.click('Settings');
    await page.click('Dee Salo');
    await page.fillAll({ 'What happened': 'A bonus', Amount: '12,50', Note: 'Best driver of the week' });
    await page.gone('Tariffs');
    await page.click('Record');
    await page.see('€12.50', 'table');
    assert.equal((await driver()).balances[0].balance_minor, 1_250);

    // One form charges the week's rent to all drivers who are ticked.
    const others = [await stage.driver({ name: 'Kai Aho' }), await stage.driver({ name: 'Lee Oja' })];
    await page.click('Charge rent');
    await page.fillAll({ 'Amount for each': '10', Note: 'Rent, week 51', 'Lee Oja': false });
    await page.see('2 drivers, €20.00 in all');
    await page.audit('settings-rent');
    await page.click('Record');
    await page.see('€2.50', 'table');
    const balanceOf = async ({ id }) =>
        (await stage.api('GET', `/v1/drivers/${id}`)).balances?.[0]?.balance_minor;
    assert.deepEqual(await Promise.all([dee, ...others].map(balanceOf)), [250, -1_000, undefined]);
});

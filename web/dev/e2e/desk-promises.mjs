// The desk promises jobs to a car, and books a ride home from an airport 100 km beyond the border and the
// map.

import assert from 'node:assert/strict';
import { METRES_PER_DEGREE } from '../../geo.js';
import { assertDocumented, driveTo, openPhone, PATIENT } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const { station } = PLACES;
const north = (km, east = 0) => ({
    lat: station.lat + (km * 1_000) / METRES_PER_DEGREE,
    lng: station.lng + east,
});
const PRICE = /1,250,000/;

await scenario({ city: { to_anywhere: true, currency: 'IDR' } }, async (stage) => {
    const ring = [north(99, -0.02), north(99, 0.02), north(101)];
    await stage.api('PUT', '/v1/zones', { version: 0, zones: [{ name: 'Far', ring, queue: false }] });
    await stage.document('places', () => ({ places: [{ name: 'Northfield Terminal', ...north(100) }] }));
    const set = { tariff: { fixed_minor: 125_000_000 } };
    const rules = ['from', 'to'].map((end) => ({ where: { [end]: ['Far'] }, set }));
    // The policy has the zones too, so they must stay.
    const setPolicy = (values) =>
        stage.document('policy', ({ base }) => ({ base: { ...base, ...values }, rules }));
    await setPolicy(PATIENT);
    const ada = await stage.rider();
    const twelve = await stage.driver({ vehicle: { call_sign: '12' } });
    const twenty = await stage.driver({ name: 'Rui Costa', vehicle: { call_sign: '20' } });
    const desk = await stage.browser({ width: 1280, height: 800 });
    await desk.signIn('dispatcher');
    await desk.see('There are no jobs.');
    const call = async (from, to, fields) => {
        await desk.keys('Alt+n', ada.phone, 'Enter', from, 'Enter', to, 'Enter');
        await desk.see(/km|\d m/, '.quote');
        await desk.fillAll(fields);
    };
    const book = async (result = 'Booked for Ada Lind') => {
        await desk.keys('Control+Enter');
        await desk.see(result, '.result');
    };

    // Both directions have the fixed price. Car 12 is still off duty.
    await call('central sta', 'northfield', { When: '+300', Car: '99', 'Send ahead': '241' });
    await desk.see(PRICE, '.quote');
    await book('Enter up to 240 minutes');
    await desk.fill('Send ahead', '20');
    await book('no car has this call sign');
    await desk.fill('Car', '12');
    await book();
    await desk.see(/12\s*promised/, '.job');
    await call('northfield', 'central sta', { When: '+900', Car: '12' });
    await desk.see('Pickup', '.quote');
    await desk.see(PRICE, '.quote');
    await desk.see('a guess', '.quote');
    await desk.screenshot('desk-promise-1280');
    await desk.resize(1440, 900);
    await desk.audit('desk-promise');
    await book();

    const phone = await openPhone(stage, twelve, north(6));
    await phone.resize(360, 740);
    await phone.click('Coming jobs');
    await phone.see(/Central Station.*Northfield.*Northfield.*Central Station/s);
    await phone.audit('drive-coming');
    await phone.click('Close');

    // With car 12 offline, car 20 gets the job when it is late.
    await setPolicy({ booking_ttl_ms: 1_000 });
    await twenty.online();
    await call('central sta', 'hospital', { Car: '12' });
    await desk.gone('a guess', '.quote');
    await book();
    await twenty.accept();
    await twenty.start();
    await twenty.end();

    // Car 12 is 6 km away, and gets the job although car 20 stands at the door.
    await setPolicy(PATIENT);
    await phone.click('Go online');
    await driveTo(stage, phone, twelve, north(6));
    await call('central sta', 'museum', { Car: '12' });
    await book();
    await phone.click('Accept');
    await desk.see(/12\s*Dee Virta/, '.jobs');

    // The way to the airport takes longer than an hour, so this offer goes out at once.
    await call('northfield', 'hospital', { When: '+60', Car: '20' });
    await book();
    const offer = await twenty.offer();
    assert.match(offer.pickup_address, /Northfield/);
    await stage.api('POST', `/v1/offers/${offer.offer_id}/decline`, {}, { token: twenty.token });
    await desk.see('Northfield', '.job.late');
    await assertDocumented(stage);
});

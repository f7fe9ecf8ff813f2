// A job without a car turns red, sounds once and says why. It outlives `booking_ttl_ms` and the death of
// its leader, and goes to a driver who comes on duty later. Then the desk's other ways to get a car.

import assert from 'node:assert/strict';
import { COUNT_NOTES } from '../browser.mjs';
import { PATIENT } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const NOTES_OF_A_SOUND = 2;
/** Runs in the page. Bookings reach the node, but the page gets an error that allows no quick retry. */
const LOSE_RESPONSES = `window.realFetch = fetch.bind(window);
    window.fetch = async (path, options) => {
        const response = await window.realFetch(path, options);
        const lost = { detail: 'lost', retryable: true, retry_after_ms: 60000 };
        return path === '/v1/bookings' ? Response.json(lost, { status: 503 }) : response;
    };`;

await scenario({ nodes: 3, settings: { policy: { ...PATIENT, booking_ttl_ms: 4_000 } } }, async (stage) => {
    // The page's own node must stay, so the caller is one whose partition another node leads.
    const nameOf = async (node) => (await stage.api('GET', '/v1/cluster', undefined, { node })).node;
    const names = await Promise.all(stage.nodes.map(nameOf));
    const leaderOf = async ({ id }) => {
        const { owner } = await stage.api('GET', `/v1/cluster/lookup?key=${id}`);
        return names.indexOf(owner);
    };
    const caller = await eventually('a rider of another node', async () => {
        const rider = await stage.rider();
        return (await leaderOf(rider)) > 0 && rider;
    });
    const suv = await stage.driver({ name: 'Sam Koski', vehicle: { type: 'SUV' } });
    await suv.online();

    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    await desk.see('There are no jobs.');
    await desk.run(COUNT_NOTES);
    await desk.keys('Alt+n', caller.phone, 'Enter', 'central sta', 'Enter', 'hospital', 'Control+Enter');
    await desk.see(/1 free driver within .*, none of the class Car/, '.job.late');
    await desk.see('1 late');
    const id = await desk.run('return document.querySelector(".job").id');
    await desk.audit('desk-late');

    // The row stays while the partition has no leader.
    await desk.run('window.row = document.querySelector(".job")');
    await stage.nodes[await leaderOf(caller)].kill();
    const dee = await stage.driver({ at: PLACES.hotel, vehicle: { call_sign: '12' } });
    assert.equal((await stage.api('GET', `/v1/bookings/${id}`)).status, 'PENDING');
    await dee.online();
    const offer = await dee.offer();
    assert.equal(offer.booking_id, id);
    assert.equal(await desk.run('return window.notes'), NOTES_OF_A_SOUND);
    assert(await desk.run('return window.row.isConnected'), 'the job has left the list');

    // A driver who declines is not asked again. After a new search, the dispatcher's choice is still on the
    // job.
    await stage.api('POST', `/v1/offers/${offer.offer_id}/decline`, {}, { token: dee.token });
    await desk.see('1 driver had an offer, and none accepted.', '.job.late');
    await desk.keys('Alt+j', 's');
    await desk.see('Search again for Ada Lind?');
    await desk.keys('Enter');
    const { booking_id } = await dee.accept();
    await desk.until(`document.querySelector("#${booking_id}[aria-selected=true]:not(.late)")`);
    await desk.see(/12\s*Dee Virta/, '.job');
    assert.equal(await desk.run('return document.querySelectorAll(".job").length'), 1);

    // The pickup is a pin on the map. The responses to the booking are lost, and it is still made only once.
    await desk.keys('Alt+n', '040 555 0144', 'Enter', 'qqqq');
    await desk.see('No place has this name.');
    await desk.keys('ArrowDown', 'Enter', 'ArrowLeft', 'Enter', 'hospital');
    await desk.run(LOSE_RESPONSES);
    await desk.keys('Control+Enter');
    await desk.see('It may be booked.');
    await desk.run('window.fetch = window.realFetch');
    await desk.see('Confirmed: the booking for Caller 0144');
    const { bookings } = await stage.api('GET', '/v1/bookings');
    assert.equal(bookings.filter(({ rider_name }) => rider_name === 'Caller 0144').length, 1);
    await desk.see('qqqq (', '.jobs');

    // The dispatcher offers a job to a driver whom the search does not reach.
    const far = { lat: PLACES.station.lat + 0.2, lng: PLACES.station.lng };
    const rui = await stage.driver({ name: 'Rui Costa', at: far, vehicle: { call_sign: '47' } });
    await rui.online();
    await desk.keys('Alt+n', '040 555 0143', 'Enter', 'museum', 'Enter', 'hospital', 'Control+Enter');
    await desk.see('Caller 0143', '.chosen');
    await desk.keys('Alt+j', 'o');
    await desk.see('Offer the booking to a driver', 'dialog');
    await desk.audit('desk-offer');
    await desk.keys('47', 'Enter');
    await rui.accept();
    await desk.see(/47\s*Rui Costa/, '.jobs');
});

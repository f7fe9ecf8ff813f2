// A dispatcher takes calls with keys alone: a new caller, a known one, a hotel, and each kind of ride.

import assert from 'node:assert/strict';
import { eventually, PLACES, scenario } from '../stage.mjs';

const NUMBER = '040 555 0142';
const policy = { payment_methods: ['CASH'], top_speed_kmh: 0 };

await scenario({ sms: true, settings: { policy } }, async (stage) => {
    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    await desk.see('There are no jobs.');
    const second = await stage.browser({ theme: 'dark' });
    await second.signIn('support');
    await second.see('There are no jobs.');
    await second.gone('New booking');

    /** Types a whole booking without waiting for the page, sends it, and returns it as the node has it. */
    const book = async (...keys) => {
        const chosen = 'document.querySelector(".job[aria-selected=true]")?.id';
        await desk.keys(...keys, 'Control+Enter');
        await desk.see(/(Booked|Changed) for/);
        const id = await desk.until(`!${JSON.stringify(booked)}.includes(${chosen}) && ${chosen}`);
        booked.push(id);
        return stage.api('GET', `/v1/bookings/${id}`);
    };
    const booked = [];
    const becomes = ({ booking_id }, what, holds) =>
        eventually(what, async () => {
            const booking = await stage.api('GET', `/v1/bookings/${booking_id}`);
            return holds(booking) && booking;
        });
    /** Presses the key of a change, types into its dialog, and confirms it. */
    const change = async (key, title, ...keys) => {
        await desk.keys('Alt+j', key);
        await desk.see(title, 'dialog');
        await desk.keys(...keys, 'Enter');
        await desk.until('!document.querySelector("dialog")');
    };
    const way = ['Enter', 'central sta', 'Enter', 'airport', 'Enter'];

    // Strangers who claim the caller's number, also as their name, do not get the caller's rides.
    await stage.rider({ external_id: 'stranger', name: 'Eve', phone: NUMBER });
    await stage.rider({ external_id: 'namesake', name: NUMBER });

    // A mistake names its field, and loses nothing.
    await desk.keys('Alt+n', NUMBER, ...way, 'soon', 'Control+Enter');
    await desk.see('Enter a time such as');
    assert.equal(await desk.run('return document.activeElement.name'), 'when');
    await desk.see('New caller');
    await desk.see(/^Eve\s+app user, not confirmed\s*↓?$/, '.rides');

    const first = await book(
        'Control+a',
        'Backspace',
        'Enter',
        'Enter',
        'Ada Lind',
        'Enter',
        'Enter',
        'Gate B',
    );
    assert.match(first.pickup.address, /Central Station/);
    assert.match(first.destination.address, /Airport/);
    assert.deepEqual([first.by_staff, first.note, first.payment_method], [true, 'Gate B', 'CASH']);
    const ada = await stage.api('GET', `/v1/riders/${first.rider_id}`);
    assert.deepEqual([ada.name, ada.phone], ['Ada Lind', NUMBER]);
    await second.see('Ada Lind', '.jobs');
    console.log(`the second desk had the job ${Date.now() - first.created_at_ms} ms after the booking`);

    // The dispatcher changes the note and agrees on a price, and ends the trip for a driver whose phone is
    // dead.
    await change('e', 'Edit the booking', 'Control+a', 'Gate C', 'Tab', 'Tab', 'Tab', 'Tab', '19,50');
    await becomes(first, 'it is changed', (it) => it.note === 'Gate C' && it.agreed_minor === 1_950);
    const dee = await stage.driver({ vehicle: { call_sign: '12', boxes: 2, capabilities: ['shared'] } });
    await dee.online();
    await dee.accept();
    await desk.see('Dee Virta', '.jobs');
    await desk.keys('l');
    await desk.see('Tracking link', 'dialog');
    const link = await desk.run('return document.querySelector("[name=url]").value');
    const track = () => stage.request('GET', '/v1/track', undefined, { token: link.split('#')[1] });
    assert.equal((await track()).status, 200);
    await desk.keys('ArrowDown', 'Enter');
    await eventually('the link is revoked', async () => (await track()).status === 404);
    await dee.arrive();
    await dee.start();
    await desk.see('End trip', '.chosen');
    await change('t', 'End the trip of Ada Lind?');
    await desk.see('Report the cash', '.chosen');
    await change('p', 'paid in cash?', 'ArrowDown');
    await desk.see(/€19\.50\s+paid/, '.jobs');

    // The known caller's ride takes three keys after the number, which may be written in another way.
    const again = await book('Alt+n', '+358405550142', 'ArrowDown');
    assert.deepEqual(
        [again.rider_id, again.pickup, again.destination],
        [ada.rider_id, first.pickup, first.destination],
    );
    await dee.accept();
    await dee.arrive();
    await desk.see('No-show', '.chosen');
    await change('n', 'Has Ada Lind not come?');
    await becomes(again, 'it is a no-show', (it) => it.cancellation_reason === 'NO_SHOW');

    // A ride for later, with a stop. For another time, it is replaced.
    const later = await book(
        'Alt+n',
        NUMBER,
        'Enter',
        'hotel',
        'Alt+s',
        'museum',
        'Enter',
        'hospital',
        'Enter',
        '+90',
    );
    assert.equal(later.status, 'SCHEDULED');
    assert.match(later.stops[0].address, /Clock Museum/);
    await desk.keys('Alt+j', 'r');
    await desk.see('Edit ride', '.booking');
    const moved = await book('Enter', 'Enter', 'Enter', 'Control+a', '+120');
    await becomes(later, 'the first is replaced', (it) => it.replaced_by === moved.booking_id);
    assert.deepEqual(moved.stops, later.stops);
    assert(moved.pickup_at_ms >= later.pickup_at_ms + 30 * 60_000);

    // Two callers share the car, and the desk lists its stops.
    const toKind = Array(8).fill('Enter');
    const shared = await book('Alt+n', '040 555 0143', ...way, ...toKind, 'Sh');
    assert(shared.share);
    await dee.accept();
    const joined = await book(
        'Alt+n',
        '040 555 0144',
        'Enter',
        'cafe',
        'Enter',
        'airport',
        'Enter',
        ...toKind,
        'Sh',
    );
    await dee.accept();
    await desk.see(/Pick up Caller 0143[^]*Pick up Caller 0144[^]*Drop off[^]*Drop off/, '.itinerary');
    await desk.audit('desk-shared');
    await second.open(`/console/#/map?car=${dee.id.slice(4)}`);
    await second.see(/Pick up[^]*Drop off/, '.itinerary');
    await second.audit('map-shared');
    await second.open('about:blank');
    await change('c', 'Cancel the booking of Caller 0144?', 'called again');
    await becomes(joined, 'it is cancelled', (it) => it.cancellation_reason === 'called again');

    const goods = ['P', 'Enter', '2', 'Enter', 'Enter', 'Bo Berg', 'Enter', '040 555 0199', 'Enter', 'C'];
    const { delivery } = await book('Alt+n', '040 555 0145', ...way, ...toKind, ...goods);
    assert.deepEqual([delivery.boxes, delivery.recipient.name, delivery.proof], [2, 'Bo Berg', 'CODE']);
    await desk.see(/The code for the handover is \d{4}/);

    // A hotel is found by its name, and books for ten guests on account.
    const hotel = await stage.rider({ name: PLACES.hotel.name, account: true });
    await stage.rider({ name: 'Aurora Berg' });
    for (let room = 1; room <= 10; room += 1) {
        const guest = ['Enter', 'Enter', `Guest ${room}`, 'Enter', `040 555 02${10 + room}`];
        const caller = room === 1 ? ['aurora', 'ArrowDown', 'ArrowDown'] : [hotel.phone];
        await desk.keys(
            'Alt+n',
            ...caller,
            ...way,
            ...guest,
            ...Array(4).fill('Enter'),
            `Room ${room}`,
            'Control+Enter',
        );
        await desk.see(`Booked for Guest ${room}.`);
    }
    const { bookings } = await stage.api('GET', `/v1/riders/${hotel.id}/bookings?limit=20`);
    assert.deepEqual(
        bookings.map((it) => [it.status, it.payment_method, it.passenger.name, it.reference]).toReversed(),
        Array.from({ length: 10 }, (_, n) => ['PENDING', 'ACCOUNT', `Guest ${n + 1}`, `Room ${n + 1}`]),
    );
    await desk.keys('Alt+j', 'f', 'aurora guest');
    await desk.until('document.querySelectorAll(".job").length === 10');
    await desk.keys(' 5550217', 'ArrowDown');
    await desk.see('Room 7', '.chosen');

    // The form keeps its input while another page is open.
    await desk.keys('Escape', 'Alt+n', NUMBER, 'ArrowDown');
    await desk.see('estimated', '.quote');
    await desk.keys('Alt+j', 'Enter');
    await desk.see('Ride of');
    await desk.keys('Alt+n');
    await desk.see('Ada Lind', '.found');
    await desk.see('estimated', '.quote');
    await desk.audit('desk-form');
    await desk.resize(390, 844);
    await desk.audit('desk-narrow');
});

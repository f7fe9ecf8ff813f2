// Tests of the desk's logic that needs no browser: times, the list of jobs, and drafts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { copyOf, detailsOf, rideOf } from '../desk/draft.js';
import { groupOf, isLate, Jobs, matches } from '../desk/jobs.js';
import { dayOf, pickupAt } from '../desk/when.js';

const ZONE = 'Europe/Helsinki';
/** A Friday, at 23:40 in that zone. The clocks go forward on the Sunday. */
const NOW = Date.parse('2030-03-29T21:40:20Z');

test('a time is the next one that fits, on the clocks of the city', () => {
    const times = {
        '': undefined,
        Now: undefined,
        '+45': '2030-03-29T22:26:00.000Z',
        2359: '2030-03-29T23:59',
        630: '2030-03-30T06:30',
        '6.30': '2030-03-30T06:30',
        18: '2030-03-30T18:00',
        'today 6:30': '2030-03-29T06:30',
        'tom 23:50': '2030-03-30T23:50',
        'fri 23:50': '2030-03-29T23:50',
        'Friday 6:30': '2030-04-05T06:30',
        'mon 0030': '2030-04-01T00:30',
        '2.4. 7': '2030-04-02T07:00',
        '2030-04-03 06:30': '2030-04-03T06:30',
    };
    for (const [text, at] of Object.entries(times)) assert.equal(pickupAt(text, NOW, ZONE), at, text);
    for (const text of ['soon', '25', '6:75', '6:3', 't 6', '31.2. 6', '6 pm', '+'])
        assert.equal(pickupAt(text, NOW, ZONE), null, text);
    const days = [0, 1, 49].map((hours) => dayOf(NOW + hours * 3_600_000, NOW, ZONE));
    assert.deepEqual(days, ['today', 'tomorrow', 'Monday 1 April']);
});

test('jobs stay for a minute while their partition does not respond', () => {
    const jobs = new Jobs();
    const after = (at_ms, partial, ...known) => {
        jobs.take({ at_ms, partial, more: false, jobs: known });
        return jobs.all.map(({ booking_id }) => booking_id).join('');
    };
    const [a, b, c] = ['a', 'b', 'c'].map((booking_id) => ({ booking_id }));
    const d = { booking_id: 'd', replaces: 'c' };
    assert.equal(after(0, false, a, b, c), 'abc');
    assert.equal(after(2_000, true, a, d), 'abd');
    assert.equal(jobs.find('c'), d);
    assert.equal(after(61_000, true, a), 'ad');
    assert.equal(after(63_000, false, b), 'b');
});

test('a job is late from its time on, and when its search has ended', () => {
    const searching = { status: 'SEARCHING', late_at_ms: 9 };
    assert.deepEqual([isLate(searching, 8), isLate(searching, 9)], [false, true]);
    assert.deepEqual([isLate({ status: 'EXPIRED' }, 0), isLate({ status: 'ASSIGNED' }, 99)], [true, false]);
    const later = { status: 'SCHEDULED', late_at_ms: 9 };
    assert.deepEqual([groupOf(later, 8), groupOf(later, 9)], ['Later', 'Needs a car']);
});

test('a filter finds a job by name, number, place or car', () => {
    const places = { pickup: { address: 'Töölönkatu 4' }, destination: { address: '' } };
    const job = { rider_name: 'Ada Lind', phone: '+358 40 555 0142', car: { plate: 'ABC-123' }, ...places };
    for (const filter of ['', 'lind toolon', '0405550142', '555 0142', 'abc-1'])
        assert(matches(job, filter), filter);
    assert(!matches(job, 'ada airport'));
});

test('a booking that is made again keeps all its details', () => {
    const place = (address) => ({ lat: 60, lng: 25, address });
    const ride = { pickup: place('a'), stops: [place('b')], destination: place('c'), seats: 3 };
    const details = { passenger: { name: 'Bo', phone: '1' }, note: 'n', reference: 'r', agreed_minor: 1_205 };
    const rest = { capabilities: ['wheelchair', 'box'], currency: 'KWD', time_zone: ZONE };
    const draft = copyOf({ ...ride, ...details, ...rest, pickup_at_ms: NOW + 3_600_000 }, NOW);
    const wanted = { ...ride, pickup_at: '2030-03-30T00:40', capabilities: rest.capabilities, share: false };
    assert.deepEqual(rideOf(draft, NOW, ZONE), wanted);
    assert.deepEqual(detailsOf(draft.values, 'KWD', 'Hotel'), { ...details, by_staff: true });
});

// Tests of the desk's logic that needs no browser: times, the list of jobs, and drafts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keptInside } from '../desk/border.js';
import { copyOf, detailsOf, rideOf, timesOf } from '../desk/draft.js';
import { groupOf, isLate, Jobs, matches } from '../desk/jobs.js';
import { distance, setCountry } from '../format.js';
import { dayAndTime, dayOf, pickupAt } from '../desk/when.js';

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
        '5:30 pm': '2030-03-30T17:30',
        '5pm': '2030-03-30T17:00',
        '12:05 a.m.': '2030-03-30T00:05',
        'sun 12pm': '2030-03-31T12:00',
        'Jan 5 9:00': '2031-01-05T09:00',
        '5th April, at 9p': '2030-04-05T21:00',
        '2.4. 7': '2030-04-02T07:00',
        '2030-04-03 06:30': '2030-04-03T06:30',
    };
    for (const [text, at] of Object.entries(times)) assert.equal(pickupAt(text, NOW, ZONE), at, text);
    for (const text of [
        'soon',
        '25',
        '6:75',
        '6:3',
        't 6',
        '31.2. 6',
        '13 pm',
        '0:30 am',
        '1/5 9:00',
        'jan 5',
        'smarch 5 9',
        '+',
    ])
        assert.equal(pickupAt(text, NOW, ZONE), null, text);
    const days = [0, 1, 49].map((hours) => dayOf(NOW + hours * 3_600_000, NOW, ZONE));
    assert.deepEqual(days, ['today', 'tomorrow', 'Monday 1 April']);
});

test('the country orders day and month, and chooses the clock and the unit', (t) => {
    t.after(() => setCountry(null));
    const read = (text) => pickupAt(text, NOW, ZONE);
    const shown = () => [
        dayAndTime(Date.parse('2030-04-05T14:30Z'), NOW, ZONE),
        distance(8_549),
        distance(100),
    ];
    setCountry({ distance_unit: 'mi', clock_hours: 12, date_pattern: 'm/d/y' });
    assert.deepEqual(['1/5 9:00', '4/5/30 9am', '24/12 9'].map(read), [
        '2031-01-05T09:00',
        '2030-04-05T09:00',
        null,
    ]);
    assert.deepEqual(shown(), ['Friday, April 5 at 5:30 PM', '5.3 mi', '328 ft']);
    assert.equal(timesOf({ when: 'mon-fri 7:30 am from Apr 8 until 4/12' }, NOW, ZONE).length, 5);
    setCountry({ distance_unit: 'km', clock_hours: 24, date_pattern: 'd/m/y' });
    assert.deepEqual(['1/5 9:00', '24.12. 9'].map(read), ['2030-05-01T09:00', '2030-12-24T09:00']);
    assert.deepEqual(shown(), ['Friday 5 April at 17:30', '8.5 km', '100 m']);
    assert.match(dayOf(Date.parse(read('29 mar 9:00')), NOW, ZONE), /29 March 2031/);
    setCountry({ distance_unit: 'km', clock_hours: 24, date_pattern: 'y-m-d' });
    assert.deepEqual(['5/1 9', '5.1. 9', '5 jan 9'].map(read), [null, null, '2031-01-05T09:00']);
});

test('a series has the same time on each of its days, or is refused as a whole', () => {
    const read = (when) => timesOf({ when }, NOW, ZONE);
    const days = (when) =>
        read(when)
            .map((at) => at.slice(5, 10))
            .join(' ');
    assert.deepEqual(read('fri-sun 7:30 until 1.4.'), ['2030-03-30T07:30', '2030-03-31T07:30']);
    assert.equal(read('Mon-Fri 730 until 26.4.').length, 20);
    assert.equal(days('mon, thu 7 from 28.12. until 6.1.'), '12-30 01-02 01-06');
    for (const when of [
        'mon-x 7 until 9.4.',
        'mon 25 until 9.4.',
        'mon 7 until 31.2.',
        'mon 7 until sun',
        'mon-fri 7',
    ])
        assert.throws(() => read(when), /Enter a time/, when);
    assert.throws(() => read('mon-fri 7:30 until 10.6.'), /51 rides/);
    assert.throws(() => read('sat-mon 3:30 until 9.4.'), /skip 03:30 on 2030-03-31/);
    assert.throws(() => read('today 6:30'), /a minute to a year/);
});

test('an hour that the clocks repeat needs its offset, and keeps it in an edit', () => {
    const [now, time_zone] = [Date.parse('2027-10-20'), 'Europe/Lisbon'];
    assert.throws(() => timesOf({ when: '31.10. 1:30' }, now, time_zone), /01:30\+01:00 .* 01:30\+00:00/);
    for (const [offset, which] of Object.entries({ '+01:00': /before/, '+00:00': /after/ })) {
        const at = `2027-10-31T01:30${offset}`;
        const booking = { destination: {}, capabilities: [], pickup_at_ms: Date.parse(at), time_zone };
        const { values } = copyOf(booking, now);
        for (const when of [`31.10. 1:30${offset}`, values.when])
            assert.deepEqual(timesOf({ when }, now, time_zone), [at]);
        assert.match(dayAndTime(Date.parse(at), now, time_zone), which);
    }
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
    const promise = { call_sign: '12', lead_ms: 1_800_000 };
    const draft = copyOf({ ...ride, ...details, ...promise, ...rest, pickup_at_ms: NOW + 3_600_000 }, NOW);
    const wanted = { ...ride, pickup_at: '2030-03-30T00:40', capabilities: rest.capabilities, share: false };
    assert.deepEqual(rideOf(draft, NOW, ZONE), { ...wanted, by_staff: true });
    assert.deepEqual(detailsOf(draft.values, 'KWD', 'Hotel'), { ...details, ...promise });
});

test('a guessed pin is booked as one', () => {
    const guessed = { lat: 1, lng: 2, address: 'Mill Street 99', approximate: true };
    const draft = { places: [guessed, null], values: { kind: 'private' } };
    assert.deepEqual(rideOf(draft, NOW, ZONE).pickup, guessed);
});

test('places are searched from inside the city, wherever the map is', () => {
    const rings = [[10, 12, 12, 10].map((lat, n) => [lat, n < 2 ? 178 : -179])];
    const [inside, outside] = [-179.5, -170].map((lng) => ({ lat: 10.5, lng }));
    assert.equal(keptInside(inside, rings), inside);
    assert.deepEqual(keptInside(outside, rings), { lat: 11, lng: 179.5 });
    assert.equal(keptInside(outside, []), outside);
});

test('a filter also lists what the nodes have found, while the stream has too many jobs', () => {
    const place = { lat: 0, lng: 0, address: 'Mill Road' };
    const ada = (booking_id, status) => ({
        booking_id,
        status,
        rider_name: 'Ada',
        pickup: place,
        destination: place,
    });
    const jobs = new Jobs();
    jobs.found = [ada('a', 'ASSIGNED'), ada('b', 'IN_PROGRESS')];
    const statuses = (more) => {
        jobs.take({ at_ms: 1, partial: false, more, jobs: [ada('a', 'ARRIVED')] });
        return jobs.listed({ filter: 'ada', day: '', zone: 'UTC' }).map(({ status }) => status);
    };
    assert.deepEqual(statuses(true), ['ARRIVED', 'IN_PROGRESS']);
    assert.deepEqual(statuses(false), ['ARRIVED']);
});

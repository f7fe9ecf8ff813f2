// What the driver's page measures and charges without a network.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { amountDue, fromPickup } from '../drive/offline.js';
import { isCurrent } from '../phone/fix.js';

const east = (metres) => ({ lat: 0, lng: metres / 111_319.5 });
const fix = (s, metres, accuracy_m = 5) => ({ ...east(metres), accuracy_m, recorded_at_ms: s * 1_000 });
/** A fix every two seconds between two times, by default at 10 m/s. */
const drive = (from_s, to_s, metresAt = (s) => 10 * s) =>
    Array.from({ length: (to_s - from_s) / 2 + 1 }, (_, n) => fix(from_s + 2 * n, metresAt(from_s + 2 * n)));

/** A metre costs one minor unit. */
const RATES = {
    base_minor: 0,
    per_distance_minor: 1_000,
    per_minute_minor: 0,
    per_paused_minute_minor: 0,
    surge_bp: 10_000,
    minimum_minor: 0,
    waited_ms: 0,
    added_tax_bp: 0,
};
const BY_SECOND = { ...RATES, per_distance_minor: 0, per_minute_minor: 60 };
const TRIP = {
    pickup: east(0),
    destination: east(900),
    estimated_distance_m: 1_200,
    estimated_duration_sec: 150,
    rates: RATES,
};

function due(trail, { end_s = 90, end, ...trip } = {}) {
    const steps = [
        { path: '/start', pressed_ms: 0, body: { location: east(0) } },
        { path: '/end', pressed_ms: end_s * 1_000, body: { dropoff: east(900), ...end } },
    ];
    return amountDue({ ...TRIP, ...trip }, steps, trail);
}

test('a tariff in miles charges by the mile', () => {
    assert.equal(
        due(drive(2, 88), { rates: { ...RATES, per_distance_minor: 250, distance_unit: 'mi' } }),
        140,
    );
});

test('a tunnel counts as a straight line, also if the phone repeats its last fix in it', () => {
    assert.equal(due([...drive(2, 30), ...drive(66, 88)]), 900);
    assert.equal(due(drive(2, 88, (s) => (s > 10 && s < 80 ? 100 : 10 * s))), 900);
});

test('an impossible fix, a coarse one, or one from before the start adds nothing', () => {
    for (let n = 0; n < 44; n += 1)
        for (const wrong of [fix(2 + 2 * n, 5_000), fix(2 + 2 * n, 20 * n - 60, 101)])
            assert.equal(due(drive(2, 88).with(n, wrong)), 900);
    assert.equal(due([fix(-60, -290), ...drive(2, 88)]), 900);
});

test('the quote counts only if the phone was silent for most of a ride to the destination', () => {
    assert.equal(due(drive(2, 10)), 1_200);
    assert.equal(due(drive(2, 10), { end: { dropoff: east(300) } }), 300);
    assert.equal(due(drive(2, 88).map((it) => ({ ...it, accuracy_m: 500 }))), 900);
});

test('a silent phone without a last position is assumed to have reached the destination', () => {
    assert.equal(due(drive(2, 50), { end: { dropoff: null } }), 900);
    assert.equal(due(drive(2, 70), { end: { dropoff: null } }), 700);
});

test('a forgotten ride costs its quoted distance and time', () => {
    const late = { end_s: 1_800, end: { dropoff: east(9_000) } };
    assert.equal(due(drive(2, 10), late), 1_200);
    assert.equal(due(drive(2, 10), { ...late, rates: BY_SECOND }), 150);
});

test('time ends five minutes after the final stop', () => {
    const trail = drive(2, 1_798, (s) => Math.min(900, 15 * s));
    // The car is within 100 m of its last place from 56 s on.
    assert.equal(due(trail, { end_s: 1_800, rates: BY_SECOND }), 56 + 300);
});

test('a ride that is broken off costs the lower of its set and its measured price', () => {
    const [trail, end] = [drive(2, 88), { broken_off: true }];
    assert.equal(due(trail, { fixed_minor: 2_500 }), 2_500);
    assert.equal(due(trail, { fixed_minor: 2_500, end }), 900);
    assert.equal(due(trail, { fixed_minor: 500, end }), 500);
    assert.equal(due(trail, { end: { ...end, meter_minor: 2_400 } }), 900);
});

test('a tip is cut to the price without extras', () => {
    assert.equal(due(drive(2, 88), { tip_minor: 1_200, end: { extras: [{ amount_minor: 700 }] } }), 2_500);
});

test('start and end take the old fix of a parked car, but none that is coarse or outdated', () => {
    const parked = { accuracy_m: 5, measured_ms: 0 };
    assert(isCurrent(parked, 0, 3_600_000));
    assert(isCurrent({ ...parked, speed_kmh: 50 }, 0, 2_000));
    assert(!isCurrent({ ...parked, speed_kmh: 50 }, 0, 8_000));
    assert(!isCurrent({ ...parked, accuracy_m: 101 }, 0, 0));
    assert(!isCurrent(parked, 60_000, 60_000));
});

const startAt = (location) => ({ path: '/start', pressed_ms: 60_000, body: { location } });
const JOB = { trip: TRIP, at_pickup_ms: 20_000 };

test('a Start that is pressed away from the pickup counts from when the car left there', () => {
    const moved = { path: '/start', pressed_ms: 20_000, body: { location: TRIP.pickup } };
    assert.deepEqual(fromPickup(JOB, startAt(east(310))), moved);
});

test('a Start stays near the pickup, without a position, or if the car never was at the pickup', () => {
    for (const [job, step] of [
        [JOB, startAt(east(290))],
        [JOB, startAt(undefined)],
        [{ trip: TRIP }, startAt(east(900))],
    ])
        assert.equal(fromPickup(job, step), step);
});

test('an End stays where it was pressed', () => {
    const end = { path: '/end', pressed_ms: 90_000, body: { dropoff: east(900) } };
    assert.equal(fromPickup(JOB, end), end);
});

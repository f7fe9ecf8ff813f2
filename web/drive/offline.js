// A ride without a network: its state after the steps that wait, and the amount to collect. The amount
// follows `domain/src/pricing/fare.rs`.

import { metresOf } from '../format.js';
import { distanceM } from '../route.js';
import { measure } from './meter.js';

/** @import { Command } from '../phone/commands.js' */
/** @import { LatLng, Trip } from '../dev/types' */
/** @import { Recorded } from './meter.js' */
/**
 * The body of `start` or `end`.
 * @typedef {{ location?: LatLng, dropoff?: LatLng, meter_minor?: number, broken_off?: boolean,
 *     extras?: { amount_minor: number }[] }} Body
 */

/** Only the cluster can decide about the other steps. @type {Record<string, Trip['status']>} */
const STATUS_AFTER = {
    arrive: 'DRIVER_ARRIVED',
    start: 'IN_PROGRESS',
    pause: 'PAUSED',
    resume: 'IN_PROGRESS',
    end: 'COMPLETED',
};

/** Returns the last part of a step's path, such as `start`. @param {Command} step */
export const actionOf = ({ path }) => path.slice(path.lastIndexOf('/') + 1);
/** Returns true if the page knows what follows from a step. @param {Command} step */
export const isPredictable = (step) => step.name === 'cash' || actionOf(step) in STATUS_AFTER;
/** @param {Trip} trip @param {Command[]} steps */
export const stepsOf = ({ trip_id }, steps) => steps.filter(({ path }) => path.includes(trip_id));

/**
 * Returns a trip as it will be after those of the steps that belong to it.
 * @param {Trip} trip
 * @param {Command[]} steps
 */
export function afterSteps(trip, steps) {
    if (trip.status === 'COMPLETED' || trip.status === 'CANCELLED') return trip;
    for (const step of stepsOf(trip, steps)) {
        trip = { ...trip, status: STATUS_AFTER[actionOf(step)] ?? trip.status };
        const { stop, stops_version = 0 } = /** @type {{ stop?: number, stops_version?: number }} */ (
            step.body
        );
        if (!stop) continue;
        trip.stops = (trip.stops ?? []).map((it, n) => (n === stop - 1 ? { ...it, status: 'REACHED' } : it));
        trip.stops_version = stops_version + 1;
    }
    return trip;
}

/** A car beyond this distance has left the pickup, in metres. */
export const LEFT_PICKUP_M = 300;

/**
 * Moves a Start that was pressed away from the pickup to the time when the car left there. Other steps stay.
 * @param {{ trip: Trip, at_pickup_ms?: number }} job
 * @param {Command} step
 */
export function fromPickup({ trip: { pickup }, at_pickup_ms }, step) {
    const { location } = /** @type {Body} */ (step.body);
    const isLate = at_pickup_ms && location && distanceM(location, pickup) > LEFT_PICKUP_M;
    return isLate ? { ...step, pressed_ms: at_pickup_ms, body: { location: pickup } } : step;
}

/** Rounds half up to what coins can pay. @param {Trip} trip @param {number} minor */
function roundToStep({ rates }, minor) {
    const step = rates?.round_to_minor ?? 1;
    return Math.round(minor / step) * step;
}

/**
 * Returns the measured price with its tax. `null` if the phone lacks the rates or the start of the ride.
 * @param {Trip} trip
 * @param {Command[]} steps
 * @param {Recorded[]} trail
 * @param {number} waiting the price of the wait at the pickup
 */
function measuredPrice(trip, steps, trail, waiting) {
    const [start, end] = [steps.find((step) => actionOf(step) === 'start'), steps.at(-1)];
    const { rates } = trip;
    if (!rates || !start || !end) return null;
    /** @type {(status: Trip['status'], until_ms: number) => number} */
    const timeIn = (status, until_ms) =>
        steps.reduce((sum, step, n) => {
            const lasted_ms = Math.min(until_ms, (steps[n + 1] ?? step).pressed_ms) - step.pressed_ms;
            return STATUS_AFTER[actionOf(step)] === status ? sum + Math.max(0, lasted_ms) : sum;
        }, 0);
    const from = { at_ms: start.pressed_ms, place: /** @type {Body} */ (start.body).location };
    const { dropoff, broken_off = false } = /** @type {Body} */ (end.body);
    const to = { at_ms: end.pressed_ms, place: dropoff, broken_off };
    const ride = measure(trip, [from, to], trail, (until_ms) => timeIn('PAUSED', until_ms));
    const plain =
        rates.base_minor +
        Math.round((ride.metres / metresOf(rates.distance_unit)) * rates.per_distance_minor) +
        Math.round((timeIn('IN_PROGRESS', ride.moving_until_ms) / 60_000) * rates.per_minute_minor) +
        Math.round((timeIn('PAUSED', ride.until_ms) / 60_000) * rates.per_paused_minute_minor);
    const lines = Math.max(rates.minimum_minor, Math.round((plain * rates.surge_bp) / 10_000)) + waiting;
    const price = lines + Math.round((lines * rates.added_tax_bp) / 10_000);
    return price && Math.max(rates.round_to_minor ?? 1, roundToStep(trip, price));
}

/**
 * Returns what a ride costs, in minor units.
 * @param {Trip} trip
 * @param {Command[]} steps all that this phone has pressed for it, with `end` as the last
 * @param {Recorded[]} trail
 */
export function amountDue(trip, steps, trail) {
    const { meter_minor, broken_off, extras = [] } = /** @type {Body} */ (steps.at(-1)?.body ?? {});
    const { rates, fixed_minor, estimated_fare_minor, delivery } = trip;
    const waiting = rates ? Math.round((rates.waited_ms / 60_000) * rates.per_paused_minute_minor) : 0;
    const quoted = estimated_fare_minor * (delivery?.returned ? 2 : 1);
    const measured = measuredPrice(trip, steps, trail, waiting) ?? quoted;
    const set =
        meter_minor ??
        (typeof fixed_minor === 'number' ? fixed_minor + roundToStep(trip, waiting) : measured);
    const price = broken_off ? Math.min(set, measured) : set;
    const tip = Math.min(price, trip.tip_minor ?? 0);
    const whole = extras.reduce((sum, { amount_minor }) => sum + amount_minor, price);
    const { share_pct = 0, max_minor } = trip.sponsor ?? {};
    const share = Math.min(Math.floor((whole * share_pct) / 100), max_minor ?? whole);
    return tip + (share < whole ? whole - share + (share % (rates?.round_to_minor ?? 1)) : 0);
}

// A ride without a network: its state after the steps that wait, and the amount to collect. The amount follows
// `domain/src/pricing`, without its checks for false rides.

import { metresAt, pointOf } from '../geo.js';

/** @import { Command } from '../phone/commands.js' */
/** @import { LatLng, Trip } from '../dev/types' */
/** @typedef {LatLng & { accuracy_m: number, recorded_at_ms: number }} Recorded */

/** The limits of the cluster's meter. */
export const ACCURACY_MAX_M = 100;
const STEP_MIN_M = 10;
const SPEED_MAX_M_PER_MS = 0.07;
const GAP_MS = 30_000;
const SHORT_STEP_M = 100;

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

/** Returns a trip as it will be after those of the steps that belong to it. @param {Trip} trip @param {Command[]} steps */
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

/** Returns the length of a trail, or the quoted one if most of the way is unknown. @param {Trip} trip @param {Recorded[]} trail */
function distanceM({ estimated_distance_m, estimated_duration_sec }, trail) {
    let [anchor, ...rest] = trail.filter(({ accuracy_m }) => accuracy_m <= ACCURACY_MAX_M);
    if (!anchor || !rest.length) return estimated_distance_m;
    let [known_m, bridged_m, unseen_ms] = [0, 0, 0];
    for (const next of rest) {
        const [from, to] = [pointOf(anchor), pointOf(next)];
        const step_m = Math.hypot(to.x - from.x, to.y - from.y) * metresAt(from.y);
        const step_ms = next.recorded_at_ms - anchor.recorded_at_ms;
        if (step_m > step_ms * SPEED_MAX_M_PER_MS) continue;
        if (step_ms > GAP_MS) unseen_ms += step_ms;
        if (step_m < Math.max(STEP_MIN_M, anchor.accuracy_m + next.accuracy_m)) {
            anchor = { ...anchor, recorded_at_ms: next.recorded_at_ms };
            continue;
        }
        if (step_ms > GAP_MS && step_m > SHORT_STEP_M) bridged_m += step_m;
        else known_m += step_m;
        anchor = next;
    }
    const unseen_m = (unseen_ms / 1_000) * (estimated_distance_m / (estimated_duration_sec || 1));
    const unknown_m = Math.max(bridged_m, Math.min(unseen_m, estimated_distance_m - known_m));
    return estimated_distance_m && unknown_m > known_m ? estimated_distance_m : known_m + bridged_m;
}

/**
 * Returns what a ride costs, in minor units.
 * @param {Trip} trip
 * @param {Command[]} steps all that this phone has pressed for it, with `end` as the last
 * @param {Recorded[]} trail
 */
export function amountDue(trip, steps, trail) {
    const [start, end] = [steps.find((step) => actionOf(step) === 'start'), steps.at(-1)];
    /** @type {{ location?: LatLng, dropoff?: LatLng, meter_minor?: number, extras?: { amount_minor: number }[] }} */
    const { location, dropoff, meter_minor, extras = [] } = Object.assign({}, start?.body, end?.body);
    const added = extras.reduce((sum, { amount_minor }) => sum + amount_minor, trip.tip_minor ?? 0);
    if (meter_minor !== undefined) return meter_minor + added;
    const { rates, fixed_minor, estimated_fare_minor } = trip;
    if (!rates || !start || !end) return estimated_fare_minor * (trip.delivery?.returned ? 2 : 1) + added;
    const waiting = Math.round((rates.waited_ms / 60_000) * rates.per_paused_minute_minor);
    if (typeof fixed_minor === 'number') return fixed_minor + waiting + added;

    const minutesIn = (/** @type {Trip['status']} */ status) =>
        steps.reduce((sum, step, n) => {
            const lasted_ms = (steps[n + 1] ?? step).pressed_ms - step.pressed_ms;
            return STATUS_AFTER[actionOf(step)] === status ? sum + lasted_ms / 60_000 : sum;
        }, 0);
    /** @type {(place: LatLng | undefined, step: Command) => Recorded[]} */
    const at = (place, { pressed_ms }) =>
        place ? [{ ...place, accuracy_m: 0, recorded_at_ms: pressed_ms }] : [];
    const km = distanceM(trip, [...at(location, start), ...trail, ...at(dropoff, end)]) / 1_000;
    const plain =
        rates.base_minor +
        Math.round(km * rates.per_km_minor) +
        Math.round(minutesIn('IN_PROGRESS') * rates.per_minute_minor) +
        Math.round(minutesIn('PAUSED') * rates.per_paused_minute_minor);
    const lines = Math.max(rates.minimum_minor, Math.round((plain * rates.surge_bp) / 10_000)) + waiting;
    return lines + Math.round((lines * rates.added_tax_bp) / 10_000) + added;
}

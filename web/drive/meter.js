// Measures a ride from the trail that this phone has recorded, by the rules of `domain/src/pricing/meter.rs`
// and `measure.rs`. The phone does not know the firm's top speed, and assumes the default. It has no
// roads either, so it bridges gaps by straight lines.

import { GOOD_ACCURACY_M } from '../phone/fix.js';
import { distanceM } from '../route.js';

/** @import { LatLng, Trip } from '../dev/types' */
/** @typedef {LatLng & { accuracy_m: number, recorded_at_ms: number }} Recorded */
/**
 * When and where the driver pressed "start" or "end".
 * @typedef {{ at_ms: number, place?: LatLng | null, broken_off?: boolean }} Press
 */

const STEP_MIN_M = 10;
const PEAK_SPEED_M_PER_MS = 0.07;
const TOP_SPEED_M_PER_MS = 150 / 3_600;
const JUMP_MIN_M = 200;
const STOP_RADIUS_M = 100;
const ARRIVAL_RADIUS_M = 500;
const GAP_MS = 30_000;
const FINAL_STOP_MS = 300_000;
const BLACKOUT_MS = 600_000;

/** @param {Press} press @returns {Recorded[]} */
const fixAt = ({ place, at_ms }) => (place ? [{ ...place, accuracy_m: 0, recorded_at_ms: at_ms }] : []);

/** @param {Recorded} from @param {Recorded} to */
const isTooFar = (from, to) =>
    distanceM(from, to) >
    Math.max(JUMP_MIN_M, (to.recorded_at_ms - from.recorded_at_ms) * TOP_SPEED_M_PER_MS);

/**
 * Drops coarse fixes, and the stretches into which the car has jumped, if it has jumped back.
 * @param {Recorded[]} fixes
 */
function withoutExcursions(fixes) {
    /** @type {Recorded[]} */
    const kept = [];
    /** The last fix before a jump, and that place moved by all jumps since. */
    let [before, shifted] = /** @type {(Recorded | undefined)[]} */ ([]);
    for (const fix of fixes.filter(({ accuracy_m }) => accuracy_m <= GOOD_ACCURACY_M)) {
        const last = kept.at(-1);
        if (before && fix.recorded_at_ms - before.recorded_at_ms > BLACKOUT_MS) before = undefined;
        if (last && isTooFar(last, fix)) {
            const from = before && shifted ? shifted : last;
            shifted = { ...fix, lat: from.lat + fix.lat - last.lat, lng: from.lng + fix.lng - last.lng };
            before ??= last;
            if (3 * distanceM(before, shifted) < 2 * distanceM(last, fix) && !isTooFar(before, fix)) {
                kept.length = kept.indexOf(before) + 1;
                before = undefined;
            }
        }
        kept.push(fix);
    }
    return kept;
}

/**
 * Drops repeats. Of two fixes that no car can connect, it keeps the one nearer to the trail
 * so far.
 * @param {Recorded[]} fixes
 * @param {LatLng} pickup
 */
function usable(fixes, pickup) {
    /** @type {Recorded[]} */
    const kept = [];
    for (const [n, fix] of fixes.entries()) {
        const [previous, pending, settled] = [fixes[n - 1], kept.at(-1), kept.at(-2) ?? pickup];
        if (previous && !distanceM(previous, fix)) continue;
        const reach_m = (fix.recorded_at_ms - (pending?.recorded_at_ms ?? 0)) * PEAK_SPEED_M_PER_MS;
        if (!pending || distanceM(pending, fix) <= reach_m) kept.push(fix);
        else if (distanceM(settled, fix) < distanceM(settled, pending)) kept.splice(-1, 1, fix);
    }
    return kept;
}

/**
 * Joins usable fixes by straight lines, without the drift of a parked car. If the first comes after a gap,
 * the way begins at an exact pickup. Returns its length, its last place, and the fix with which the car last
 * stopped.
 * @param {Recorded[]} fixes
 * @param {Trip['pickup']} pickup
 * @param {number} start_ms
 */
function follow(fixes, pickup, start_ms) {
    let stop = fixes[0];
    let anchor =
        stop && (stop.recorded_at_ms - start_ms <= GAP_MS || pickup.approximate)
            ? stop
            : { ...pickup, accuracy_m: 0 };
    let metres = 0;
    for (const fix of fixes) {
        const step_m = distanceM(anchor, fix);
        if (step_m < Math.max(STEP_MIN_M, anchor.accuracy_m + fix.accuracy_m)) continue;
        [metres, anchor] = [metres + step_m, fix];
        if (stop && distanceM(stop, fix) > STOP_RADIUS_M) stop = fix;
    }
    return { metres, anchor, stop };
}

/**
 * Returns the distance of a ride, and the times until which its pauses and its unpaused time count.
 * @param {Trip} trip
 * @param {[Press, Press]} presses
 * @param {Recorded[]} trail
 * @param {(until_ms: number) => number} pausedMs how long the ride was paused before a time
 */
export function measure(trip, [start, end], trail, pausedMs) {
    const { pickup, destination, estimated_distance_m, estimated_duration_sec } = trip;
    const points = trail.filter(({ recorded_at_ms: ms }) => start.at_ms <= ms && ms <= end.at_ms);
    const fixes = usable(withoutExcursions([...fixAt(start), ...points, ...fixAt(end)]), pickup);
    const wayUntil = (/** @type {number} */ ms) =>
        follow(
            fixes.filter((fix) => fix.recorded_at_ms <= ms),
            pickup,
            start.at_ms,
        );
    const { anchor, stop } = wayUntil(end.at_ms);
    const isNear = distanceM(destination, end.place ?? anchor) <= ARRIVAL_RADIUS_M;
    const hasGoal = !destination.unknown && !end.broken_off;
    const hasArrived = hasGoal && fixes.length > 0 && isNear;

    const silences = [start.at_ms, ...points.map((point) => point.recorded_at_ms)]
        .map((from, n, all) => ({ from, to: all[n + 1] ?? end.at_ms }))
        .filter(({ from, to }) => to - from > GAP_MS);
    const silent_ms = silences.reduce((sum, { from, to }) => sum + to - from, 0);
    const blackout = silences.findLast(({ from, to }) => to - from > BLACKOUT_MS);
    const isFinal = blackout && (stop?.recorded_at_ms ?? 0) - blackout.to <= GAP_MS;
    const isForgotten = isFinal && hasGoal && !hasArrived;
    const heard_ms = isForgotten ? blackout.from : (points.at(-1)?.recorded_at_ms ?? start.at_ms);
    const wasMostlyUnseen = !points.length || !fixes.length || 2 * silent_ms > end.at_ms - start.at_ms;
    const isUnseen = end.at_ms - heard_ms > GAP_MS || (points.at(-1)?.accuracy_m ?? 0) > GOOD_ACCURACY_M;
    const isLost = isForgotten || (hasGoal && !end.place && (isUnseen || wasMostlyUnseen));

    const driven = wayUntil(isForgotten ? heard_ms : end.at_ms);
    let metres = driven.metres + (isLost ? distanceM(driven.anchor, destination) : 0);
    if (wasMostlyUnseen && (hasArrived || isLost)) metres = Math.max(metres, estimated_distance_m);

    const due_ms = Math.max(heard_ms, start.at_ms + estimated_duration_sec * 1_000 + pausedMs(heard_ms));
    const until_ms = end.at_ms - heard_ms > BLACKOUT_MS ? Math.min(due_ms, end.at_ms) : end.at_ms;
    const stopped_ms = stop && metres === driven.metres ? stop.recorded_at_ms : Infinity;
    return { metres, until_ms, moving_until_ms: Math.min(until_ms, stopped_ms + FINAL_STOP_MS) };
}

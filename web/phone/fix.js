// What a fix is good for.

/** @import { Position } from './position.js' */

/** A fix with a larger radius is coarse, in metres. */
export const GOOD_ACCURACY_M = 100;
/** A fix from so long before the browser began to watch comes from its cache, in milliseconds. */
const CACHED_MS = 10_000;

/**
 * Returns true if a fix is good, and nothing shows that the phone has left its place. Age alone does not show
 * that, because a parked car gets no new fix. But a car that drove into a tunnel at 50 km/h is elsewhere
 * after eight seconds.
 * @param {Position} fix
 * @param {number} watched_since_ms
 * @param {number} now_ms
 */
export function isCurrent({ accuracy_m, measured_ms, speed_kmh = 0 }, watched_since_ms, now_ms) {
    const moved_m = (speed_kmh * (now_ms - measured_ms)) / 3_600;
    return Math.max(accuracy_m, moved_m) <= GOOD_ACCURACY_M && watched_since_ms - measured_ms <= CACHED_MS;
}

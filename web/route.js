// The way that a car still has to go. A page reads it once for each leg, and shortens it as the car moves.

import { metresAt, pointOf, yOf } from './geo.js';

/** @import { LatLng } from './dev/types' */
/**
 * `leg` names the places that the line leads through, and `read_at_ms` is when it was read.
 * @typedef {{ line: LatLng[], on_roads?: boolean, leg?: string, read_at_ms: number }} Route
 */

/** A car so far from its line has left it, in metres: on roads, and beside a straight line. */
const OFF_ROAD_M = 60;
const OFF_STRAIGHT_M = 500;
/** How much of the line is searched for the car, in metres. A later leg may cross the current one. */
const LOOK_AHEAD_M = 500;
/** The least time between two reads of one leg, in milliseconds. */
const READ_AGAIN_MS = 15_000;

/** Returns the metres east and south from one place to another. @param {LatLng} from @param {LatLng} to */
function offset(from, to) {
    const [a, b, scale] = [pointOf(from), pointOf(to), metresAt(yOf(from.lat))];
    return { x: (b.x - a.x) * scale, y: (b.y - a.y) * scale };
}

/** @param {LatLng} from @param {LatLng} to */
export function distanceM(from, to) {
    const { x, y } = offset(from, to);
    return Math.hypot(x, y);
}

/** @param {LatLng[]} line */
export const lengthM = (line) => line.reduce((sum, to, n) => sum + distanceM(line[n - 1] ?? to, to), 0);

/**
 * Returns the point of a segment that is nearest to the car.
 * @param {LatLng} from
 * @param {LatLng} to
 * @param {LatLng} car
 */
function project(from, to, car) {
    const [way, at] = [offset(from, to), offset(from, car)];
    const part = Math.min(1, Math.max(0, (way.x * at.x + way.y * at.y) / (way.x ** 2 + way.y ** 2) || 0));
    return { lat: from.lat + part * (to.lat - from.lat), lng: from.lng + part * (to.lng - from.lng) };
}

/**
 * Removes the part of the line that the car has passed. Returns true if the route must be read again.
 * @param {Route} route
 * @param {LatLng} car
 */
export function advance(route, car) {
    const { line } = route;
    if (!line.length) return false; // The ride has no destination.
    let least_m = route.on_roads === false ? OFF_STRAIGHT_M : OFF_ROAD_M;
    let searched_m = 0;
    let nearest = null;
    for (const [n, from] of line.entries()) {
        const to = line[n + 1] ?? from;
        const point = project(from, to, car);
        const apart_m = distanceM(point, car);
        // The first pass counts, because the way back from a stop may use the same street.
        if (apart_m < least_m - 0.01) [least_m, nearest] = [apart_m, { n, point }];
        else if (nearest) break;
        if ((searched_m += distanceM(from, to)) > LOOK_AHEAD_M) break;
    }
    if (nearest) route.line = [nearest.point, ...line.slice(nearest.n + 1)];
    return !nearest && Math.abs(Date.now() - route.read_at_ms) >= READ_AGAIN_MS;
}

/**
 * Returns a text that changes with the remaining places of a trip.
 * @param {import('./dev/types').Trip} trip
 */
export const legOf = ({ trip_id, status, stops_version, delivery }) =>
    [trip_id, status === 'IN_PROGRESS' || status === 'PAUSED', stops_version, delivery?.returned].join();

// The geometry of a border that is being drawn: its area, its sides, and what lies inside.

import { METRES_PER_DEGREE } from '../geo.js';

/** @import { LatLng } from '../street-map.js' */

/** The corners of a polygon in their order. The first one is not repeated. @typedef {LatLng[]} Ring */
/** A place in metres east and north of some origin. @typedef {[number, number]} Flat */

/**
 * Returns the function that flattens the globe around a place (the equirectangular projection). It is exact
 * enough for a city, also for one on the 180th meridian.
 * @param {LatLng} origin
 * @returns {(place: LatLng) => Flat}
 */
function planeAt(origin) {
    const east_m = METRES_PER_DEGREE * Math.cos((origin.lat * Math.PI) / 180);
    return ({ lat, lng }) => [
        (((lng - origin.lng + 540) % 360) - 180) * east_m,
        (lat - origin.lat) * METRES_PER_DEGREE,
    ];
}

/**
 * Returns the element at an index that may have gone once around.
 * @template T
 * @param {T[]} ring
 * @param {number} n
 */
const at = (ring, n) => /** @type {T} */ (ring[n % ring.length]);

/** @param {Ring} ring */
const flattened = (ring) => ring.map(planeAt(at(ring, 0)));

/** Returns the distance of a point from a side. @param {Flat} point @param {Flat} from @param {Flat} to */
function offSide([x, y], [ax, ay], [bx, by]) {
    const [dx, dy] = [bx - ax, by - ay];
    const share = Math.max(0, Math.min(1, ((x - ax) * dx + (y - ay) * dy) / (dx * dx + dy * dy || 1)));
    return Math.hypot(x - ax - share * dx, y - ay - share * dy);
}

/** Returns the area of a ring in square metres, by the shoelace formula. @param {Ring} ring */
export function areaOf(ring) {
    const flat = flattened(ring);
    return (
        Math.abs(flat.reduce((sum, [x, y], n) => sum + x * at(flat, n + 1)[1] - y * at(flat, n + 1)[0], 0)) /
        2
    );
}

/**
 * Returns true if a ring surrounds a place, by the even-odd rule.
 * @param {Ring} ring
 * @param {LatLng} place
 */
export function surrounds(ring, { lat, lng }) {
    const crosses = (/** @type {LatLng} */ a, /** @type {number} */ n) => {
        const b = at(ring, n + 1);
        return (
            a.lat > lat !== b.lat > lat && lng < a.lng + ((lat - a.lat) * (b.lng - a.lng)) / (b.lat - a.lat)
        );
    };
    return ring.filter(crosses).length % 2 === 1;
}

/**
 * Returns the rings with a new corner in the side that is nearest to it.
 * @param {Ring[]} rings
 * @param {LatLng} place
 */
export function withCorner(rings, place) {
    const flat = planeAt(place);
    const sides = rings.flatMap((ring) =>
        ring.map((from, n) => ({ ring, n, off: offSide([0, 0], flat(from), flat(at(ring, n + 1))) })),
    );
    const nearest = sides.reduce((best, side) => (side.off < best.off ? side : best));
    return rings.map((ring) => (ring === nearest.ring ? ring.toSpliced(nearest.n + 1, 0, place) : ring));
}

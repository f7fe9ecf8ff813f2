// The geometry of borders: reading GeoJSON (RFC 7946), simplifying it, and what lies inside.

import { METRES_PER_DEGREE } from '../geo.js';

/** @import { LatLng } from '../street-map.js' */

/** The corners of a polygon in their order. The first one is not repeated. @typedef {LatLng[]} Ring */
/**
 * The most rings of a border, and the most corners of all together.
 * @typedef {{ rings: number, corners: number }} Limits
 */
/** A place in metres east and north of some origin. @typedef {[number, number]} Flat */

/** A corner that is nearer than this to the side between its neighbours adds nothing, in metres. */
const EXACT_M = 0.5;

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

/**
 * Returns all rings in any object of GeoJSON, as lists of `[lng, lat]`.
 * @param {any} json
 * @returns {any[]}
 */
function ringsIn(json) {
    if (json?.type === 'Polygon') return json.coordinates;
    if (json?.type === 'MultiPolygon') return json.coordinates.flat();
    const parts = json?.features ?? json?.geometries ?? (json?.geometry ? [json.geometry] : []);
    return parts.flatMap(ringsIn);
}

/**
 * Reads the polygons of a GeoJSON file. Throws an error whose message is for the user.
 * @param {string} text
 * @returns {Ring[]}
 */
export function readGeoJson(text) {
    /** @type {Ring[]} */
    let rings;
    try {
        rings = ringsIn(JSON.parse(text)).map((ring) =>
            ring.map((/** @type {number[]} */ [lng, lat]) => ({ lat, lng })),
        );
    } catch {
        throw new Error('The file is not GeoJSON.');
    }
    const within = (/** @type {unknown} */ degrees) =>
        typeof degrees === 'number' && Math.abs(degrees) <= 180;
    if (!rings.flat().every(({ lat, lng }) => within(lat) && within(lng)))
        throw new Error('The coordinates are not degrees. Export the file again as WGS 84 (EPSG:4326).');
    if (rings.flat().some(({ lat }) => Math.abs(lat) > 90))
        throw new Error('The coordinates seem to be swapped. In GeoJSON, the longitude comes first.');
    const isClosed = (/** @type {Ring} */ ring) => JSON.stringify(ring[0]) === JSON.stringify(ring.at(-1));
    rings = rings.map((ring) => (isClosed(ring) ? ring.slice(0, -1) : ring));
    rings = rings.filter((ring) => ring.length >= 3 && areaOf(ring) > 0);
    if (!rings.length) throw new Error('The file has no Polygon or MultiPolygon.');
    return rings;
}

/**
 * Fits a border into limits. It keeps the largest rings, and simplifies them together by the method of
 * Douglas and Peucker: it splits the side with the farthest corner until no corner is left to spend. No
 * corner of these rings lies farther than `moved_m` from the result.
 * @param {Ring[]} all
 * @param {Limits} limits
 * @returns {{ rings: Ring[], moved_m: number }}
 */
export function simplified(all, limits) {
    const bySize = all.map((ring) => ({ ring, area: areaOf(ring) })).sort((a, b) => b.area - a.area);
    const outlines = bySize
        .slice(0, limits.rings)
        .map(({ ring }) => ({ ring, flat: flattened(ring), kept: [0] }));
    const side = (
        /** @type {typeof outlines[0]} */ outline,
        /** @type {number} */ from,
        to = outline.ring.length,
    ) => {
        const { flat } = outline;
        let [farthest, off_m] = [from, -1];
        for (let n = from + 1; n < to; n += 1) {
            const off = offSide(at(flat, n), at(flat, from), at(flat, to));
            if (off > off_m) [farthest, off_m] = [n, off];
        }
        return { outline, from, to, farthest, off_m };
    };
    const sides = outlines.map((outline) => side(outline, 0));
    // Each ring gets its three corners before any gets a fourth.
    const need = (/** @type {typeof sides[0]} */ { outline, off_m }) =>
        off_m > 0 && outline.kept.length < 3 ? off_m + 360 * METRES_PER_DEGREE : off_m;
    const worst = () => sides.reduce((best, it) => (need(it) > need(best) ? it : best));
    // A ring has as many sides as corners.
    for (let it = worst(); sides.length < limits.corners && need(it) > EXACT_M; it = worst()) {
        const { outline, from, farthest, to } = it;
        outline.kept.push(farthest);
        sides.splice(sides.indexOf(it), 1, side(outline, from, farthest), side(outline, farthest, to));
    }
    // Six decimals are 11 cm.
    const rounded = (/** @type {LatLng} */ { lat, lng }) => ({ lat: +lat.toFixed(6), lng: +lng.toFixed(6) });
    const rings = outlines.map(({ ring, kept }) =>
        kept.sort((a, b) => a - b).map((n) => rounded(at(ring, n))),
    );
    return { rings, moved_m: Math.max(0, worst().off_m) };
}

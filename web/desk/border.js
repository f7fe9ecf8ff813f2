// The search for places needs a position in the city, but the desk's map follows rides beyond the border.

/** @typedef {[lat: number, lng: number][]} Ring */

/** @param {number} degrees */
const wrapped = (degrees) => ((degrees + 540) % 360) - 180;

/**
 * Returns a position if it is inside a border, and otherwise one near the middle of the first ring.
 * @param {{ lat: number, lng: number }} at
 * @param {Ring[]} rings
 */
export function keptInside(at, rings) {
    const [first = []] = rings;
    // Longitudes count from a corner, because a city may cross the antimeridian.
    const origin = first[0]?.[1];
    if (origin === undefined) return at;
    const east = (/** @type {number} */ lng) => wrapped(lng - origin);
    const crossings = (/** @type {Ring} */ ring, /** @type {number} */ lat) =>
        ring.flatMap(([lat1, lng1], n) => {
            const [lat2, lng2] = ring.at(n - 1) ?? [lat1, lng1];
            const part = (lat - lat1) / (lat2 - lat1);
            return lat1 > lat === lat2 > lat ? [] : [east(lng1) + part * wrapped(lng2 - lng1)];
        });
    if (rings.flatMap((ring) => crossings(ring, at.lat)).filter((x) => x > east(at.lng)).length % 2)
        return at;
    const lat = first.reduce((sum, corner) => sum + corner[0], 0) / first.length;
    const [from = 0, to = 0] = crossings(first, lat).sort((a, b) => a - b);
    return { lat, lng: wrapped(origin + (from + to) / 2) };
}

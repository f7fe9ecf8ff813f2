// Places on the map. The map uses Web Mercator, in which the world is a square with sides of 1.

const RADIANS = Math.PI / 180;
/** The equator, in metres. */
const EQUATOR_M = 40_075_017;
/** The length of a degree of latitude, in metres, by the mean radius of the earth that the nodes use. */
export const METRES_PER_DEGREE = 111_195;
/** The highest number of a position in a box. */
const LAST = 9_999;

/** @param {number} lng */
export const xOf = (lng) => (lng + 180) / 360;

/** @param {number} lat */
export function yOf(lat) {
    const sine = Math.sin(Math.min(85, Math.max(-85, lat)) * RADIANS);
    return 0.5 - Math.log((1 + sine) / (1 - sine)) / (4 * Math.PI);
}

/** @param {number} x */
export const lngOf = (x) => x * 360 - 180;

/** @param {number} y */
export const latOf = (y) => Math.atan(Math.sinh(Math.PI * (1 - 2 * y))) / RADIANS;

/** Returns the metres that a side of the map has at a latitude. @param {number} y */
export const metresAt = (y) => EQUATOR_M * Math.cos(latOf(y) * RADIANS);

/** A rectangle in degrees. Positions of the live stream are inside of one. */
export class Box {
    /** @param {number} south @param {number} west @param {number} north @param {number} east */
    constructor(south, west, north, east) {
        this.south = south;
        this.west = west;
        this.north = north;
        this.east = east;
    }

    /**
     * Returns the box of a part of the map, `by` times as wide and high.
     * @param {Bounds} bounds
     * @param {number} by
     */
    static of({ left, top, right, bottom }, by = 1) {
        const x = ((right - left) * (by - 1)) / 2;
        const y = ((bottom - top) * (by - 1)) / 2;
        return new Box(
            Math.max(-85, latOf(bottom + y)),
            Math.max(-180, lngOf(left - x)),
            Math.min(85, latOf(top - y)),
            Math.min(180, lngOf(right + x)),
        );
    }

    /** Returns the parameter `box` of a request. */
    text() {
        return [this.south, this.west, this.north, this.east].map((side) => side.toFixed(5)).join(',');
    }

    /** @returns {Bounds} */
    bounds() {
        // A box over 180 degrees ends beyond the right side of the map.
        const right = xOf(this.east) + (this.east < this.west ? 1 : 0);
        return { left: xOf(this.west), top: yOf(this.north), right, bottom: yOf(this.south) };
    }

    /**
     * Returns the place on the map of a position in the box.
     * @param {number} x
     * @param {number} y
     * @returns {Point}
     */
    place(x, y) {
        return {
            x: xOf(this.west + ((this.east - this.west) * x) / LAST),
            y: yOf(this.south + ((this.north - this.south) * y) / LAST),
        };
    }
}

/**
 * A part of the map.
 * @typedef {{ left: number, top: number, right: number, bottom: number }} Bounds
 */
/** A place on the map. @typedef {{ x: number, y: number }} Point */

/** @param {{ lat: number, lng: number }} place @returns {Point} */
export const pointOf = ({ lat, lng }) => ({ x: xOf(lng), y: yOf(lat) });

/**
 * Returns the smallest part of the map with all points.
 * @param {Point[]} points
 * @returns {Bounds}
 */
export function around(points) {
    const bounds = { left: 1, top: 1, right: 0, bottom: 0 };
    for (const { x, y } of points) {
        bounds.left = Math.min(bounds.left, x);
        bounds.right = Math.max(bounds.right, x);
        bounds.top = Math.min(bounds.top, y);
        bounds.bottom = Math.max(bounds.bottom, y);
    }
    return bounds;
}

/**
 * Returns a place with only the fields that a request takes.
 * @param {{ lat: number, lng: number, address: string, approximate?: boolean }} place
 */
export const newPlace = ({ lat, lng, address, approximate }) => ({
    lat,
    lng,
    address,
    ...(approximate && { approximate }),
});

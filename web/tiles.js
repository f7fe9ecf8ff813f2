// Loads and keeps the tiles of a map. A tile of zoom `z` is a square of the world with sides of 2^-z.

/** @import { MapView } from './view.js' */

/** Tiles that are kept. A wall screen shows about 60. */
const KEPT_MAX = 300;
/** Requests at a time. Browsers open six connections, and the page needs some for its own requests. */
const AT_ONCE = 3;
/** The pause before a tile is requested again, in milliseconds. */
const RETRY_MS = 3_000;

/** @typedef {{ z: number, x: number, y: number }} Square */
/**
 * A square of the screen, and the tile that fills it. While its own tile loads, that is one of a lower zoom.
 * @template T
 * @typedef {{ tile: T, left: number, top: number, side: number, clip: [number, number, number, number] }}
 *     Placed
 */

/** @param {Square} square */
const keyOf = ({ z, x, y }) => `${z}/${x}/${y}`;

/** @template T */
export class Tiles {
    /** The loaded tiles. The one that was used last comes last. @type {Map<string, T>} */
    #kept = new Map();
    /** The tiles that load, or wait for a retry. @type {Set<string>} */
    #pending = new Set();
    /** The tiles that are in sight and missing. @type {Square[]} */
    #wanted = [];
    #source;

    /**
     * @param {object} source
     * @param {number} source.pixels the side at which a tile looks best
     * @param {number} source.zoomMax
     * @param {(square: Square) => Promise<T>} source.load
     * @param {() => void} source.loaded
     * @param {AbortSignal} source.signal
     */
    constructor(source) {
        this.#source = source;
    }

    /**
     * Returns the tiles that cover a view, and loads those that are missing.
     * @param {MapView} view
     * @returns {Placed<T>[]}
     */
    cover(view) {
        const { pixels, zoomMax } = this.#source;
        const z = Math.max(0, Math.min(zoomMax, Math.round(Math.log2(view.scale / pixels))));
        const count = 2 ** z;
        const { left, top, right, bottom } = view.bounds();
        const number = (/** @type {number} */ at) => Math.max(0, Math.min(count - 1, Math.floor(at * count)));
        const placed = [];
        this.#wanted = [];
        for (let y = number(top); y <= number(bottom); y += 1) {
            for (let x = number(left); x <= number(right); x += 1) {
                if (!this.#kept.has(keyOf({ z, x, y }))) this.#wanted.push({ z, x, y });
                placed.push(...this.#place(view, { z, x, y }));
            }
        }
        const apart = (/** @type {Square} */ { x, y }) =>
            Math.hypot(x + 0.5 - view.x * count, y + 0.5 - view.y * count);
        this.#wanted.sort((a, b) => apart(a) - apart(b));
        this.#request();
        return placed;
    }

    /** @param {MapView} view @param {Square} square @returns {Placed<T>[]} */
    #place(view, { z, x, y }) {
        // Whole pixels leave no seam between two tiles.
        const left = (/** @type {number} */ n) => Math.round(view.left(n / 2 ** z));
        const top = (/** @type {number} */ n) => Math.round(view.top(n / 2 ** z));
        for (let up = 0; up <= z; up += 1) {
            const key = keyOf({ z: z - up, x: x >> up, y: y >> up });
            const tile = this.#kept.get(key);
            if (tile === undefined) continue;
            this.#kept.delete(key);
            this.#kept.set(key, tile);
            const side = 2 ** (up - z);
            return [
                {
                    tile,
                    left: view.left((x >> up) * side),
                    top: view.top((y >> up) * side),
                    side: side * view.scale,
                    clip: [left(x), top(y), left(x + 1) - left(x), top(y + 1) - top(y)],
                },
            ];
        }
        return [];
    }

    #request() {
        while (this.#pending.size < AT_ONCE && !this.#source.signal.aborted) {
            const square = this.#wanted.shift();
            if (!square) return;
            if (!this.#pending.has(keyOf(square))) void this.#load(square);
        }
    }

    /** @param {Square} square */
    async #load(square) {
        const key = keyOf(square);
        this.#pending.add(key);
        try {
            this.#kept.set(key, await this.#source.load(square));
            const [oldest] = this.#kept.keys();
            if (oldest && this.#kept.size > KEPT_MAX) this.#kept.delete(oldest);
        } catch {
            // The map works without the tile, and the next picture asks for it again.
            await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        }
        this.#pending.delete(key);
        if (this.#source.signal.aborted) return;
        this.#request();
        this.#source.loaded();
    }
}

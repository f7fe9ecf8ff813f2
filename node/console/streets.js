// The streets of the part of the map that is in sight.

/** @import { MapView } from './view.js' */

import { get } from './api.js';
import { drawGrid, Ground } from './draw.js';
import { Box } from './geo.js';

/** How much larger than the map the loaded part is. */
const AROUND = 1.6;
/**
 * The part is loaded again after the map was zoomed in this much, since smaller streets are then in
 * it.
 */
const NEARER = 2;

export class StreetMap {
    /** @type {Ground | null} */
    #ground = null;
    /** @type {Box | null} */
    #box = null;
    /** True if the last part had fewer streets than there are. */
    #partial = false;
    #loading = false;
    /** True if the node has no streets. */
    #none = false;
    #signal;

    /** @param {AbortSignal} signal */
    constructor(signal) {
        this.#signal = signal;
    }

    /** Loads streets if the map shows others than those that are loaded. @param {MapView} view */
    async look(view) {
        if (this.#loading || this.#none || !view.width) return;
        const sight = view.bounds();
        const held = this.#box?.bounds();
        const inside =
            held &&
            sight.left >= held.left &&
            sight.right <= held.right &&
            sight.top >= held.top &&
            sight.bottom <= held.bottom;
        const near = held && held.right - held.left < (sight.right - sight.left) * AROUND * NEARER;
        if (inside && (near || !this.#partial)) return;
        this.#loading = true;
        const box = Box.of(sight, AROUND);
        try {
            const streets = await get(`/v1/streets?box=${box.text()}`, { signal: this.#signal });
            this.#none = !this.#ground && streets.streets.length === 0;
            if (!this.#none) this.#ground = new Ground(streets, box);
            this.#partial = streets.partial;
            this.#box = box;
            view.redraw();
        } catch {
            // The map works without streets, and the next move retries.
        } finally {
            this.#loading = false;
        }
    }

    /** @param {CanvasRenderingContext2D} context @param {MapView} view */
    draw(context, view) {
        if (this.#ground) this.#ground.draw(context, view);
        else if (this.#none) drawGrid(context, view);
    }
}

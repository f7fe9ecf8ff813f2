// A map on two canvases: the ground with streets and cells, and the things that move. It pans and
// zooms by mouse, touch and keyboard. Others draw the contents.

/** @import { Bounds, Point } from './geo.js' */

import { h } from './dom.js';
import { around, metresAt } from './geo.js';

/** Pixels for a side of the world: from a continent to a few metres. */
const SCALE_MIN = 2_000;
const SCALE_MAX = 2 ** 29;
/** Free space around what is fitted into the map, in pixels. */
const MARGIN = 48;
const FLIGHT_MS = 350;
/** While the map moves, the ground may take this share of the time. */
const GROUND_SHARE = 0.4;
/** The cars may take this share of the time. */
const CARS_SHARE = 0.5;
const DOTS_MAX = 2;

/**
 * Draws a canvas. Returns true if the next picture differs by itself.
 * @typedef {(context: CanvasRenderingContext2D, view: MapView, now: number) => boolean | void} Painter
 */
/**
 * @typedef {{ label: string, ground: Painter, cars: Painter, moved?: () => void, resized?: () => void,
 *     picked?: (at: { x: number, y: number, reach: number }) => void }} MapParts
 */

export class MapView {
    x = 0.5;
    y = 0.5;
    scale = SCALE_MIN;
    width = 0;
    height = 0;
    /** Pixels that panels cover, on each side. */
    inset = { left: 0, top: 0, right: 0, bottom: 0 };
    /** Becomes true when the user pans or zooms. */
    wasMoved = false;
    /** @type {MapParts} */
    #parts;
    #ground;
    #cars;
    #host;
    #frame = 0;
    #timer = 0;
    #groundOld = true;
    #groundGrew = false;
    /** Where the ground was drawn last, and how long it took. */
    #drawn = { x: 0, y: 0, scale: 1, at: 0, took: 0 };
    /** @type {{ from: number[], to: number[], began: number } | null} */
    #flight = null;

    /** @param {HTMLElement} host @param {MapParts} parts @param {AbortSignal} signal */
    constructor(host, parts, signal) {
        this.#host = host;
        this.#parts = parts;
        const canvas = () => h('canvas', { class: 'layer', 'aria-hidden': true });
        this.#ground = canvas();
        this.#cars = canvas();
        const surface = h(
            'div',
            { class: 'surface', tabindex: 0, role: 'application', 'aria-label': parts.label },
            this.#ground,
            this.#cars,
        );
        this.surface = surface;
        host.prepend(surface);
        listen(this, surface, (at) => parts.picked?.(at));
        const resized = new ResizeObserver(() => {
            this.#measure();
            parts.resized?.();
            parts.moved?.();
        });
        resized.observe(host);
        const themes = matchMedia('(prefers-color-scheme: dark)');
        themes.addEventListener('change', () => this.redraw(), { signal });
        signal.addEventListener('abort', () => {
            resized.disconnect();
            cancelAnimationFrame(this.#frame);
            clearTimeout(this.#timer);
        });
        this.#measure();
    }

    #measure() {
        this.width = this.#host.clientWidth;
        this.height = this.#host.clientHeight;
        const dots = Math.min(devicePixelRatio, DOTS_MAX);
        for (const canvas of [this.#ground, this.#cars]) {
            canvas.width = Math.round(this.width * dots);
            canvas.height = Math.round(this.height * dots);
        }
        this.redraw();
    }

    /** Draws everything again. */
    redraw() {
        this.#groundOld = true;
        this.animate();
    }

    /** Draws the ground again when there is time for it. Tiles arrive faster than it can be drawn. */
    refresh() {
        this.#groundGrew = true;
        this.animate();
    }

    /** Draws the moving things again. */
    animate() {
        if (this.#frame === 0) this.#frame = requestAnimationFrame((now) => this.#draw(now));
    }

    /** @param {number} now */
    #draw(now) {
        this.#frame = 0;
        this.#fly(now);
        const began = performance.now();
        const last = this.#drawn;
        const moving = last.x !== this.x || last.y !== this.y || last.scale !== this.scale;
        if (this.#groundOld || this.#groundGrew || moving) {
            const due = last.at + last.took / GROUND_SHARE;
            if (began >= due || this.#groundOld) {
                this.#paint(this.#ground, this.#parts.ground, now);
                this.#ground.style.transform = '';
                const took = performance.now() - began;
                this.#drawn = { x: this.x, y: this.y, scale: this.scale, at: began, took };
                this.#groundOld = false;
                this.#groundGrew = false;
            } else {
                // A moved picture of the ground is enough until there is time for a new one.
                const by = this.scale / last.scale;
                const left = (last.x - this.x) * this.scale + (this.width / 2) * (1 - by);
                const top = (last.y - this.y) * this.scale + (this.height / 2) * (1 - by);
                this.#ground.style.transform = `translate(${left}px, ${top}px) scale(${by})`;
                this.animate();
            }
        }
        const start = performance.now();
        const goesOn = this.#paint(this.#cars, this.#parts.cars, now);
        const took = performance.now() - start;
        if (this.#flight) this.animate();
        else if (goesOn && this.#frame === 0) {
            clearTimeout(this.#timer);
            this.#timer = window.setTimeout(() => this.animate(), took * (1 / CARS_SHARE - 1));
        }
    }

    /** @param {HTMLCanvasElement} canvas @param {Painter} painter @param {number} now */
    #paint(canvas, painter, now) {
        const context = canvas.getContext('2d');
        if (!context || !this.width) return false;
        const dots = canvas.width / this.width;
        context.setTransform(dots, 0, 0, dots, 0, 0);
        context.clearRect(0, 0, this.width, this.height);
        return painter(context, this, now) === true;
    }

    /** @param {number} x */
    left(x) {
        return (x - this.x) * this.scale + this.width / 2;
    }
    /** @param {number} y */
    top(y) {
        return (y - this.y) * this.scale + this.height / 2;
    }
    /** Returns the place at a pixel. @param {number} left @param {number} top @returns {Point} */
    place(left, top) {
        return {
            x: (left - this.width / 2) / this.scale + this.x,
            y: (top - this.height / 2) / this.scale + this.y,
        };
    }
    /** @returns {Bounds} */
    bounds() {
        const { x: left, y: top } = this.place(0, 0);
        const { x: right, y: bottom } = this.place(this.width, this.height);
        return { left, top, right, bottom };
    }
    /** Returns the metres of a pixel. */
    metres() {
        return metresAt(this.y) / this.scale;
    }

    /** @param {number} right @param {number} down in pixels */
    pan(right, down) {
        this.#go(this.x + right / this.scale, this.y + down / this.scale, this.scale);
    }

    /**
     * Zooms around a pixel, by default the centre.
     * @param {number} by
     * @param {number} [left]
     * @param {number} [top]
     */
    zoom(by, left = this.width / 2, top = this.height / 2) {
        const { x, y } = this.place(left, top);
        const scale = Math.min(SCALE_MAX, Math.max(SCALE_MIN, this.scale * by));
        this.#go(x - (left - this.width / 2) / scale, y - (top - this.height / 2) / scale, scale);
    }

    /** @param {number} x @param {number} y @param {number} scale */
    #go(x, y, scale) {
        this.#flight = null;
        this.x = Math.min(1, Math.max(0, x));
        this.y = Math.min(1, Math.max(0, y));
        this.scale = scale;
        this.animate();
        this.#parts.moved?.();
    }

    /**
     * Shows a part of the map, at most so near that a pixel has `metres`.
     * @param {Bounds} bounds @param {{ metres?: number, fly?: boolean }} [options]
     */
    fit(bounds, { metres = 1, fly = false } = {}) {
        const { left, top, right, bottom } = this.inset;
        const margin = Math.min(MARGIN, this.width / 10);
        const width = Math.max(80, this.width - left - right - 2 * margin);
        const height = Math.max(80, this.height - top - bottom - 2 * margin);
        const y = (bounds.top + bounds.bottom) / 2;
        const nearest = metresAt(y) / metres;
        const scale = Math.max(
            SCALE_MIN,
            Math.min(nearest, width / (bounds.right - bounds.left), height / (bounds.bottom - bounds.top)),
        );
        const x = (bounds.left + bounds.right) / 2;
        this.fly(x - (left - right) / 2 / scale, y - (top - bottom) / 2 / scale, scale, fly);
    }

    /** @param {Point[]} points @param {{ metres?: number, fly?: boolean }} [options] */
    fitPoints(points, options) {
        if (points.length) this.fit(around(points), options);
    }

    /** @param {number} x @param {number} y @param {number} scale @param {boolean} [slowly] */
    fly(x, y, scale, slowly = true) {
        if (!slowly || still() || !this.width) {
            this.#go(x, y, scale);
            return;
        }
        this.#flight = { from: [this.x, this.y, this.scale], to: [x, y, scale], began: performance.now() };
        this.animate();
    }

    /** @param {number} now */
    #fly(now) {
        if (!this.#flight) return;
        const { from, to, began } = this.#flight;
        const t = Math.min(1, Math.max(0, (now - began) / FLIGHT_MS));
        const eased = 1 - (1 - t) ** 3;
        const [x0 = 0, y0 = 0, scale0 = 1] = from;
        const [x1 = 0, y1 = 0, scale1 = 1] = to;
        this.scale = scale0 * (scale1 / scale0) ** eased;
        // The place that is the centre at the end moves in a straight line on the screen.
        const rest = ((1 - eased) * scale0) / this.scale;
        this.x = x1 + (x0 - x1) * rest;
        this.y = y1 + (y0 - y1) * rest;
        if (t === 1) {
            this.#flight = null;
            this.#parts.moved?.();
        }
    }
}

/** Returns true if the user wants no movement. */
export const still = () => matchMedia('(prefers-reduced-motion: reduce)').matches;

/** A press that moves less than this is a click, in pixels. */
const CLICK = 6;
const STEP = 90;
/** How near to a thing a click must be, in pixels. */
const REACH = { mouse: 14, touch: 26 };

/**
 * @param {MapView} view
 * @param {HTMLElement} surface
 * @param {(at: { x: number, y: number, reach: number }) => void} picked
 */
function listen(view, surface, picked) {
    /** The fingers on the map. @type {Map<number, { x: number, y: number }>} */
    const fingers = new Map();
    let travelled = 0;
    const at = (/** @type {PointerEvent | WheelEvent | MouseEvent} */ event) => {
        const { left, top } = surface.getBoundingClientRect();
        return { x: event.clientX - left, y: event.clientY - top };
    };
    surface.addEventListener('pointerdown', (event) => {
        if (event.button !== 0) return;
        if (fingers.size === 0) travelled = 0;
        surface.setPointerCapture(event.pointerId);
        fingers.set(event.pointerId, at(event));
    });
    surface.addEventListener('pointermove', (event) => {
        const before = fingers.get(event.pointerId);
        if (!before) return;
        const now = at(event);
        travelled += Math.hypot(now.x - before.x, now.y - before.y);
        const other = [...fingers].find(([id]) => id !== event.pointerId)?.[1];
        fingers.set(event.pointerId, now);
        if (travelled < CLICK) return;
        view.wasMoved = true;
        if (other) {
            const apart = (/** @type {{ x: number, y: number }} */ a) =>
                Math.hypot(a.x - other.x, a.y - other.y);
            view.pan((before.x - now.x) / 2, (before.y - now.y) / 2);
            const by = apart(now) / Math.max(1, apart(before));
            view.zoom(by, (now.x + other.x) / 2, (now.y + other.y) / 2);
        } else {
            view.pan(before.x - now.x, before.y - now.y);
        }
    });
    const lifted = (/** @type {PointerEvent} */ event) => {
        if (!fingers.delete(event.pointerId) || fingers.size || travelled >= CLICK) return;
        if (event.type === 'pointerup') {
            const reach = event.pointerType === 'touch' ? REACH.touch : REACH.mouse;
            picked({ ...at(event), reach });
        }
    };
    surface.addEventListener('pointerup', lifted);
    surface.addEventListener('pointercancel', lifted);
    surface.addEventListener(
        'wheel',
        (event) => {
            event.preventDefault();
            view.wasMoved = true;
            const lines = event.deltaMode === WheelEvent.DOM_DELTA_LINE ? 16 : 1;
            const { x, y } = at(event);
            // A touchpad sends a pinch as small steps with Ctrl.
            view.zoom(Math.exp(-event.deltaY * lines * (event.ctrlKey ? 0.01 : 0.0016)), x, y);
        },
        { passive: false },
    );
    surface.addEventListener('dblclick', (event) => {
        const { x, y } = at(event);
        view.wasMoved = true;
        view.zoom(event.shiftKey ? 0.5 : 2, x, y);
    });
    surface.addEventListener('keydown', (event) => {
        if (event.ctrlKey || event.metaKey || event.altKey) return;
        /** @type {Record<string, () => void>} */
        const keys = {
            ArrowLeft: () => view.pan(-STEP, 0),
            ArrowRight: () => view.pan(STEP, 0),
            ArrowUp: () => view.pan(0, -STEP),
            ArrowDown: () => view.pan(0, STEP),
            '+': () => view.zoom(1.5),
            '=': () => view.zoom(1.5),
            '-': () => view.zoom(1 / 1.5),
            Enter: () => picked({ x: view.width / 2, y: view.height / 2, reach: Infinity }),
        };
        const action = keys[event.key];
        if (!action) return;
        event.preventDefault();
        view.wasMoved ||= event.key !== 'Enter';
        action();
    });
}

// A map for any page: pins, cars, a route and areas on the streets of the city. It needs `style.css` and
// `street-map.css`, and no token.

/** @import { Point } from './geo.js' */

import { BaseMap } from './base-map.js';
import { h, outlineIcon } from './dom.js';
import { latOf, lngOf, pointOf } from './geo.js';
import { outlined, palette, roundedBox, sign, size } from './palette.js';
import { t } from './texts.js';
import { MapView, still } from './view.js';

/** @typedef {{ lat: number, lng: number }} LatLng */
/**
 * @typedef {LatLng & { id?: string, label?: string | null,
 *     kind: 'pickup' | 'destination' | 'stop' | 'me' | 'alert' | 'corner' }} Pin
 */
/**
 * A car. Without a heading, it points in the direction of its last move. Colours are names of `style.css`.
 * @typedef {LatLng & { id: string, heading_deg?: number | null, label?: string | null, colour?: string }} Car
 */
/**
 * A polygon or a circle. An `open` polygon is still being drawn, and lacks its last side.
 * @typedef {{ corners?: LatLng[], open?: boolean, centre?: LatLng, radius_m?: number, label?: string | null,
 *     colour?: string }} Area
 */
/**
 * `trail` is where a caller's phone has been in an emergency.
 * @typedef {{ pins?: Pin[], cars?: Car[], route?: LatLng[], trail?: LatLng[],
 *     areas?: Area[], chosen?: string | null }} Contents
 */
/**
 * A car on its way from where it was shown to its last position.
 * @typedef {{ car: Car, at: Point, from: Point, to: Point, since: number, took: number, heading: number }}
 *     Glide
 */

/** The longest time that a car takes to its new position, in milliseconds. */
const GLIDE_MAX_MS = 5_000;
/** How far the head of a pin is above its place, in pixels. */
const PIN_RISE = 21;

/** @param {Point} point @returns {LatLng} */
const placeOf = ({ x, y }) => ({ lat: Number(latOf(y).toFixed(7)), lng: Number(lngOf(x).toFixed(7)) });

export class StreetMap {
    /** It fills its parent. */
    element = h('div', { class: 'street-map' });
    #view;
    #base;
    /** @type {Contents} */
    #contents = {};
    /** @type {Map<string, Glide>} */
    #cars = new Map();
    /** The last call of `fit`. It is repeated if the map gets another size. @type {(() => void) | null} */
    #refit = null;

    /**
     * @param {object} options
     * @param {string} options.label what the map shows, for screen readers
     * @param {AbortSignal} options.signal ends the map
     * @param {(at: LatLng, hit: string | null) => void} [options.onpick] gets the place of a tap or of Enter,
     *     and the id of the car or pin there
     */
    constructor({ label, signal, onpick }) {
        const base = new BaseMap(signal, (context, view) => drawLines(context, view, this.#contents));
        this.#base = base;
        /** @type {MapView} */
        const view = new MapView(
            this.element,
            {
                label,
                ground: (context) => base.draw(context, view),
                cars: (context, _, now) => this.#draw(context, now),
                resized: () => view.wasMoved || this.#refit?.(),
                picked: ({ x, y, reach }) => onpick?.(placeOf(view.place(x, y)), this.#hit(x, y, reach)),
            },
            signal,
        );
        this.#view = view;
        const zoom = (/** @type {string} */ outline, /** @type {string} */ name, by = 1.8) => {
            const onclick = () => {
                view.wasMoved = true;
                view.zoom(by);
            };
            return h('button', { type: 'button', 'aria-label': name, onclick }, outlineIcon(outline));
        };
        this.element.append(
            h(
                'div',
                { class: 'map-zoom' },
                zoom('M12 5v14M5 12h14', t('Zoom in')),
                zoom('M5 12h14', t('Zoom out'), 1 / 1.8),
            ),
        );
        void base.info.then(({ bounds }) => {
            if (!bounds || this.#refit || view.wasMoved) return;
            const { south, west, north, east } = bounds;
            this.fit([
                { lat: south, lng: west },
                { lat: north, lng: east },
            ]);
        });
    }

    /** True if the user has panned or zoomed since the last `fit`. */
    get wasMoved() {
        return this.#view.wasMoved;
    }

    /** Replaces everything on the map. Cars glide to their new positions. @param {Contents} contents */
    show(contents) {
        const now = performance.now();
        const lines = (/** @type {Contents} */ { route, trail }) => JSON.stringify([route, trail]);
        if (lines(contents) !== lines(this.#contents)) this.#base.refresh();
        this.#contents = contents;
        this.#cars = new Map(contents.cars?.map((car) => [car.id, glide(this.#cars.get(car.id), car, now)]));
        this.#view.animate();
    }

    /**
     * Shows these places, at most so near that a pixel has `metres`.
     * @param {LatLng[]} places
     * @param {{ fly?: boolean, metres?: number }} [options]
     */
    fit(places, { fly = false, metres = 1.5 } = {}) {
        if (!places.length) return;
        const points = places.map(pointOf);
        this.#refit = () => this.#view.fitPoints(points, { metres });
        this.#view.wasMoved = false;
        this.#view.fitPoints(points, { metres, fly });
    }

    /** Returns the middle of the part that nothing covers. */
    centre() {
        const { width, height, inset } = this.#view;
        const { left, top, right, bottom } = inset;
        return placeOf(this.#view.place((width + left - right) / 2, (height + top - bottom) / 2));
    }

    /**
     * Sets how many pixels of each side the page covers.
     * @param {{ left?: number, top?: number, right?: number, bottom?: number }} covered
     */
    inset({ left = 0, top = 0, right = 0, bottom = 0 }) {
        const inset = { left, top, right, bottom };
        if (JSON.stringify(inset) === JSON.stringify(this.#view.inset)) return;
        this.#view.inset = inset;
        this.element.style.setProperty('--covered-right', `${right}px`);
        this.element.style.setProperty('--covered-bottom', `${bottom}px`);
        if (!this.wasMoved) this.#refit?.();
    }

    /** @param {number} x @param {number} y @param {number} reach */
    #hit(x, y, reach) {
        const view = this.#view;
        const things = [
            ...[...this.#cars.values()].map(({ car, at }) => ({ id: car.id, at, rise: 0 })),
            ...(this.#contents.pins ?? []).map((pin) => ({
                id: pin.id,
                at: pointOf(pin),
                rise: riseOf(pin),
            })),
        ];
        let found = null;
        // Enter reaches everything, but here it means the middle of the map.
        let best = Math.min(reach, 26);
        for (const { id, at, rise } of things) {
            const apart = Math.hypot(view.left(at.x) - x, view.top(at.y) - rise - y);
            if (id !== undefined && apart < best) [found, best] = [id, apart];
        }
        return found;
    }

    /** Returns true while a car moves. @param {CanvasRenderingContext2D} context @param {number} now */
    #draw(context, now) {
        const view = this.#view;
        const { pins = [], areas = [], chosen } = this.#contents;
        context.lineJoin = 'round';
        context.lineCap = 'round';
        for (const area of areas) drawArea(context, view, area);
        const at = (/** @type {Point} */ { x, y }, /** @type {() => void} */ draw) => {
            context.save();
            context.translate(view.left(x), view.top(y));
            draw();
            context.restore();
        };
        for (const pin of pins)
            at(pointOf(pin), () => drawPin(context, pin, Boolean(chosen) && pin.id === chosen));
        let moving = false;
        for (const one of this.#cars.values()) {
            const share = still() ? 1 : Math.min(1, Math.max(0, (now - one.since) / one.took));
            const { from, to } = one;
            one.at = { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
            moving ||= share < 1;
            at(one.at, () => drawCar(context, one, one.car.id === chosen));
        }
        return moving;
    }
}

/** @param {Glide | undefined} known @param {Car} car @param {number} now @returns {Glide} */
function glide(known, car, now) {
    const to = pointOf(car);
    const told = typeof car.heading_deg === 'number' ? (car.heading_deg * Math.PI) / 180 : undefined;
    if (!known) return { car, at: to, from: to, to, since: now, took: 1, heading: told ?? 0 };
    if (known.to.x === to.x && known.to.y === to.y) return { ...known, car, heading: told ?? known.heading };
    const heading = told ?? Math.atan2(to.x - known.to.x, known.to.y - to.y);
    const took = Math.max(1, Math.min(GLIDE_MAX_MS, now - known.since));
    return { car, at: known.at, from: known.at, to, since: now, took, heading };
}

/**
 * Begins a path through places.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {LatLng[]} places
 */
function trace(context, view, places) {
    context.beginPath();
    for (const { x, y } of places.map(pointOf)) context.lineTo(view.left(x), view.top(y));
}

/** @param {CanvasRenderingContext2D} context @param {string} colour @param {number} width */
function stroke(context, colour, width) {
    context.strokeStyle = palette.get(colour);
    context.lineWidth = width;
    context.stroke();
}

/** @param {CanvasRenderingContext2D} context @param {string} colour @param {number} [opacity] */
function fill(context, colour, opacity = 1) {
    context.globalAlpha = opacity;
    context.fillStyle = palette.get(colour);
    context.fill();
    context.globalAlpha = 1;
}

/** @param {CanvasRenderingContext2D} context @param {number} y @param {number} radius */
function circle(context, y, radius) {
    context.beginPath();
    context.arc(0, y, radius, 0, 2 * Math.PI);
}

/** @param {CanvasRenderingContext2D} context @param {MapView} view @param {Contents} contents */
function drawLines(context, view, { route = [], trail = [] }) {
    context.lineJoin = 'round';
    context.lineCap = 'round';
    trace(context, view, route);
    stroke(context, 'map-route-edge', 7.5);
    stroke(context, 'map-route', 4.5);
    trace(context, view, trail);
    stroke(context, 'wait', 3);
}

/** @param {CanvasRenderingContext2D} context @param {MapView} view @param {Area} area */
function drawArea(context, view, { corners = [], open, centre, radius_m = 0, label, colour = 'pickup' }) {
    const points = (centre ? [centre] : corners).map(pointOf);
    const x = view.left(points.reduce((sum, { x }) => sum + x, 0) / points.length);
    const y = view.top(points.reduce((sum, { y }) => sum + y, 0) / points.length);
    trace(context, view, corners);
    if (centre) context.arc(x, y, radius_m / view.metres(), 0, 2 * Math.PI);
    if (!open) context.closePath();
    fill(context, colour, 0.12);
    stroke(context, colour, 2);
    if (!label) return;
    context.font = `650 ${12 * size()}px ${palette.get('font')}`;
    context.textAlign = 'center';
    context.textBaseline = 'middle';
    outlined(context, label, x, y, palette.get(colour));
}

/** @param {Pin} pin */
const riseOf = ({ kind }) => (kind === 'pickup' || kind === 'destination' || kind === 'alert' ? PIN_RISE : 0);

/** The colour of each kind of pin. */
const PINS = {
    pickup: 'free',
    destination: 'ink',
    stop: 'ink',
    me: 'focus',
    alert: 'wait',
    corner: 'pickup',
};

/**
 * Draws a pin at 0,0.
 * @param {CanvasRenderingContext2D} context
 * @param {Pin} pin
 * @param {boolean} isChosen
 */
function drawPin(context, pin, isChosen) {
    const { kind, label } = pin;
    const rise = riseOf(pin);
    if (kind === 'me' || isChosen) {
        circle(context, -rise, 19);
        fill(context, PINS[kind], 0.22);
    }
    if (rise) {
        context.beginPath();
        context.arc(0, -rise, 11, 0.83 * Math.PI, 0.17 * Math.PI);
        context.lineTo(0, 0);
        context.closePath();
    } else {
        circle(context, 0, kind === 'corner' ? 4.5 : 6.5);
    }
    stroke(context, 'panel', 4);
    fill(context, PINS[kind]);
    // Shapes tell the kinds apart without their colours.
    context.beginPath();
    if (kind === 'pickup' || kind === 'stop') circle(context, -rise, rise ? 4.2 : 2.6);
    if (kind === 'destination') context.rect(-3.8, -rise - 3.8, 7.6, 7.6);
    if (kind === 'alert') {
        context.rect(-1.3, -rise - 6, 2.6, 7.5);
        context.rect(-1.3, -rise + 3.5, 2.6, 2.6);
    }
    fill(context, 'panel');
    if (label) sign(context, label, 0, -rise - 24);
}

/**
 * Draws a car from above, at 0,0.
 * @param {CanvasRenderingContext2D} context
 * @param {Glide} glide
 * @param {boolean} isChosen
 */
function drawCar(context, { car: { label, colour = 'ink' }, heading }, isChosen) {
    if (isChosen) {
        circle(context, 0, 21);
        fill(context, colour, 0.22);
    }
    context.rotate(heading);
    context.beginPath();
    roundedBox(context, -6.5, -13, 13, 26, 6, 4);
    stroke(context, 'panel', 3.5);
    fill(context, colour);
    context.beginPath();
    roundedBox(context, -4.6, -7, 9.2, 4.6, 3, 1);
    roundedBox(context, -4.2, 6, 8.4, 3, 1, 2);
    fill(context, 'panel', 0.85);
    context.rotate(-heading);
    if (label) sign(context, label, 0, -26);
}

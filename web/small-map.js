// A small map with a few places and a way.

/** @import { Point } from './geo.js' */

import { BaseMap } from './base-map.js';
import { drawPlace, drawTrail, halo } from './draw.js';
import { h } from './dom.js';
import { palette } from './palette.js';
import { MapView } from './view.js';

/** How far from the centre a car may be, as a share of the map. */
const EDGE = 0.45;

/**
 * @typedef {object} Places
 * @property {Point} [pickup]
 * @property {Point} [destination]
 * @property {Point[]} trail
 * @property {Point | null} car
 * @property {Point[]} [phone] the trail of a caller's phone in an emergency
 * @property {string} [colour] of the car, as a name in `style.css`; by default that of a free car
 */

/**
 * Creates the map. Returns it with a function that changes its contents.
 * @param {string} label
 * @param {AbortSignal} signal
 */
export function smallMap(label, signal) {
    const host = h('div', { class: 'map small' });
    const base = new BaseMap(signal);
    /** @type {Places} */
    let places = { trail: [], car: null };
    let fitted = '';
    /** @type {MapView | null} */
    let view = null;
    const fit = () => {
        const { pickup, destination, trail, car, phone = [] } = places;
        const points = [pickup, destination, car, ...trail, ...phone].filter(
            (point) => point !== undefined && point !== null,
        );
        // The user may have moved the map, so it moves by itself only if there is more to see.
        const now = [Boolean(pickup), Boolean(car), trail.length > 0, phone.length > 0, view?.width].join();
        if (!view?.width || !points.length || now === fitted) return;
        fitted = now;
        view.fitPoints(points, { metres: 1.5 });
    };
    const start = () => {
        view = new MapView(
            host,
            {
                label,
                ground: (context, view) => base.draw(context, view),
                cars: (context, view) => draw(context, view, places),
                moved: fit,
            },
            signal,
        );
        fit();
    };
    // The map has no size before it is part of the page.
    queueMicrotask(() => requestAnimationFrame(start));
    const update = (/** @type {Places} */ next) => {
        const place = document.querySelector('[data-keep="map"]');
        if (host.parentNode !== place) place?.append(host);
        places = next;
        fit();
        view?.animate();
        const { car, phone } = places;
        const moving = [car, phone?.at(-1)].filter((point) => !!point);
        if (view?.width) keepInView(view, moving);
    };
    return {
        /**
         * A place for the map in a new version of the page. `update` fills it, and `show` keeps the
         * one that is there. The map does not move, because it would lose the focus.
         */
        get place() {
            return h('div', { keep: 'map' });
        },
        update,
    };
}

/** Moves the map along with the points that leave it. @param {MapView} view @param {Point[]} points */
function keepInView(view, points) {
    const outside = points.find(({ x, y }) => {
        const across = view.left(x) / view.width - 0.5;
        const down = view.top(y) / view.height - 0.5;
        return Math.max(Math.abs(across), Math.abs(down)) > EDGE;
    });
    if (!outside) return;
    if (points.length > 1) view.fitPoints(points, { metres: 1.5 });
    else view.fly(outside.x, outside.y, view.scale);
}

/** @param {CanvasRenderingContext2D} context @param {MapView} view @param {Places} places */
function draw(context, view, { pickup, destination, trail, car, phone = [], colour = 'free' }) {
    if (trail.length > 1) {
        drawTrail(context, view, trail);
    } else if (pickup && destination) {
        context.beginPath();
        context.setLineDash([4, 6]);
        context.moveTo(view.left(pickup.x), view.top(pickup.y));
        context.lineTo(view.left(destination.x), view.top(destination.y));
        context.lineWidth = 1.6;
        context.strokeStyle = palette.get('ink-3');
        context.stroke();
        context.setLineDash([]);
    }
    if (pickup) drawPlace(context, view, pickup, 'pickup');
    if (destination) drawPlace(context, view, destination, 'destination');
    drawTrail(context, view, phone, 'wait');
    drawDot(context, view, car, colour);
    drawDot(context, view, phone.at(-1) ?? null, 'wait');
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Point | null} at
 * @param {string} colour
 */
function drawDot(context, view, at, colour) {
    if (!at) return;
    context.beginPath();
    context.arc(view.left(at.x), view.top(at.y), 6, 0, 2 * Math.PI);
    context.fillStyle = palette.get(colour);
    context.fill();
    halo(context, view.left(at.x), view.top(at.y), 2);
}

// The map of the desk: all cars, also silent ones with a job, the jobs without one, and the way of
// the chosen job or of the form.

/** @import { Point } from '../geo.js' */
/** @import { LiveJob } from '../dev/types' */
/** @import { Track } from '../tracks.js' */
/** @import { Details } from './panel.js' */
/** @typedef {{ lat: number, lng: number }} LatLng */

import { BaseMap } from '../base-map.js';
import { h, show } from '../dom.js';
import { icon } from '../icons.js';
import { drawBookings, drawCars, drawItinerary, drawPlace, drawTrail } from '../draw.js';
import { duration } from '../format.js';
import { Box, latOf, lngOf, pointOf } from '../geo.js';
import { marksOf } from '../itinerary.js';
import { boxFor, Live } from '../live.js';
import { sign, size } from '../palette.js';
import { standing, Tracks } from '../tracks.js';
import { MapView, still } from '../view.js';

/** Pause after a move before the next stream, in milliseconds. */
const SETTLED_MS = 200;
/** The nearest that the map comes by itself, in metres for each pixel. */
const NEAREST_M = 2;
/** More cars jump to their new positions, because gliding would take the time that typing needs. */
const GLIDING_MAX = 300;
/** A car with a newer position is missing in the stream only because it is out of sight, in seconds. */
const SILENT_S = 5;
const SILENT_OPACITY = 0.55;

/**
 * The way that is shown. `of` changes when the map should move to it.
 * @typedef {{ of: string, places: Point[], route: Point[], stops: ReturnType<typeof marksOf>,
 *     car: string | null }} Way
 */

export class DeskMap {
    element = h('div', { class: 'map' });
    #hint = h('div', { class: 'panel pinning', role: 'status' });
    #tracks = new Tracks();
    /** @type {{ id: string, x: number, y: number, age_s: number }[]} */
    #waiting = [];
    /** @type {LiveJob[]} */
    #jobs = [];
    /** @type {Way} */
    #way = { of: '', places: [], route: [], stops: [], car: null };
    /** Takes the next position that is picked. @type {((at: LatLng) => void) | null} */
    #pin = null;
    /** @type {Box | null} */
    #box = null;
    /** Where the cars were when the page was opened, or else the streets. @type {Box | null} */
    #home = null;
    #settling = 0;
    #choose;
    #view;
    #live;

    /** @param {HTMLElement} parent @param {(id: string) => void} choose @param {AbortSignal} signal */
    constructor(parent, choose, signal) {
        this.#choose = choose;
        parent.prepend(this.element);
        const base = new BaseMap(signal);
        this.#view = new MapView(
            this.element,
            {
                label: 'Map. Arrow keys move it, plus and minus zoom, Enter chooses what is in the middle.',
                ground: (context, view) => base.draw(context, view),
                cars: (context, view, now) => this.#draw(context, view, now),
                moved: () => {
                    clearTimeout(this.#settling);
                    this.#settling = window.setTimeout(() => signal.aborted || this.#follow(), SETTLED_MS);
                },
                picked: (at) => this.#picked(at),
            },
            signal,
        );
        // The count of cars and the buttons cover these edges.
        this.#view.inset = { left: 0, top: 16, right: 28, bottom: 0 };
        this.#live = new Live(
            { box: null, layers: ['cars'] },
            {
                extent: ({ south, west, north, east }) => {
                    if (north === south && east === west) return;
                    const isFirst = !this.#box;
                    this.#home = new Box(south, west, north, east);
                    if (isFirst && !this.#way.of) this.#showAll(false);
                },
                cars: (event, box) => {
                    this.#tracks.smooth = !still() && event.id.length <= GLIDING_MAX;
                    this.#tracks.take(event, box, performance.now());
                    this.#view.animate();
                },
                state: (state) => this.element.classList.toggle('stale', state === 'stale'),
            },
            signal,
        );
        void base.info.then(({ bounds }) => {
            if (!bounds || this.#home) return;
            this.#home = new Box(bounds.south, bounds.west, bounds.north, bounds.east);
            if (!this.#way.of) this.#showAll(false);
        });
        const button = (
            /** @type {Parameters<typeof icon>[0]} */ image,
            /** @type {string} */ label,
            /** @type {() => void} */ onclick,
        ) => h('button', { type: 'button', title: label, 'aria-label': label, onclick }, icon(image));
        const buttons = [
            button('plus', 'Zoom in', () => this.#view.zoom(1.6)),
            button('minus', 'Zoom out', () => this.#view.zoom(1 / 1.6)),
            button('fit', 'Show all cars', () => this.#showAll(true)),
        ];
        this.element.append(this.#hint, h('div', { class: 'controls' }, h('div', ...buttons)));
    }

    /** Puts a panel on the map. @param {Element} panel */
    cover(panel) {
        this.#hint.before(panel);
    }

    centre() {
        return { lat: latOf(this.#view.y), lng: lngOf(this.#view.x) };
    }

    /** Marks the pickups of the jobs without a car. @param {LiveJob[]} jobs @param {number} now */
    showJobs(jobs, now) {
        this.#jobs = jobs;
        this.#waiting = jobs
            .filter(({ status }) => status === 'SEARCHING')
            .map(({ booking_id: id, pickup, since_ms }) => ({
                id,
                ...pointOf(pickup),
                age_s: Math.round((now - since_ms) / 1_000),
            }));
        this.#view.animate();
    }

    /** Shows the pickup, stops and destination of the form. @param {(LatLng | null)[]} places */
    showPlaces(places) {
        const of = places.some(Boolean) ? JSON.stringify(places) : '';
        const stops = places.flatMap((place, n) =>
            place ? [{ ...pointOf(place), isPickup: n === 0, colour: 'ink' }] : [],
        );
        this.#show({ of, places: [], route: [], stops, car: null });
    }

    /** @param {Details} details of the chosen job */
    showJob({ booking, trip, route, stops }) {
        const { booking_id, status, pickup, destination } = booking;
        this.#show({
            of: booking_id + status,
            places: [pickup, ...(booking.stops ?? []), destination]
                .filter(({ unknown }) => !unknown)
                .map(pointOf),
            route: route.map(pointOf),
            stops: marksOf(stops),
            car: status === 'ASSIGNED' && trip ? trip.driver_id.slice(4) : null,
        });
    }

    /** Gives the next position that is picked to a function. @param {((at: LatLng) => void) | null} take */
    pin(take) {
        this.#pin = take;
        this.element.classList.toggle('picks', take !== null);
        show(
            this.#hint,
            take && 'Click the place. Or move the cross there with the arrow keys, and press Enter.',
        );
        if (take) this.#view.surface.focus();
    }

    /** @param {Way} way */
    #show(way) {
        const points = [...way.places, ...way.route, ...way.stops];
        // A dispatcher may have moved the map, so it moves by itself only to another way.
        if (way.of !== this.#way.of) this.#view.fitPoints(points, { metres: NEAREST_M, fly: true });
        this.#way = way;
        this.#view.animate();
    }

    /** @param {boolean} fly */
    #showAll(fly) {
        if (this.#home) this.#view.fit(this.#home.bounds(), { metres: NEAREST_M, fly });
    }

    /** Opens a stream for the part of the map that is in sight, unless there is one. */
    #follow() {
        const box = boxFor(this.#view, this.#box);
        if (box !== this.#box) this.#live.see({ box, layers: ['cars'] });
        this.#box = box;
    }

    /** Returns the cars of jobs that the stream of cars has dropped, each where it was last. */
    #silentCars() {
        /** @type {Map<string, Track & { age_s: number }>} */
        const cars = new Map();
        for (const { status, car } of this.#jobs) {
            const [id, age_s] = [car?.driver_id.slice(4) ?? '', car?.position_age_sec ?? 0];
            if (!car?.position || age_s < SILENT_S || this.#tracks.cars.has(id)) continue;
            const at = pointOf(car.position);
            const state = status === 'IN_PROGRESS' ? 'R' : 'P';
            cars.set(id, { ...standing(id, state, at, null, 0), age_s });
        }
        return cars;
    }

    /** @param {CanvasRenderingContext2D} context @param {MapView} view @param {number} now */
    #draw(context, view, now) {
        const { places, route, stops, car } = this.#way;
        const moving = this.#tracks.move(now);
        if (route.length > 1 && !stops.length) drawTrail(context, view, route);
        drawCars(context, view, this.#tracks.cars.values(), { chosen: car, lines: false });
        const silent = this.#silentCars();
        context.globalAlpha = SILENT_OPACITY;
        drawCars(context, view, silent.values(), { chosen: car, lines: false });
        context.globalAlpha = 1;
        for (const { x, y, age_s } of silent.values())
            sign(context, `${duration(age_s)} ago`, view.left(x), view.top(y) + 24 * size());
        drawBookings(context, view, this.#waiting);
        drawItinerary(context, view, this.#tracks.cars.get(car ?? '') ?? silent.get(car ?? ''), stops);
        for (const [n, place] of stops.length ? [] : places.entries())
            drawPlace(context, view, place, n === 0 ? 'pickup' : 'destination');
        return moving;
    }

    /** @param {{ x: number, y: number, reach: number }} at in pixels */
    #picked({ x, y, reach }) {
        const view = this.#view;
        const take = this.#pin;
        if (take) {
            this.pin(null);
            const place = view.place(x, y);
            take({ lat: latOf(place.y), lng: lngOf(place.x) });
            return;
        }
        let [nearest, best] = ['', reach];
        for (const { booking_id, status, pickup, car } of this.#jobs) {
            const isDriven = car && status !== 'COMPLETED' && status !== 'CANCELLED';
            const at = isDriven
                ? (this.#tracks.cars.get(car.driver_id.slice(4)) ?? (car.position && pointOf(car.position)))
                : status === 'SEARCHING' && pointOf(pickup);
            const apart = at ? Math.hypot(view.left(at.x) - x, view.top(at.y) - y) : Infinity;
            if (apart < best) [nearest, best] = [booking_id, apart];
        }
        if (nearest) this.#choose(nearest);
    }
}

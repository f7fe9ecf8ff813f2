// The map: cars, waiting bookings, and supply and demand by area.

/** @import { Visit } from '../ui.js' */
/** @import { Cell, Emergency, Waiting } from '../draw.js' */
/** @import { Bounds } from '../geo.js' */
/** @import { LiveCell, Warning } from '../dev/types' */

import { config, curl, get } from '../api.js';
import { BaseMap } from '../base-map.js';
import { h, show } from '../dom.js';
import { glyph, icon } from '../icons.js';
import {
    drawBookings,
    drawCars,
    drawCells,
    drawCounts,
    drawEmergencies,
    drawFigures,
    drawItinerary,
    lacksCars,
    NODE_COLOURS,
    nodeColour,
    owners,
} from '../draw.js';
import { distance, duration, number, percent } from '../format.js';
import { around, Box, latOf, lngOf, pointOf, xOf, yOf } from '../geo.js';
import { alarmingIncidents, callerOf, onIncidents } from '../incidents.js';
import { marksOf } from '../itinerary.js';
import { boxFor, Live } from '../live.js';
import { Tracks } from '../tracks.js';
import { copied, isUrgent } from '../ui.js';
import { MapView, still } from '../view.js';
import { url } from '../url.js';
import { demoStrip } from './demo-strip.js';
import { detail } from './map-detail.js';
import { tables } from './map-tables.js';

/** Pause after a move before the next stream, in milliseconds. */
const SETTLED_MS = 200;
/** The longest line of the scale, in pixels. */
const SCALE_PX = 110;
/** The least that the map shows after the start, in metres for each pixel. */
const START_METRES = 2.5;

/** The shapes of the map, with their names and those for phones. */
const LEGEND = /** @type {const} */ ([
    ['F', 'Free', 'Free'],
    ['O', 'Has an offer', 'Offer'],
    ['P', 'To the pickup', 'Pickup'],
    ['R', 'With a rider', 'Ride'],
    ['W', 'Waiting riders', 'Waiting'],
    ['S', 'Emergencies', 'SOS'],
]);

/**
 * What was chosen on the map.
 * @typedef {{ kind: 'car' | 'booking' | 'cell' | 'emergency', id: string }} Chosen
 */

/** @param {Visit} visit */
export function open({ main, signal, query }) {
    /** The address under which this page was opened, or which it has written since. */
    let ownAddress = location.hash;
    const tracks = new Tracks();
    tracks.smooth = !still();
    /** @type {Waiting[]} */
    let bookings = [];
    /** @type {Emergency[]} */
    let emergencies = [];
    /** @type {Cell[]} */
    let cells = [];
    /** The cells that are drawn. @type {Cell[]} */
    let outlines = [];
    /** @type {Chosen | null} */
    let chosen = query.get('car') ? { kind: 'car', id: /** @type {string} */ (query.get('car')) } : null;
    /** The stops of the chosen car. @type {Parameters<typeof drawItinerary>[3]} */
    let itinerary = [];
    /** The states that are not drawn. @type {Set<string>} */
    const hidden = new Set();
    let areas = config.demo;
    /** @type {Box | null} */
    let box = null;
    let share = 1;
    let partial = false;
    /** The most urgent warning about the cluster. @type {Warning | undefined} */
    let alarm;
    let heard = false;
    let settling = 0;
    /** The car of the demo's visitor. @type {string | null} */
    let own = null;

    const legend = h('section', { class: 'panel legend', 'aria-label': 'Legend' });
    const notice = h('div', { class: 'notice', role: 'status' });
    const side = h('aside', { class: 'panel side', 'aria-label': 'Details' });
    const list = h('div', { class: 'tables' });
    const scale = h('div');
    side.hidden = true;
    list.hidden = true;
    const host = h('div', { class: 'map' });
    main.append(h('h1', { class: 'unseen', tabindex: -1 }, 'Map'), host);

    const base = new BaseMap(signal);
    const view = new MapView(
        host,
        {
            label: 'Map. Arrow keys move it, plus and minus zoom, Enter chooses the nearest car.',
            ground: (context) => {
                base.draw(context, view);
                if (areas) drawCells(context, view, outlines, { ownersOnly: config.demo });
            },
            cars: (context, _, now) => {
                const moving = tracks.move(now);
                const is = (/** @type {string} */ kind) => (chosen?.kind === kind ? chosen.id : null);
                drawCars(context, view, tracks.cars.values(), {
                    chosen: is('car'),
                    own,
                    hidden,
                    lines: itinerary.length <= 2 && !config.demo,
                    signs: !config.demo,
                });
                drawItinerary(context, view, tracks.cars.get(is('car') ?? ''), itinerary);
                if (areas && !config.demo) drawCounts(context, view, cells);
                const drawWaiting = config.demo ? drawFigures : drawBookings;
                if (!hidden.has('W')) drawWaiting(context, view, bookings, is('booking'));
                if (!hidden.has('S')) drawEmergencies(context, view, emergencies, is('emergency'));
                return moving;
            },
            moved: () => moved(),
            picked: (at) => choose(nearest(at)),
        },
        signal,
    );
    // The legend, or the demo's story, covers a part of a wide map.
    view.inset =
        view.width > 600
            ? { left: config.demo ? 430 : 220, top: 0, right: config.demo ? 120 : 0, bottom: 0 }
            : { left: 0, top: 56, right: 0, bottom: 0 };

    const layers = () => ['cars', 'bookings', 'nodes', ...(areas ? ['cells'] : [])];
    const live = new Live(
        { box, layers: layers() },
        {
            extent: (extent) => {
                if (box || (extent.north === extent.south && extent.east === extent.west)) {
                    heard = true;
                    count();
                    return;
                }
                view.fit(new Box(extent.south, extent.west, extent.north, extent.east).bounds(), {
                    metres: START_METRES,
                });
            },
            cars: (event, from) => {
                heard = true;
                tracks.take(event, from, performance.now());
                share = event.share;
                partial = event.partial;
                view.animate();
                count();
            },
            bookings: (event, from) => {
                bookings = event.id.map((id, n) => ({
                    id,
                    ...from.place(event.x[n] ?? 0, event.y[n] ?? 0),
                    age_s: event.age_s[n] ?? 0,
                }));
                view.animate();
                count();
            },
            cells: (event, from) => {
                // The demo shows who owns its town, whose cells are all split.
                const parts = event.cells.flatMap((cell) =>
                    (cell.parts ?? []).map((part) => ({ ...cell, ...part })),
                );
                const place = (/** @type {LiveCell} */ cell) => {
                    const corners = cell.outline.map(([x, y]) => from.place(x, y));
                    const { left, top, right, bottom } = around(corners);
                    return { ...cell, corners, centre: { x: (left + right) / 2, y: (top + bottom) / 2 } };
                };
                cells = event.cells.map(place);
                outlines = config.demo && parts.length ? parts.map(place) : cells;
                if (areas) view.redraw();
                count();
            },
            nodes: ({ warnings }) => {
                alarm = warnings.find(({ kind }) => isUrgent(kind));
                count();
            },
            state: () => age(),
        },
        signal,
    );
    onIncidents(signal, () => {
        emergencies = alarmingIncidents().flatMap((incident) => {
            const { incident_id: id, position } = incident;
            return position ? [{ id, name: callerOf(incident), ...pointOf(position) }] : [];
        });
        view.animate();
        count();
    });
    const ageing = setInterval(age, 1_000);
    signal.addEventListener('abort', () => clearInterval(ageing));

    const [lat = NaN, lng = NaN, metres = NaN] = (query.get('at') ?? '').split(',').map(Number);
    if (Number.isFinite(lat + lng + metres) && metres > 0) {
        view.x = xOf(lng);
        view.y = yOf(lat);
        view.zoom((1 / metres) * view.metres());
        look();
    }
    host.append(legend, notice, scale, controls(), side, list);
    if (config.demo) {
        const oncar = (/** @type {string | null} */ driver) => (own = driver?.slice('drv_'.length) ?? null);
        host.append(demoStrip(signal, () => query.has('at') || showAll(), oncar));
    }
    // Until there are cars, the map shows the town of the road file instead of the world.
    get(url('/v1/map'), { signal }).then(
        ({ bounds: it }) => it && !box && view.fit(new Box(it.south, it.west, it.north, it.east).bounds()),
        () => {},
    );
    count();
    age();
    detail(side, chosen, context(), signal);

    function moved() {
        clearTimeout(settling);
        settling = window.setTimeout(look, SETTLED_MS);
        count();
        const metres = round(SCALE_PX * view.metres());
        show(
            scale,
            h(
                'div',
                { class: 'scale', vars: { '--width': `${metres / view.metres()}px` } },
                distance(metres),
            ),
        );
    }

    /** Opens a stream for the part of the map that is in sight, unless there is one. */
    function look() {
        if (signal.aborted || !view.width || view.scale <= 2_000) return;
        const wanted = boxFor(view, box);
        if (wanted !== box) {
            box = wanted;
            live.see({ box, layers: layers() });
        }
        remember();
    }

    /** Writes the place into the address, so that it can be sent to others. */
    function remember() {
        // A link changes the address some time before `hashchange` closes this page.
        if (location.hash !== ownAddress) return;
        const at = [latOf(view.y).toFixed(5), lngOf(view.x).toFixed(5), view.metres().toPrecision(3)].join(
            ',',
        );
        const car = chosen?.kind === 'car' ? `&car=${chosen.id}` : '';
        history.replaceState(history.state, '', `#/map?at=${at}${car}`);
        ownAddress = location.hash;
    }

    /**
     * Returns the thing that is nearest to a pixel.
     * @param {{ x: number, y: number, reach: number }} at
     * @returns {Chosen | null}
     */
    function nearest({ x, y, reach }) {
        /** @type {Chosen | null} */
        let found = null;
        let best = reach;
        const offer = (
            /** @type {Chosen['kind']} */ kind,
            /** @type {{ id: string, x: number, y: number }} */ thing,
        ) => {
            const apart = Math.hypot(view.left(thing.x) - x, view.top(thing.y) - y);
            if (apart < best) {
                best = apart;
                found = { kind, id: thing.id };
            }
        };
        for (const car of tracks.cars.values()) if (!hidden.has(car.state)) offer('car', car);
        if (!hidden.has('W')) for (const booking of bookings) offer('booking', booking);
        if (!hidden.has('S')) for (const emergency of emergencies) offer('emergency', emergency);
        if (found || !areas) return found;
        best = Infinity;
        for (const cell of cells) offer('cell', { id: cell.h3, ...cell.centre });
        return found;
    }

    /** @param {Chosen | null} thing */
    function choose(thing) {
        chosen = thing;
        detail(side, chosen, context(), signal);
        view.animate();
        remember();
    }

    function context() {
        /** @type {Parameters<typeof detail>[2]['plan']} */
        const plan = (stops) => {
            itinerary = marksOf(stops);
            view.animate();
        };
        return { cells: () => cells, close: () => choose(null), plan };
    }

    /** @param {boolean} wanted */
    function showAreas(wanted) {
        areas = wanted;
        live.see({ box, layers: layers() });
        view.redraw();
        count();
    }

    /** Counts what is in sight. */
    function count() {
        const { left, top, right, bottom } = view.bounds();
        const inSight = (/** @type {{ x: number, y: number }} */ { x, y }) =>
            x > left && x < right && y > top && y < bottom;
        /** @type {Record<string, number>} */
        const counts = { F: 0, O: 0, P: 0, R: 0, W: 0, S: emergencies.filter(inSight).length };
        for (const car of tracks.cars.values())
            if (inSight(car)) counts[car.state] = (counts[car.state] ?? 0) + 1;
        const waiting = bookings.filter(inSight);
        counts.W = waiting.length;
        const longest = Math.max(0, ...waiting.map(({ age_s }) => age_s));
        const toggle = (/** @type {string} */ key) => () => {
            if (!hidden.delete(key)) hidden.add(key);
            view.animate();
            count();
        };
        const cars = tracks.cars.size;
        show(
            legend,
            ...LEGEND.filter(([key]) => key !== 'S' || emergencies.length).map(([key, name, short]) =>
                h(
                    'button',
                    {
                        type: 'button',
                        'aria-pressed': String(!hidden.has(key)),
                        onclick: toggle(key),
                        title: `Show or hide: ${name}`,
                    },
                    glyph(key === 'W' && config.demo ? 'person' : key),
                    h(
                        'span',
                        name,
                        key === 'W' && longest ? h('small', `longest ${duration(longest)}`) : null,
                    ),
                    h('b', number(counts[key] ?? 0)),
                    h('i', { 'aria-hidden': 'true' }, short),
                ),
            ),
            h(
                'button',
                {
                    type: 'button',
                    class: 'areas',
                    'aria-pressed': String(areas),
                    title: 'Show or hide: areas',
                    onclick: () => showAreas(!areas),
                },
                glyph('area'),
                h(
                    'span',
                    'Areas',
                    areas ? h('small', config.demo ? 'by owner' : 'waiting / free cars') : null,
                ),
                h('i', { 'aria-hidden': 'true' }, 'Areas'),
            ),
            areas
                ? ownerKey(outlines.filter(({ corners }) => touches(around(corners), view.bounds())))
                : null,
            share < 1 ? h('p', `The map shows ${percent(share)} of the cars. Zoom in to see all.`) : null,
            partial ? h('p', 'A node did not respond. Some cars are missing.') : null,
            // The demo repairs its own faults.
            alarm && !config.demo
                ? h(
                      'p',
                      { class: 'alarm' },
                      alarm.text,
                      ' ',
                      h('a', { href: '#/cluster' }, 'Show the cluster'),
                  )
                : null,
            heard && cars === 0 && bookings.length === 0
                ? h('p', box ? 'No car is in sight.' : 'No driver has sent a position yet.')
                : null,
        );
    }

    /** Shows how old the data is, or why there is none. */
    function age() {
        const old = live.state === 'stale';
        host.classList.toggle('stale', old);
        const silent = duration(Math.floor((performance.now() - live.heard) / 1_000));
        const title = old
            ? `No data for ${silent}.`
            : live.state === 'signed out' && live.why
              ? 'No data yet.'
              : '';
        show(
            notice,
            title ? h('div', h('strong', title), ' ', live.why || 'The page connects again.') : null,
        );
    }

    function showAll() {
        box = null;
        live.see({ box, layers: layers() });
    }

    function controls() {
        const button = (
            /** @type {Parameters<typeof icon>[0]} */ image,
            /** @type {string} */ label,
            /** @type {() => void} */ onclick,
        ) => h('button', { type: 'button', title: label, 'aria-label': label, onclick }, icon(image));

        return h(
            'div',
            { class: 'controls' },
            h(
                'div',
                button('plus', 'Zoom in', () => view.zoom(1.6)),
                button('minus', 'Zoom out', () => view.zoom(1 / 1.6)),
            ),
            h(
                'div',
                button('fit', 'Show all cars', showAll),
                button(
                    'terminal',
                    'Copy the request as curl',
                    () =>
                        void copied(
                            curl('GET', url('/v1/live', { layers: layers().join(','), box: box?.text() })),
                        ),
                ),
                button('table', 'Show the map as tables', () =>
                    tables(list, {
                        cars: [...tracks.cars.values()],
                        bookings,
                        emergencies,
                        cells,
                        centre: { x: view.x, y: view.y },
                    }),
                ),
            ),
        );
    }
}

/** @param {Bounds} one @param {Bounds} other */
const touches = (one, other) =>
    one.left < other.right && one.right > other.left && one.top < other.bottom && one.bottom > other.top;

/** Returns what the colours of these cells mean. @param {Cell[]} cells */
function ownerKey(cells) {
    if (!cells.length) return null;
    const named = owners(cells).slice(0, NODE_COLOURS);
    return h(
        'p',
        { class: 'owners' },
        h('span', 'Nodes'),
        ...named.map((node) => h('span', { class: `node ${nodeColour(node)}` }, node)),
        cells.some(({ owner }) => !owner) ? h('span', { class: 'node node-lost' }, 'no response') : null,
        !config.demo && cells.some(lacksCars)
            ? h('span', { class: 'node node-short' }, 'too few cars')
            : null,
    );
}

/**
 * Returns the largest of 1, 2, 5, 10, 20 and so on that is not above a number.
 * @param {number} most
 */
function round(most) {
    const ten = 10 ** Math.floor(Math.log10(most));
    return ([5, 2].find((by) => by * ten <= most) ?? 1) * ten;
}

// Draws what the live map shows: cells, cars, bookings, and the way of a trip.

/** @import { MapView } from './view.js' */
/** @import { Point } from './geo.js' */
/** @import { Track } from './tracks.js' */
/** @import { LiveCell } from './dev/types' */

import { PERSON } from './icons.js';
import { duration } from './format.js';
import { signOf } from './names.js';
import { outlined, palette, sign, size } from './palette.js';

/** Number of colours for nodes. */
export const NODE_COLOURS = 8;

/** Returns the name of a node's colour. @param {string | null | undefined} node such as `n3` */
export function nodeColour(node) {
    const number = Number(/\d+$/.exec(node ?? '')?.[0]);
    return Number.isFinite(number) ? `node-${(number + NODE_COLOURS - 1) % NODE_COLOURS}` : 'ink-3';
}

/**
 * A cell with its corners on the map.
 * @typedef {LiveCell & { corners: Point[], centre: Point }} Cell
 */

/** Returns the nodes that hold cells, by their number. @param {LiveCell[]} cells */
export function owners(cells) {
    const names = new Set(cells.flatMap(({ owner }) => (owner ? [owner] : [])));
    return [...names].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

/** So many waiting bookings are a shortage. One is an ordinary search. */
const SHORTAGE = 4;

/** Returns how much an area lacks cars, 0 to 1. @param {LiveCell} cell */
export function shortage({ waiting, free }) {
    return Math.min(1, waiting / (free + 1)) * Math.min(1, waiting / SHORTAGE);
}

/** Returns true if an area is yellow or red. @param {LiveCell} cell */
export const lacksCars = (cell) => shortage(cell) > 0.1;

/**
 * Returns the centre and the radius of a cell in pixels; `null` if it is out of sight.
 * @param {MapView} view
 * @param {Cell} cell
 */
function placed(view, { centre, corners: [corner] }) {
    const x = view.left(centre.x);
    const y = view.top(centre.y);
    const radius = corner ? Math.hypot(view.left(corner.x) - x, view.top(corner.y) - y) : 0;
    const isSeen = x >= -radius && y >= -radius && x <= view.width + radius && y <= view.height + radius;
    return isSeen ? { x, y, radius } : null;
}

/**
 * Draws the cells: filled by shortage, with the outline in the colour of the owner.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Cell[]} cells
 * @param {{ ownersOnly?: boolean }} [options] `ownersOnly` stresses the outlines, and shows no shortage
 */
export function drawCells(context, view, cells, { ownersOnly = false } = {}) {
    const scale = size();
    for (const cell of cells) {
        const at = placed(view, cell);
        if (!at) continue;
        const { x, y, radius } = at;
        // Smaller than the cell, so that neighbours keep their own outlines.
        const by = Math.max(0, 1 - (1.6 * scale) / Math.max(1, radius));
        const path = new Path2D();
        for (const corner of cell.corners)
            path.lineTo(x + (view.left(corner.x) - x) * by, y + (view.top(corner.y) - y) * by);
        path.closePath();
        const short = ownersOnly ? 0 : shortage(cell);
        const lacks = !ownersOnly && lacksCars(cell);
        context.globalAlpha = lacks ? 0.1 + 0.35 * short : ownersOnly ? 0 : 0.07;
        context.fillStyle = palette.get(short > 0.5 ? 'wait' : lacks ? 'offer' : nodeColour(cell.owner));
        context.fill(path);
        context.globalAlpha = cell.owner && !ownersOnly ? 0.45 : 0.9;
        context.lineWidth = (ownersOnly ? 1.8 : 1.2) * scale;
        context.strokeStyle = palette.get(cell.owner ? nodeColour(cell.owner) : 'wait');
        context.stroke(path);
        if (!cell.owner) hatch(context, path, x, y, radius);
        context.globalAlpha = 1;
    }
}

/**
 * Writes how many riders wait in each cell, and how many cars are free. Cars are drawn before, because they
 * would cover the numbers.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Cell[]} cells
 */
export function drawCounts(context, view, cells) {
    const scale = size();
    // Few cars speak for themselves.
    const many = cells.reduce((sum, { free }) => sum + free, 0) > LINES_MAX / 2;
    context.textAlign = 'center';
    context.textBaseline = 'middle';
    context.font = `600 ${12 * scale}px ${palette.get('font')}`;
    for (const cell of cells) {
        const { waiting, free } = cell;
        const at = waiting || (many && free) ? placed(view, cell) : null;
        if (!at || at.radius < 26 * scale) continue;
        const colour = palette.get(waiting ? 'ink' : 'ink-2');
        outlined(context, `${waiting} / ${free}`, at.x, at.y, colour, 5 * scale);
    }
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {Path2D} path
 * @param {number} x
 * @param {number} y
 * @param {number} radius
 */
function hatch(context, path, x, y, radius) {
    context.save();
    context.clip(path);
    context.globalAlpha = 0.35;
    context.beginPath();
    for (let at = -2 * radius; at < 2 * radius; at += 7) {
        context.moveTo(x + at - radius, y + radius);
        context.lineTo(x + at + radius, y - radius);
    }
    context.stroke();
    context.restore();
}

/** The colour of each state of a car. @type {Record<string, string>} */
export const COLOURS = { F: 'free', O: 'offer', P: 'pickup', R: 'ride', W: 'wait' };
/** Directions in which a triangle is drawn. */
const HEADINGS = 32;

/** Pictures of cars, which are faster than paths. @type {Map<string, HTMLCanvasElement>} */
const pictures = new Map();

/**
 * @param {string} state
 * @param {number} heading 0 to HEADINGS
 * @param {number} radius
 * @param {number} dots
 */
function picture(state, heading, radius, dots) {
    const key = `${state} ${heading} ${radius} ${dots} ${palette.theme}`;
    let canvas = pictures.get(key);
    if (canvas) return canvas;
    if (pictures.size > 1_000) pictures.clear();
    canvas = document.createElement('canvas');
    const side = 2 * Math.ceil((radius * 1.5 + 2) * dots);
    canvas.width = side;
    canvas.height = side;
    const context = canvas.getContext('2d');
    if (context) {
        context.translate(side / 2, side / 2);
        context.scale(dots, dots);
        context.rotate((heading / HEADINGS) * 2 * Math.PI);
        shape(context, state, radius);
    }
    pictures.set(key, canvas);
    return canvas;
}

/**
 * Draws the shape of a state around 0,0.
 * @param {CanvasRenderingContext2D} context
 * @param {string} state
 * @param {number} r
 */
function shape(context, state, r) {
    const colour = palette.get(COLOURS[state] ?? 'ink-3');
    const edge = r < 3.5 ? 0 : Math.min(1.6, r / 4);
    context.lineJoin = 'round';
    context.beginPath();
    if (state === 'P') {
        context.moveTo(0, -1.3 * r);
        context.lineTo(r, r * 0.95);
        context.lineTo(0, r * 0.5);
        context.lineTo(-r, r * 0.95);
        context.closePath();
    } else if (state === 'R') {
        context.rect(-0.85 * r, -0.85 * r, 1.7 * r, 1.7 * r);
    } else {
        context.arc(0, 0, state === 'O' ? r * 0.85 : r, 0, 2 * Math.PI);
    }
    if (state === 'O') {
        context.fillStyle = palette.get('land');
        context.fill();
        context.lineWidth = Math.max(1.3, r * 0.45);
        context.strokeStyle = colour;
        context.stroke();
        return;
    }
    if (edge) {
        context.lineWidth = 2 * edge;
        context.strokeStyle = palette.get('land');
        context.stroke();
    }
    context.fillStyle = colour;
    context.fill();
}

/** The order in which states are drawn: those that need attention last. */
const ORDER = ['R', 'P', 'F', 'O'];
/** With more cars in sight, only the chosen one has its line. */
const LINES_MAX = 400;
/** With more cars in sight, their call signs would hide the map. */
const SIGNS_MAX = 100;

/**
 * Draws cars, and lines to where they are going.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Iterable<Track>} cars
 * @param {{ chosen?: string | null, own?: string | null, hidden?: Set<string>, lines?: boolean,
 *     signs?: boolean }} [options]
 */
export function drawCars(
    context,
    view,
    cars,
    { chosen = null, own = null, hidden, lines = true, signs = true } = {},
) {
    const { left, top, right, bottom } = view.bounds();
    /** @type {Record<string, Track[]>} */
    const seen = { R: [], P: [], F: [], O: [] };
    let count = 0;
    for (const car of cars) {
        if (car.x < left || car.x > right || car.y < top || car.y > bottom || hidden?.has(car.state))
            continue;
        (seen[car.state] ??= []).push(car);
        count += 1;
    }
    const radius = radiusOf(count, view);
    for (const state of lines ? ['R', 'P'] : []) {
        const all = seen[state] ?? [];
        for (const car of count <= LINES_MAX ? all : all.filter((car) => car.id === chosen)) {
            if (car.to) drawLine(context, view, car, car.to, state, car.id === chosen, count);
        }
    }
    const dots = context.getTransform().a;
    for (const state of ORDER) {
        for (const car of seen[state] ?? []) {
            const turn =
                state === 'P'
                    ? Math.round((car.heading / (2 * Math.PI)) * HEADINGS + HEADINGS) % HEADINGS
                    : 0;
            const image = picture(state, turn, radius, dots);
            const side = image.width / dots;
            // Whole dots keep the shapes sharp, and cost a third of the time.
            const x = Math.round((view.left(car.x) - side / 2) * dots) / dots;
            const y = Math.round((view.top(car.y) - side / 2) * dots) / dots;
            context.drawImage(image, x, y, side, side);
            if (car.id === chosen || car.id === own) halo(context, view.left(car.x), view.top(car.y), radius);
        }
    }
    for (const car of signs && count <= SIGNS_MAX ? Object.values(seen).flat() : []) {
        const text = signOf(`drv_${car.id}`, () => view.animate());
        if (text) sign(context, text, view.left(car.x), view.top(car.y) - radius - 12 * size());
    }
    const ownCar =
        own &&
        Object.values(seen)
            .flat()
            .find(({ id }) => id === own);
    if (ownCar) sign(context, 'Your car', view.left(ownCar.x), view.top(ownCar.y) - radius - 20 * size());
    return count;
}

/**
 * Draws the line to where a car is going. It is strongest at the car, so that many lines stay calm.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Point} from
 * @param {Point} to
 * @param {string} state
 * @param {boolean} chosen
 * @param {number} count of all cars
 */
function drawLine(context, view, from, to, state, chosen, count) {
    const ends = /** @type {const} */ ([
        view.left(from.x),
        view.top(from.y),
        view.left(to.x),
        view.top(to.y),
    ]);
    const line = context.createLinearGradient(...ends);
    const colour = palette.get(COLOURS[state] ?? 'ink-3');
    const strength = chosen ? 1 : count < 30 ? 0.8 : count < 120 ? 0.55 : 0.38;
    line.addColorStop(0, clear(colour, strength));
    line.addColorStop(1, clear(colour, chosen ? 0.8 : strength / 10));
    context.strokeStyle = line;
    context.lineWidth = chosen ? 2.4 : 1.2;
    context.setLineDash(state === 'P' ? [5, 4] : []);
    context.beginPath();
    context.moveTo(ends[0], ends[1]);
    context.lineTo(ends[2], ends[3]);
    context.stroke();
    context.setLineDash([]);
}

/**
 * Returns a colour such as `#aabbcc` with an opacity.
 * @param {string} colour
 * @param {number} opacity
 */
const clear = (colour, opacity) =>
    colour +
    Math.round(opacity * 255)
        .toString(16)
        .padStart(2, '0');

/** @param {number} count @param {MapView} view */
function radiusOf(count, view) {
    const room = Math.sqrt((view.width * view.height) / Math.max(1, count));
    const near = view.metres() < 3 ? 1.5 : 0;
    return (Math.round(Math.min(6.5, Math.max(2.2, room / 13)) * 2 + near) / 2) * size();
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {number} x
 * @param {number} y
 * @param {number} radius
 */
export function halo(context, x, y, radius) {
    context.beginPath();
    context.arc(x, y, radius + 7, 0, 2 * Math.PI);
    context.lineWidth = 2;
    context.strokeStyle = palette.get('ink');
    context.stroke();
}

/** A booking that waits. @typedef {{ id: string, x: number, y: number, age_s: number }} Waiting */
/** So many bookings show their age: those that have waited for longest. */
const AGES_MAX = 40;
/** The room of an age, in pixels. No other age is drawn there. */
const AGE_WIDTH = 64;
const AGE_HEIGHT = 18;

/**
 * Draws the waiting bookings with their ages.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Waiting[]} bookings
 * @param {string | null} chosen
 */
export function drawBookings(context, view, bookings, chosen = null) {
    const scale = size();
    const seen = bookings
        .map(({ id, x, y, age_s }) => ({ id, left: view.left(x), top: view.top(y), age_s }))
        .filter(
            ({ left, top }) => left > -20 && top > -20 && left < view.width + 20 && top < view.height + 20,
        )
        .sort((a, b) => b.age_s - a.age_s);
    const r = (seen.length > 400 ? 2.4 : seen.length > 100 ? 3.6 : 4.8) * scale;
    context.lineCap = 'round';
    for (const [width, colour] of /** @type {const} */ ([
        [r, 'land'],
        [r / 2, 'wait'],
    ])) {
        context.beginPath();
        for (const { left, top } of seen) {
            context.moveTo(left - r, top - r);
            context.lineTo(left + r, top + r);
            context.moveTo(left + r, top - r);
            context.lineTo(left - r, top + r);
        }
        context.lineWidth = width;
        context.strokeStyle = palette.get(colour);
        context.stroke();
    }
    context.lineCap = 'butt';
    context.font = `600 ${11.5 * scale}px ${palette.get('font')}`;
    context.textAlign = 'left';
    context.textBaseline = 'middle';
    /** @type {{ left: number, top: number }[]} */
    const written = [];
    for (const { id, left, top, age_s } of seen) {
        if (id === chosen) halo(context, left, top, r);
        const taken = written.some(
            (age) =>
                Math.abs(age.left - left) < AGE_WIDTH * scale && Math.abs(age.top - top) < AGE_HEIGHT * scale,
        );
        if (taken || written.length >= AGES_MAX) continue;
        written.push({ left, top });
        outlined(context, duration(age_s), left + r + 5, top, palette.get('wait'));
    }
}

/**
 * Draws waiting riders as figures. To a visitor of the demo, red crosses would look like failures.
 * @type {typeof drawBookings}
 */
export function drawFigures(context, view, bookings, chosen = null) {
    const figure = new Path2D(PERSON);
    for (const { id, x, y } of bookings) {
        context.save();
        context.translate(view.left(x), view.top(y));
        if (id === chosen) halo(context, 0, 0, 7);
        context.scale(1.3 * size(), 1.3 * size());
        context.translate(-8, -8);
        context.lineWidth = 2.5;
        context.strokeStyle = palette.get('land');
        context.stroke(figure);
        context.fillStyle = palette.get('ink-2');
        context.fill(figure);
        context.restore();
    }
}

/** An emergency with a position. @typedef {{ id: string, x: number, y: number, name: string }} Emergency */

/**
 * Draws emergencies with the names of the callers. They are larger than all else on the map.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Emergency[]} emergencies
 * @param {string | null} chosen
 */
export function drawEmergencies(context, view, emergencies, chosen = null) {
    const r = 10 * size();
    for (const { id, x, y, name } of emergencies) {
        const left = view.left(x);
        const top = view.top(y);
        context.beginPath();
        context.arc(left, top, r, 0, 2 * Math.PI);
        context.fillStyle = palette.get('wait');
        context.fill();
        context.lineWidth = 3;
        context.strokeStyle = palette.get('land');
        context.stroke();
        context.font = `700 ${14 * size()}px ${palette.get('font')}`;
        context.textAlign = 'center';
        context.textBaseline = 'middle';
        context.fillStyle = palette.get('panel');
        context.fillText('!', left, top);
        context.textAlign = 'left';
        outlined(context, name, left + r + 5, top, palette.get('wait'));
        if (id === chosen) halo(context, left, top, r);
    }
}

/**
 * Draws the way of a trip.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Point[]} trail
 * @param {string} [trailColour] a name in `style.css`
 */
export function drawTrail(context, view, trail, trailColour = 'ride') {
    for (const [width, colour] of /** @type {const} */ ([
        [7, 'land'],
        [3.5, trailColour],
    ])) {
        context.beginPath();
        for (const { x, y } of trail) context.lineTo(view.left(x), view.top(y));
        context.lineWidth = width;
        context.lineJoin = 'round';
        context.lineCap = 'round';
        context.strokeStyle = palette.get(colour);
        context.stroke();
    }
    context.lineCap = 'butt';
}

/**
 * Draws a named place: a ring for a pickup, a square for a destination.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Point} at
 * @param {'pickup' | 'destination'} kind
 */
export function drawPlace(context, view, at, kind) {
    const x = view.left(at.x);
    const y = view.top(at.y);
    const r = 5.5 * size();
    context.beginPath();
    if (kind === 'pickup') context.arc(x, y, r, 0, 2 * Math.PI);
    else context.rect(x - r, y - r, 2 * r, 2 * r);
    context.fillStyle = palette.get('land');
    context.fill();
    context.lineWidth = 3;
    context.strokeStyle = palette.get('ink');
    context.stroke();
}

/**
 * Draws the stops of a car with their numbers: circles for pickups, and squares for the others. Stops that
 * would cover each other stand side by side.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Point | undefined} car
 * @param {(Point & { isPickup: boolean, colour: string })[]} stops
 */
export function drawItinerary(context, view, car, stops) {
    if (!stops.length) return;
    const r = 9.5 * size();
    context.save();
    context.beginPath();
    for (const { x, y } of car ? [car, ...stops] : stops) context.lineTo(view.left(x), view.top(y));
    context.lineJoin = 'round';
    context.setLineDash([6, 5]);
    context.lineWidth = 2;
    context.strokeStyle = palette.get('ink-2');
    context.stroke();
    context.setLineDash([]);
    context.font = `700 ${12 * size()}px ${palette.get('font')}`;
    context.textAlign = 'center';
    context.textBaseline = 'middle';
    context.strokeStyle = palette.get('panel');
    const taken = car ? [{ x: view.left(car.x), y: view.top(car.y) }] : [];
    for (const [n, stop] of stops.entries()) {
        const at = { x: view.left(stop.x), y: view.top(stop.y) };
        while (taken.some(({ x, y }) => Math.hypot(x - at.x, y - at.y) < 2 * r)) at.x += 2;
        taken.push(at);
        context.beginPath();
        context.roundRect(at.x - r, at.y - r, 2 * r, 2 * r, stop.isPickup ? r : 3);
        context.fillStyle = palette.get(stop.colour);
        context.fill();
        context.stroke();
        context.fillStyle = palette.get('panel');
        context.fillText(`${n + 1}`, at.x, at.y + 0.5);
    }
    context.restore();
}

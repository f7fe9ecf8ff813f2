// The cars between two events of the live stream: each moves to its new position in the time that
// its positions are apart.

/** @import { LiveCars } from './dev/types' */
/** @import { Box, Point } from './geo.js' */

/** The shortest and the longest time between two positions of a car, in milliseconds. */
const STEP_MIN_MS = 200;
const STEP_MAX_MS = 5_000;
/** How long a car stays if an owner of cells did not respond, in milliseconds. */
const KEPT_MS = 5_000;

/**
 * @typedef {object} Track
 * @property {string} id without `drv_`
 * @property {string} state `F`, `O`, `P` or `R`
 * @property {number} x where the car is shown
 * @property {number} y
 * @property {Point} from
 * @property {Point} goal the last position of the car
 * @property {number} since when the car left `from`
 * @property {number} step how long it takes to `goal`, in milliseconds
 * @property {number} heading in radians, clockwise from north
 * @property {Point | null} to where the car is going
 * @property {number} heard when the car was in an event
 */

/**
 * Returns a car that has not moved yet.
 * @param {string} id
 * @param {string} state
 * @param {Point} at
 * @param {Point | null} to
 * @param {number} now
 * @returns {Track}
 */
export function standing(id, state, at, to, now) {
    const heading = to ? direction(at, to) : 0;
    return { id, state, ...at, from: at, goal: at, since: now, step: STEP_MIN_MS, heading, to, heard: now };
}

export class Tracks {
    /** @type {Map<string, Track>} */
    cars = new Map();
    /** True if cars move between two events. */
    smooth = true;

    /** Takes an event. @param {LiveCars} event @param {Box} box @param {number} now */
    take(event, box, now) {
        for (const [n, id] of event.id.entries()) {
            const goal = box.place(event.x[n] ?? 0, event.y[n] ?? 0);
            const next = event.to[n];
            const to = next ? box.place(next[0] ?? 0, next[1] ?? 0) : null;
            const state = event.state[n] ?? 'F';
            const car = this.cars.get(id);
            if (!car) {
                this.cars.set(id, standing(id, state, goal, to, now));
                continue;
            }
            // The numbers of another box round the same place differently.
            const precision = (2 * (box.east - box.west)) / 360 / 9_999;
            const moved =
                Math.abs(goal.x - car.goal.x) > precision || Math.abs(goal.y - car.goal.y) > precision;
            if (moved) {
                // After a stop, the car moves as fast as before it.
                const apart = Math.min(now - car.since, 3 * car.step);
                car.step = Math.min(STEP_MAX_MS, Math.max(STEP_MIN_MS, apart));
                car.from = { x: car.x, y: car.y };
                car.heading = direction(car.from, goal);
                car.goal = goal;
                car.since = now;
            }
            Object.assign(car, { state, to, heard: now });
        }
        for (const car of this.cars.values()) {
            if (car.heard !== now && (!event.partial || now - car.heard > KEPT_MS)) this.cars.delete(car.id);
        }
    }

    /**
     * Moves the cars to where they are now. Returns true if one is still moving.
     * @param {number} now
     */
    move(now) {
        let moving = false;
        for (const car of this.cars.values()) {
            const share = this.smooth ? Math.min(1, Math.max(0, (now - car.since) / car.step)) : 1;
            if (share < 1) moving = true;
            car.x = car.from.x + (car.goal.x - car.from.x) * share;
            car.y = car.from.y + (car.goal.y - car.from.y) * share;
        }
        return moving;
    }
}

/** @param {Point} from @param {Point} to */
function direction(from, to) {
    return Math.atan2(to.x - from.x, from.y - to.y);
}

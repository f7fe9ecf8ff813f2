// The live stream of this tab, and what the tab knows about its age.

/** @import { LiveCars, LiveBookings, LiveCells, LiveNodes, LiveExtent, LiveJobs } from './dev/types' */

/** @import { MapView } from './view.js' */

import { events, Refusal, sleep } from './api.js';
import { Box } from './geo.js';
import { isSeen, seen, whileSeen } from './sight.js';
import { url } from './url.js';

/** Without an event for this time, the data counts as old. */
export const SILENCE_MS = 3_000;
/** Without data for this time, the tab opens another stream. */
const LOST_MS = 2 * SILENCE_MS;
const PAUSE_MS = 250;
const PAUSE_MAX_MS = 2_000;
/** Pause before the next stream if there is no car in the cluster yet. */
const EMPTY_MS = 2_000;
/** The tab requests the number of warnings if no stream has told it for this time. */
const WARNINGS_MS = 10_000;

/** A stream has this much more than the map shows, so that small moves need no new one. */
const AROUND = 1.3;
/** A stream with more than this is replaced, because a part of it is enough. */
const TOO_MUCH = 2.6;

/** @typedef {'signed out' | 'live' | 'stale' | 'paused'} State */
/** @typedef {'event' | 'silence' | 'hidden' | 'visible' | 'refused'} Change */

/**
 * Returns the next state of the tab.
 * @param {State} state
 * @param {Change} change
 * @returns {State}
 */
export function next(state, change) {
    switch (change) {
        case 'event':
            return state === 'paused' ? state : 'live';
        case 'silence':
            return state === 'live' ? 'stale' : state;
        case 'hidden':
            return state === 'signed out' ? state : 'paused';
        case 'visible':
            return state === 'paused' ? 'live' : state;
        case 'refused':
            return 'signed out';
    }
}

/**
 * What a page wants to see. Without a box, the stream has no map. `city` selects the jobs. With
 * `whileHidden`, the stream stays open in a hidden tab.
 * @typedef {{ box: Box | null, layers: string[], city?: number, whileHidden?: boolean }} View
 */
/**
 * @typedef {{ extent: (extent: LiveExtent) => void, cars: (cars: LiveCars, box: Box) => void,
 *     bookings: (bookings: LiveBookings, box: Box) => void, cells: (cells: LiveCells, box: Box) => void,
 *     nodes: (nodes: LiveNodes) => void, jobs: (jobs: LiveJobs) => void,
 *     state: (state: State, live: Live) => void }} Listener
 */

/** The number of warnings about the cluster, and when the tab heard of it or last requested it. */
const warnings = { count: 0, at: -Infinity };

export const warningCount = () => warnings.count;

/** @param {LiveNodes} event */
function countWarnings({ warnings: { length } }) {
    Object.assign(warnings, { count: length, at: performance.now() });
}

/**
 * Reads the number of warnings, unless the tab is hidden or has it from a page's stream. A node serves
 * few streams, so this one ends with its first event about the nodes.
 */
export async function readWarnings() {
    if (!isSeen() || performance.now() - warnings.at < WARNINGS_MS) return;
    warnings.at = performance.now();
    const { signal } = new AbortController();
    for await (const { event, data } of events(url('/v1/live', { layers: 'nodes' }), {
        signal,
        silence_ms: LOST_MS,
    })) {
        if (event !== 'nodes') continue;
        countWarnings(data);
        return;
    }
}

/**
 * Returns the box of the stream for what a map shows. It stays the same for as long as it fits.
 * @param {MapView} view
 * @param {Box | null} box that of the open stream
 */
export function boxFor(view, box) {
    if (!view.width || view.scale <= 2_000) return box;
    const sight = view.bounds();
    const held = box?.bounds();
    const inside =
        held &&
        sight.left >= held.left &&
        sight.right <= held.right &&
        sight.top >= held.top &&
        sight.bottom <= held.bottom;
    const enough = held && held.right - held.left < (sight.right - sight.left) * TOO_MUCH;
    return inside && enough ? box : Box.of(sight, AROUND);
}

/** The stream. There is one for each page that shows live data. */
export class Live {
    /** @type {State} */
    state = 'signed out';
    /** When the last event came, by `performance.now()`. */
    heard = performance.now();
    /** Why there is no stream. */
    why = '';
    /** @type {View} */
    #view;
    /** @type {Partial<Listener>} */
    #listener;
    /** Ends the stream that is open, so that the next one has another view. */
    #changed = new AbortController();

    /**
     * @param {View} view
     * @param {Partial<Listener>} listener
     * @param {AbortSignal} signal ends the stream
     */
    constructor(view, listener, signal) {
        this.#view = view;
        this.#listener = listener;
        const watch = setInterval(() => {
            if (performance.now() - this.heard > SILENCE_MS) this.#change('silence');
        }, 250);
        signal.addEventListener('abort', () => clearInterval(watch));
        void this.#run(signal).catch(() => {});
    }

    /** Shows another part of the map, or other layers. @param {View} view */
    see(view) {
        this.#view = view;
        this.#changed.abort();
    }

    /** @param {Change} change */
    #change(change) {
        const state = next(this.state, change);
        if (state === this.state) return;
        this.state = state;
        this.#listener.state?.(state, this);
    }

    /** Opens one stream after the other. @param {AbortSignal} signal */
    async #run(signal) {
        let pause = PAUSE_MS;
        while (!signal.aborted) {
            const { whileHidden } = this.#view;
            if (!isSeen() && !whileHidden) {
                this.#change('hidden');
                await seen(signal);
                this.heard = performance.now();
                this.#change('visible');
            }
            this.#changed = new AbortController();
            const ended = AbortSignal.any([whileHidden ? signal : whileSeen(signal), this.#changed.signal]);
            const began = performance.now();
            try {
                const empty = await this.#follow(ended);
                const short = performance.now() - began < PAUSE_MS;
                if (empty || short) await sleep(empty ? EMPTY_MS : PAUSE_MAX_MS, ended);
                pause = PAUSE_MS;
            } catch (error) {
                // The view has changed, or nobody sees the tab.
                if (ended.aborted) continue;
                const problem = error instanceof Refusal ? error.problem : {};
                this.why = problem.detail ?? 'No node responds.';
                // A stream that has worked for a while broke because its node died. Another node is ready.
                if (this.heard - began > PAUSE_MAX_MS) pause = PAUSE_MS;
                await sleep(Math.max(pause, problem.retry_after_ms ?? 0), signal);
                pause = Math.min(2 * pause, PAUSE_MAX_MS);
            }
        }
    }

    /** Reads one stream. Returns true if the cluster has no cars. @param {AbortSignal} signal */
    async #follow(signal) {
        const { box, layers, city } = this.#view;
        const refused = () => this.#change('refused');
        const path = url('/v1/live', { layers: layers.join(','), box: box?.text(), city: city || undefined });
        for await (const { event, data } of events(path, { signal, refused, silence_ms: LOST_MS })) {
            if (signal.aborted) return false;
            this.heard = performance.now();
            this.why = '';
            this.#change('event');
            const { extent, cars, bookings, cells, nodes, jobs } = this.#listener;
            switch (event) {
                case 'extent':
                    extent?.(data);
                    // A page that waits for the first car retries soon.
                    if (!box && extent && data.north === data.south) return true;
                    break;
                case 'nodes':
                    countWarnings(data);
                    nodes?.(data);
                    break;
                case 'jobs':
                    jobs?.(data);
                    break;
                case 'cars':
                    if (box) cars?.(data, box);
                    break;
                case 'bookings':
                    if (box) bookings?.(data, box);
                    break;
                case 'cells':
                    if (box) cells?.(data, box);
                    break;
                default: // an event of a later build
            }
        }
        return false;
    }
}

// The run of `hansom demo`: faults, failover times and progress, from its beginning.

/** @import { DemoStart, DemoFault, DemoFailover, DemoProgress, DemoEnd } from './dev/types' */

import { events, sleep } from './api.js';
import { seen, whileSeen } from './sight.js';
import { url } from './url.js';

const AGAIN_MS = 1_000;

/**
 * @typedef {object} Run
 * @property {DemoStart | null} start
 * @property {DemoFault[]} faults
 * @property {DemoFailover[]} failovers
 * @property {DemoProgress | null} progress
 * @property {DemoEnd | null} end
 * @property {number | null} recovered_ms how long the last lost node's partitions did not respond
 * @property {boolean} stays whether the visitor has asked the demo to stay
 * @property {boolean} isKillable whether the visitor may kill a node now
 * @property {Run | null} visit the unchecked phase for visitors, once it has begun
 */

/** @returns {Run} */
const begin = () => ({
    start: null,
    faults: [],
    failovers: [],
    progress: null,
    end: null,
    recovered_ms: null,
    stays: false,
    isKillable: false,
    visit: null,
});

/** @param {DemoFault} fault */
const isLoss = ({ kind }) => kind === 'KILLED' || kind === 'DISK_LOST';

/** Applies an event of the stream. @param {Run} run @param {string} event @param {any} data */
function apply(run, event, data) {
    const phase = run.visit ?? run;
    if (event === 'start') run.start = data;
    if (event === 'end') run.end = data;
    if (event === 'stay') run.stays = true;
    if (event === 'visit') run.visit = { ...begin(), start: data };
    if (event === 'progress') phase.progress = data;
    if (event === 'failover') phase.failovers.push(data);
    if (event === 'recovered') phase.recovered_ms = data.gap_ms;
    if (event === 'killable') phase.isKillable = true;
    if (event === 'fault') phase.faults.push(data);
    if (event === 'fault' && isLoss(data)) Object.assign(phase, { recovered_ms: null, isKillable: false });
}

/**
 * Reads the events of the demo until `signal` aborts. Calls `changed` after each of them.
 * @param {AbortSignal} signal
 * @param {(run: Run) => void} changed
 */
export async function follow(signal, changed) {
    while (!signal.aborted) {
        await seen(signal);
        const run = begin();
        try {
            for await (const { event, data } of events(url('/demo/events'), { signal: whileSeen(signal) })) {
                apply(run, event, data);
                changed(run);
            }
        } catch {
            // The next stream has all events again.
        }
        await sleep(AGAIN_MS, signal);
    }
}

/** Returns all nodes in the order in which they came. @param {Run} run */
export const nodesOf = ({ start, faults }) => [
    ...new Set([...(start?.nodes ?? []), ...faults.map(({ node }) => node)]),
];

/**
 * Returns the number of a node's region. `null` if the demo has one region only.
 * @param {Run} run
 * @param {string} node
 */
export function regionOf({ start }, node) {
    const regions = start?.regions ?? [];
    const at = regions.findIndex((nodes) => nodes.includes(node));
    return regions.length > 1 && at >= 0 ? at + 1 : null;
}

/** @typedef {{ state: 'up' | 'down' | 'late', from: number, to: number }} Span */

/**
 * Returns when a node was up, down, and behind the others.
 * @param {Run} run
 * @param {string} node
 * @param {number} now
 * @returns {Span[]}
 */
export function spans({ start, faults }, node, now) {
    const own = faults.filter((fault) => fault.node === node);
    // A node that replaces another one begins later.
    const later = !start?.nodes.includes(node);
    let from = (later ? own[0]?.at_ms : start?.started_at_ms) ?? now;
    /** @type {Span['state']} */
    let state = later ? 'down' : 'up';
    /** @type {Span[]} */
    const found = [];
    for (const { kind, at_ms } of own) {
        const next = STATES[kind];
        if (!next || next === state) continue;
        if (at_ms > from) found.push({ state, from, to: at_ms });
        state = next;
        from = at_ms;
    }
    found.push({ state, from, to: Math.max(from, now) });
    return found;
}

/**
 * What a node is after a fault. The others change nothing.
 * @type {Partial<Record<DemoFault['kind'], Span['state']>>}
 */
const STATES = { KILLED: 'down', DISK_LOST: 'down', READY: 'late', CAUGHT_UP: 'up' };

/** @typedef {{ fault: DemoFault, failovers: DemoFailover[] }} Loss */

/**
 * Returns each loss of a node, with the partitions that responded again after it.
 * @param {Run} run
 * @returns {Loss[]}
 */
export function losses({ faults, failovers }) {
    const lost = faults.filter(isLoss);
    return lost.map((fault, n) => {
        const next = lost.slice(n + 1).find(({ node }) => node === fault.node)?.at_ms ?? Infinity;
        const own = failovers.filter(
            ({ node, at_ms }) => node === fault.node && at_ms >= fault.at_ms && at_ms < next,
        );
        return { fault, failovers: own };
    });
}

// The story of the demo, beside the map: a lamp for each node, what happened last, and what the
// visitor can do.

import { config, get, readConfig, request, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { nodeColour } from '../draw.js';
import { number } from '../format.js';
import { follow, losses, nodesOf, regionOf, spans } from '../run.js';
import { say } from '../ui.js';
import { url } from '../url.js';

/** @import { Run } from '../run.js' */

const POLL_INTERVAL_MS = 500;
const EXTENT_TTL_MS = 2_000;
const LAMP_TEXTS = { up: 'running', down: 'dead', late: 'catching up' };

/**
 * @param {AbortSignal} signal
 * @param {() => void} onopen called once, when all cars are on the map
 * @param {(driver: string | null) => void} oncar called with the driver of the visitor's ride
 */
export function demoStrip(signal, onopen, oncar) {
    const strip = h('section', { class: 'panel strip', 'aria-label': 'Demo' });
    /** @type {Run | null} */
    let last = null;
    /** @type {string | null} */
    let rideLeader = null;
    let isOpen = false;
    /** @type {number | undefined} */
    let firstProgress_ms;
    const draw = () => last && show(strip, ...contents(last, rideLeader));
    const poll = async () => {
        while (!signal.aborted) {
            const ride = last?.visit && (await readRide().catch(() => null));
            if (ride) {
                rideLeader = ride.leader;
                oncar(ride.driver);
            }
            draw();
            await sleep(POLL_INTERVAL_MS, signal);
        }
    };
    const changed = (/** @type {Run} */ run) => {
        last = run;
        // Nodes cache where the cars are, and the first cars may be in one corner of the town.
        const { progress } = run.visit ?? run;
        firstProgress_ms ??= progress?.at_ms;
        if (!isOpen && progress && progress.at_ms - (firstProgress_ms ?? 0) >= EXTENT_TTL_MS) {
            isOpen = true;
            onopen();
        }
        draw();
    };
    // Both end only when the page is left.
    void Promise.allSettled([follow(signal, changed), poll()]);
    return strip;
}

/** Returns the node that leads the visitor's ride, and its driver. Either may be `null`. */
async function readRide() {
    if (!config.visitor) await readConfig();
    const id = config.visitor?.rider_id ?? '';
    const { active_booking_id } = await get(url('/v1/riders/{id}', { id }));
    if (!active_booking_id) return { leader: null, driver: null };
    const [{ owner }, { driver_id }] = await Promise.all([
        get(url('/v1/cluster/lookup', { key: id })),
        get(url('/v1/bookings/{id}', { id: active_booking_id })),
    ]);
    return { leader: owner ?? null, driver: driver_id ?? null };
}

/** @param {Run} run @param {string | null} rideLeader */
function contents(run, rideLeader) {
    const phase = run.visit ?? run;
    const { start, progress } = phase;
    const pace = start && start.speed > 1 ? `, at ${start.speed} times the real speed` : '';
    return [
        h('p', { class: 'setting' }, start && `Simulated taxis: ${start.text}${pace}`),
        h('p', { class: 'story', role: 'status' }, story(run)),
        h('ul', { class: 'lamps' }, ...currentNodes(phase).map((node) => lamp(run, node, rideLeader))),
        replacement(run),
        h(
            'p',
            { class: 'counts' },
            h('span', h('b', number(progress?.on_trip ?? 0)), 'rides under way'),
            h('span', h('b', number(progress?.completed ?? 0)), 'completed'),
        ),
        progress && !run.visit ? bar(progress) : null,
        run.visit ? visitorActions() : offerToStay(run),
        run.start && h('a', { href: '#/demo' }, run.end ? 'The report of the automatic run' : 'Timeline'),
    ];
}

/** Returns `Node 1` for `n1`. @param {Run} run @param {string} node */
function nameOf(run, node) {
    const region = regionOf(run, node);
    return `Node ${node.replace(/^.*n/, '')}${region ? ` of region ${region}` : ''}`;
}

/** Explains a gap in the numbers of the lamps. @param {Run} run */
function replacement(run) {
    const nodes = currentNodes(run.visit ?? run);
    const lost = run.faults.find(({ kind, node }) => kind === 'DISK_LOST' && !nodes.includes(node));
    return (
        lost &&
        h(
            'p',
            { class: 'setting' },
            `${nameOf(run, lost.node)} lost its disk. ${nameOf(run, nodes.at(-1) ?? '')} has replaced it.`,
        )
    );
}

/** Says what happened last. Only the checker can say that nothing was lost. @param {Run} run */
function story(run) {
    const phase = run.visit ?? run;
    if (phase.end) return phase.end.green ? 'All rides were checked. None was lost.' : phase.end.verdict;
    const fault = losses(phase).at(-1)?.fault;
    if (!fault) return run.visit ? 'Your turn. Book a ride, then kill its node.' : 'All nodes are running.';
    if (regionOf(phase, fault.node)) return 'Region 1 was lost. The phones carry the rides to region 2.';
    const loss = `${nameOf(phase, fault.node)} ${fault.kind === 'KILLED' ? 'was killed' : 'lost its disk'}.`;
    if (phase.recovered_ms === null) return loss;
    return `${loss} Service was back in ${(phase.recovered_ms / 1_000).toFixed(1)}\u00a0s.`;
}

/**
 * Returns the nodes that have a lamp. A node without a disk keeps it until it is replaced.
 * @param {Run} run
 */
function currentNodes(run) {
    const caughtUp = run.faults.filter(({ kind }) => kind === 'CAUGHT_UP').at(-1)?.at_ms ?? 0;
    const replaced = run.faults.filter(({ kind, at_ms }) => kind === 'DISK_LOST' && at_ms < caughtUp);
    return nodesOf(run).filter((node) => !replaced.some((fault) => fault.node === node));
}

/** @param {Run} run @param {string} node @param {string | null} rideLeader */
function lamp(run, node, rideLeader) {
    const phase = run.visit ?? run;
    const name = nameOf(phase, node);
    const kind = phase.faults.filter((fault) => fault.node === node).at(-1)?.kind;
    const isStarting = kind === 'RESTARTED' || kind === 'REPLACED';
    const state = isStarting ? 'late' : (spans(phase, node, Date.now()).at(-1)?.state ?? 'up');
    const leadsRide = node === rideLeader && state !== 'down';
    // A retry could kill the node again after its restart.
    const kill = () =>
        request('POST', url('/demo/kill/{node}', { node }), { retry_timeout_ms: 0 }).catch(complain);
    const button = {
        type: 'button',
        'aria-label': `Kill ${name}`,
        disabled: !phase.isKillable,
        onclick: kill,
    };
    return h(
        'li',
        {
            key: node,
            class: `lamp-${state}${leadsRide ? ' leads' : ''}`,
            vars: { '--node': `var(--${nodeColour(node)})` },
        },
        h('i', { 'aria-hidden': 'true' }, state === 'down' ? '✕' : ''),
        h('strong', name),
        h('span', leadsRide ? 'has your ride' : LAMP_TEXTS[state]),
        run.visit && h('button', button, 'Kill'),
    );
}

/** @param {Error} error */
const complain = (error) => say(error.message);

/** @param {Run} run */
function offerToStay({ stays, end }) {
    if (stays) return h('p', end ? 'The town is opening for you.' : 'After this run, it is your turn.');
    const left_s = end ? Math.ceil((end.exits_at_ms - Date.now()) / 1_000) : Infinity;
    if (left_s <= 0)
        return h('p', 'The demo has ended. To try it yourself, start it with ', h('code', '--stay'), '.');
    const onclick = () => request('POST', url('/demo/stay')).catch(complain);
    return h(
        'div',
        { class: 'turn', key: 'stay' },
        h('button', { type: 'button', class: 'primary', onclick }, 'Let me try it myself'),
        h(
            'p',
            end ? `Otherwise the demo ends in ${left_s} s.` : 'Book a ride and kill a node, after this run.',
        ),
    );
}

function visitorActions() {
    // In a window of its own, the rider's page leaves the lamps in sight.
    const features = `popup,width=400,height=780,left=${screenX + outerWidth - 420},top=${screenY + 60}`;
    const onclick = () => open(`/ride/#as=${config.visitor?.rider_id}`, 'rider', features);
    return h(
        'div',
        { class: 'turn', key: 'book' },
        h('button', { type: 'button', class: 'primary', disabled: !config.visitor, onclick }, 'Book a ride'),
        h('p', 'A killed node restarts after 5 s. Rides during your turn are not in the report.'),
    );
}

/**
 * Returns the rides by their state, as a bar.
 * @param {import('../dev/types').DemoProgress} progress
 */
export function bar({ booked, on_trip, completed, of }) {
    const others = Math.max(0, booked - on_trip - completed);
    /** @type {[string, string, number][]} */
    const parts = [
        ['completed', 'completed', completed],
        ['ride', 'on a trip', on_trip],
        ['others', 'searching, or ended without a ride', others],
    ];
    return h(
        'div',
        {
            class: 'progress',
            role: 'img',
            'aria-label': parts.map(([, name, count]) => `${count} ${name}`).join(', '),
        },
        ...parts.map(([colour, name, count]) =>
            h('i', {
                class: colour,
                title: `${number(count)} ${name}`,
                vars: { '--share': count / Math.max(1, of) },
            }),
        ),
    );
}

// The cluster: nodes, ring, partitions, warnings and takeovers.

/** @import { Visit } from '../ui.js' */
/** @import { Child } from '../dom.js' */
/** @import { LiveNode, LiveNodes, LivePartition, Partitions, Takeover } from '../dev/types' */

import { get, request } from '../api.js';
import { h, s, show } from '../dom.js';
import { icon } from '../icons.js';
import { nodeColour } from '../draw.js';
import { ago, duration, milliseconds, number, percent, some } from '../format.js';
import { Live } from '../live.js';
import { asCurl, change, head, isUrgent, table } from '../ui.js';
import { url } from '../url.js';

const LAG_MS = 40;
const DISK_PCT = 20;
/** Requests are counted over this time, in milliseconds. */
const RATE_MS = 3_000;
/** How often the status of the nodes is read, in milliseconds. */
const STATUS_MS = 5_000;

/**
 * Returns the nodes that count. The cluster has removed the others, because they were silent for
 * too long. It never forgets them, as their disks may return.
 * @param {LiveNode[]} nodes
 * @param {Map<string, string>} statuses
 */
export const members = (nodes, statuses) =>
    nodes.filter(({ node, alive }) => alive || statuses.get(node) !== 'dead');

/** @param {Visit} visit */
export function open({ main, signal, query }) {
    /** @type {LiveNodes | null} */
    let event = null;
    /** What the cluster has agreed about each node. @type {Map<string, string>} */
    let statuses = new Map();
    let level = 0;
    /** The last known address of each node. A dead one is no member any more. @type {Map<string, string>} */
    const addresses = new Map();
    /** Counts of requests, oldest first. @type {LiveNodes[]} */
    let past = [];
    const chosen = query.get('node');

    const live = new Live(
        { box: null, layers: ['nodes'] },
        {
            nodes: (next) => {
                event = next;
                past = [...past.filter(({ at_ms }) => at_ms > next.at_ms - RATE_MS), next];
                draw();
            },
            state: () => draw(),
        },
        signal,
    );

    const rate = (/** @type {LiveNode} */ { node, requests }) => {
        const first = past[0]?.nodes.find((known) => known.node === node)?.requests;
        const seconds = ((event?.at_ms ?? 0) - (past[0]?.at_ms ?? 0)) / 1_000;
        if (requests === null || first === null || first === undefined || seconds <= 0 || requests < first)
            return null;
        return (requests - first) / seconds;
    };
    const agreed = async () => {
        /** @type {Partitions} */
        const { nodes, level: common } = await get(url('/v1/cluster/partitions'), {
            signal,
            retry_timeout_ms: 0,
        });
        statuses = new Map(nodes.map(({ node, standing }) => [node, standing]));
        level = common;
        const { members } = await get(url('/v1/cluster'), { signal, retry_timeout_ms: 0 });
        for (const { node, http } of members) if (http) addresses.set(node, http);
        draw();
    };
    const draw = () => {
        if (signal.aborted) return;
        if (!event) {
            show(
                main,
                head({ title: 'Cluster' }),
                h('p', { class: 'faint' }, live.why || 'Waiting for the nodes …'),
            );
            return;
        }
        const counted = members(event.nodes, statuses);
        const up = counted.filter(({ alive }) => alive).length;
        const removed = event.nodes.length - counted.length;
        const old = live.state === 'stale';
        show(
            main,
            head({
                title: 'Cluster',
                below: old
                    ? 'The node of this page does not respond, so the state of the others is not known.'
                    : `${up} of ${some(counted.length, 'node')} live${removed ? `, ${removed} removed` : ''}, ${some(event.partitions.length - 1, 'partition')} and one for the cluster itself`,
                actions: [asCurl(url('/v1/cluster'), url('/v1/cluster/partitions'))],
            }),
            old
                ? h(
                      'p',
                      { class: 'note' },
                      `No data for ${duration(Math.floor((performance.now() - live.heard) / 1_000))}. ${live.why}`,
                      ...[...addresses].flatMap(([node, http]) => [
                          ' ',
                          consoleLink(http, `Open it at ${node}.`),
                      ]),
                  )
                : null,
            warnings(event),
            h(
                'div',
                { class: `columns nodes${old ? ' stale' : ''}`, key: 'nodes' },
                h('section', { class: 'card ring' }, ring(counted)),
                h(
                    'section',
                    { class: 'card' },
                    nodes(event, { statuses, addresses }, rate, chosen, () => void agreed().catch(() => {})),
                    explained(level),
                ),
            ),
            h(
                'section',
                { class: `card${old ? ' stale' : ''}`, key: 'partitions' },
                h('h2', 'Partitions'),
                matrix({ ...event, nodes: counted }),
            ),
            h('section', { class: 'card', key: 'takeovers' }, h('h2', 'Takeovers'), takeovers(event)),
        );
    };
    draw();
    // Without a response, the page shows for how long it has had no data.
    const read = () => void agreed().catch(draw);
    read();
    const timer = setInterval(read, STATUS_MS);
    signal.addEventListener('abort', () => clearInterval(timer));
}

/** @param {LiveNodes} event */
function warnings({ warnings: list }) {
    if (!list.length)
        return h('p', { class: 'calm', key: 'warnings' }, icon('check'), 'Nothing needs your attention.');
    return h(
        'ul',
        { class: 'warnings', key: 'warnings', 'aria-label': 'Warnings' },
        ...list.map(({ kind, text }) =>
            h('li', { class: isUrgent(kind) ? 'urgent' : null }, icon('warning'), text),
        ),
    );
}

const RADIUS = 64;
const AROUND = 2 * Math.PI * RADIUS;
const GAP = 3;

/** Draws which share of the cells each node owns. @param {LiveNode[]} nodes */
function ring(nodes) {
    let at = 0;
    const up = nodes.filter(({ alive }) => alive).length;
    const total = nodes.reduce((sum, { share_of_ring }) => sum + share_of_ring, 0) || 1;
    const arcs = nodes
        .filter(({ share_of_ring }) => share_of_ring > 0)
        .map(({ node, share_of_ring }) => {
            const length = (share_of_ring / total) * AROUND;
            const arc = s(
                'circle',
                {
                    class: nodeColour(node),
                    r: RADIUS,
                    cx: 90,
                    cy: 90,
                    'stroke-dasharray': `${Math.max(1, length - GAP)} ${AROUND}`,
                    'stroke-dashoffset': -at,
                },
                s('title', `${node}: ${percent(share_of_ring)} of the cells`),
            );
            at += length;
            return arc;
        });
    return s(
        'svg',
        {
            viewBox: '0 0 180 180',
            role: 'img',
            'aria-label': `Ring: ${nodes.map(({ node, share_of_ring }) => `${node} ${percent(share_of_ring)}`).join(', ')}`,
        },
        s('g', { transform: 'rotate(-90 90 90)' }, ...arcs),
        s('text', { x: 90, y: 88, class: 'big' }, up),
        s(
            'text',
            { x: 90, y: 108 },
            up === nodes.length ? `${up === 1 ? 'node' : 'nodes'} live` : `of ${nodes.length} live`,
        ),
    );
}

/** Returns a link to this page at another node. @param {string} http its address @param {string} label */
const consoleLink = (http, label) =>
    h('a', { href: `${location.protocol}//${http}/console/#/cluster` }, label);

/**
 * @param {LiveNodes} event
 * @param {{ statuses: Map<string, string>, addresses: Map<string, string> }} known by node
 * @param {(node: LiveNode) => number | null} rate
 * @param {string | null} chosen
 * @param {() => void} again
 */
function nodes({ nodes: list, partitions }, { statuses, addresses }, rate, chosen, again) {
    const unknown = h('span', { class: 'faint' }, '–');
    const value = (
        /** @type {number | null} */ number,
        /** @type {(number: number) => string} */ text,
        /** @type {boolean} */ bad = false,
    ) =>
        number === null
            ? unknown.cloneNode(true)
            : bad
              ? h('strong', { class: 'bad' }, text(number))
              : text(number);
    const state = (/** @type {LiveNode} */ { node, alive }) => {
        const agreed = statuses.get(node);
        if (!alive) return agreed === 'dead' ? 'removed' : h('strong', { class: 'bad' }, 'does not respond');
        return agreed === 'draining' ? 'is drained' : 'live';
    };
    return table(
        'Nodes',
        [
            {
                name: 'Node',
                kind: 'main',
                cell: ({ node }) =>
                    h('span', { class: `node ${nodeColour(node)}${node === chosen ? ' chosen' : ''}` }, node),
            },
            { name: 'State', cell: state },
            { name: 'Address', cell: ({ node }) => addresses.get(node) ?? unknown.cloneNode(true) },
            { name: 'Zone', cell: ({ zone }) => zone || unknown.cloneNode(true) },
            { name: 'Cells', kind: 'number', cell: ({ share_of_ring }) => percent(share_of_ring) },
            {
                name: 'Partitions led',
                kind: 'number',
                cell: ({ node }) => number(partitions.filter(({ leader }) => leader === node).length),
            },
            { name: 'Cars', kind: 'number', cell: ({ cars }) => value(cars, number) },
            { name: 'Requests/s', kind: 'number', cell: (node) => value(rate(node), number) },
            {
                name: 'Work waits',
                kind: 'number',
                cell: ({ lag_ms }) => value(lag_ms, milliseconds, (lag_ms ?? 0) > LAG_MS),
            },
            {
                name: 'Free disk',
                kind: 'number',
                cell: ({ disk_free_pct }) =>
                    value(disk_free_pct, (pct) => `${pct} %`, (disk_free_pct ?? 100) < DISK_PCT),
            },
            { name: 'Change', cell: ({ node }) => action(node, statuses.get(node), again) },
        ],
        list,
        { key: ({ node }) => node, faint: ({ alive }) => !alive },
    );
}

/** Explains the words of the page. @param {number} level 0 if it is not known */
function explained(level) {
    const partitions =
        'Each partition has a part of the rides, riders and drivers. The node that leads it makes all changes there.';
    const features = `The cluster uses feature level ${level}, which all its nodes support. It rises when the last node has a newer build.`;
    return h('p', { class: 'faint' }, partitions, level ? ` ${features}` : null);
}

/**
 * Returns the button that drains a node, or puts it back into service.
 * @param {string} node
 * @param {string | undefined} status
 * @param {() => void} again
 * @returns {Child}
 */
function action(node, status, again) {
    const act = async (/** @type {Parameters<typeof change>[0]} */ wanted) => {
        if (await change(wanted)) again();
    };
    if (status === 'active') {
        return h(
            'button',
            {
                type: 'button',
                class: 'small',
                onclick: () =>
                    void act({
                        title: `Drain ${node}?`,
                        text: 'All its replicas move to other nodes. Then it can be stopped for good. Rides continue.',
                        button: 'Drain',
                        danger: true,
                        run: () => request('POST', url('/v1/cluster/nodes/{id}/drain', { id: node })),
                    }),
            },
            'Drain',
        );
    }
    if (status === 'draining') {
        return h(
            'button',
            {
                type: 'button',
                class: 'small',
                onclick: () =>
                    void act({
                        title: `Put ${node} back into service?`,
                        text: 'It gets replicas again.',
                        button: 'Activate',
                        run: () => request('POST', url('/v1/cluster/nodes/{id}/activate', { id: node })),
                    }),
            },
            'Activate',
        );
    }
    return null;
}

/** Every so many columns have a number. */
const NUMBERED = 8;
/** A text names at most so many partitions. */
const NAMED_MAX = 8;

/** Returns the numbers of a few partitions, or the count of many. @param {number[]} partitions */
const named = (partitions) =>
    partitions.length > NAMED_MAX
        ? `${number(partitions.length)} partitions`
        : [...partitions].sort((a, b) => a - b).join(', ');

/** Draws a row for each node and a column for each partition. @param {LiveNodes} event */
function matrix({ nodes, partitions }) {
    const cell = (
        /** @type {LivePartition} */ { partition, leader, replicas },
        /** @type {string} */ node,
    ) => {
        const replica = replicas.find((replica) => replica.node === node);
        const what =
            leader === node
                ? 'leader'
                : replica
                  ? replica.out_of_sync
                      ? 'late'
                      : 'replica'
                  : leader
                    ? ''
                    : 'lost';
        const text = {
            leader: 'leads',
            late: 'has an out-of-sync replica',
            replica: 'has a replica',
            lost: 'has no leader',
            '': 'has no replica',
        };
        return h('td', {
            class: what || null,
            title:
                what === 'lost'
                    ? `Partition ${partition} has no leader`
                    : `${node} ${text[what]} of partition ${partition}`,
        });
    };
    const without = partitions.filter(({ leader }) => !leader).map(({ partition }) => partition);
    const behind = partitions.flatMap(({ partition, replicas }) =>
        replicas.filter(({ out_of_sync }) => out_of_sync).map(({ node }) => `${partition} on ${node}`),
    );
    return h(
        'div',
        h(
            'p',
            { class: without.length ? 'bad' : 'faint' },
            without.length ? `Without a leader: ${named(without)}.` : 'Every partition has a leader.',
            behind.length ? ` Out of sync: ${behind.join(', ')}.` : '',
        ),
        h(
            'div',
            { class: 'scroll', tabindex: 0, role: 'region', 'aria-label': 'Replicas' },
            h(
                'table',
                { class: 'matrix' },
                h('caption', 'Replicas of each partition by node'),
                h(
                    'thead',
                    h(
                        'tr',
                        h('td', { class: 'corner' }),
                        ...partitions.flatMap(({ partition }, n) => {
                            const colspan = Math.min(NUMBERED, partitions.length - n);
                            return n % NUMBERED ? [] : [h('th', { scope: 'colgroup', colspan }, partition)];
                        }),
                    ),
                ),
                h(
                    'tbody',
                    ...nodes.map(({ node }) =>
                        h(
                            'tr',
                            { class: nodeColour(node), key: node },
                            h('th', { scope: 'row' }, node),
                            ...partitions.map((partition) => cell(partition, node)),
                        ),
                    ),
                ),
            ),
        ),
        h(
            'p',
            { class: 'key' },
            ...nodes.map(({ node }) => h('i', { class: `leader ${nodeColour(node)}` })),
            'leader',
            h('i', { class: 'replica' }),
            'replica',
            h('i', { class: 'late' }),
            'out of sync',
            h('i', { class: 'lost' }),
            'no leader',
        ),
    );
}

/** Takeovers of one node within this time belong together, in milliseconds. */
const TOGETHER_MS = 5_000;
/** The nodes tell of so many takeovers at most. */
const TAKEOVERS_MAX = 32;

/**
 * Returns what each node has taken over together, with the longest time without a leader. A failed node
 * may have led dozens of partitions.
 * @param {Takeover[]} list the newest first
 */
export function together(list) {
    /** @type {{ node: string, at_ms: number, gap_ms: number, partitions: number[] }[]} */
    const groups = [];
    for (const { node, at_ms, gap_ms, partition } of list) {
        const group = groups.findLast((group) => group.node === node);
        if (group && group.at_ms - at_ms < TOGETHER_MS) {
            group.partitions.push(partition);
            group.gap_ms = Math.max(group.gap_ms, gap_ms);
        } else {
            groups.push({ node, at_ms, gap_ms, partitions: [partition] });
        }
    }
    return groups;
}

/** @param {LiveNodes} event */
function takeovers({ takeovers: list, at_ms }) {
    if (!list.length)
        return h('p', { class: 'faint' }, 'No node has taken over a partition since the nodes started.');
    const longest = Math.max(1_000, ...list.map(({ gap_ms }) => gap_ms));
    const shown = table(
        'Takeovers',
        [
            { name: 'When', kind: 'main', cell: (group) => ago(group.at_ms, at_ms) },
            {
                name: 'New leader',
                cell: ({ node }) => h('span', { class: `node ${nodeColour(node)}` }, node),
            },
            { name: 'Partitions', cell: ({ partitions }) => named(partitions) },
            {
                name: 'Without a leader for up to',
                kind: 'wide',
                cell: ({ gap_ms }) =>
                    h(
                        'span',
                        { class: 'cost' },
                        h('i', { vars: { '--share': gap_ms / longest } }),
                        milliseconds(gap_ms),
                    ),
            },
        ],
        together(list),
    );
    const more =
        list.length < TAKEOVERS_MAX ? null : `Only the last ${TAKEOVERS_MAX} partitions are counted.`;
    return h('div', shown, more ? h('p', { class: 'faint' }, more) : null);
}

// The run of `hansom demo`: when nodes failed, how long clients noticed it, and the result.

/** @import { Visit } from '../ui.js' */
/** @import { Run } from '../run.js' */

import { h, show } from '../dom.js';
import { glyph } from '../icons.js';
import { duration, milliseconds, number } from '../format.js';
import { follow, losses, nodesOf, regionOf, spans } from '../run.js';
import { ticks } from '../timeline.js';
import { asCurl, card, empty, head, table } from '../ui.js';
import { url } from '../url.js';
import { bar } from './demo-strip.js';

/** The least width of the time line, so that a young run does not fill it. */
const RUN_MS = 60_000;

/** @param {Visit} visit */
export function open({ main, signal }) {
    /** @type {Run | null} */
    let last = null;
    const draw = () =>
        show(
            main,
            ...(last?.start ? page(last) : [head({ title: 'Demo' }), empty('The demo has not started yet.')]),
        );
    draw();
    follow(signal, (run) => {
        // With `--osm`, there is no checked run.
        last = run.start ? run : run.visit;
        draw();
    }).catch(() => {});
    const timer = setInterval(() => {
        if (!last?.end) draw();
    }, 1_000);
    signal.addEventListener('abort', () => clearInterval(timer));
}

/** @param {Run} run */
function page(run) {
    const { start, faults, progress, end } = run;
    const now = end?.at_ms ?? Date.now();
    const from = start?.started_at_ms ?? now;
    return [
        head({
            title: 'Demo',
            actions: [asCurl(url('/demo/events'))],
            below: `${start?.text ?? ''}, at ${start?.speed ?? 1} times the speed of a real city`,
        }),
        end
            ? h(
                  'section',
                  { class: `card verdict ${end.green ? 'green' : 'red'}`, key: 'verdict' },
                  h('strong', end.verdict),
                  run.stays ? h('p', h('a', { href: '#/' }, 'Book a ride and kill a node yourself')) : null,
              )
            : null,
        card(
            'Nodes',
            lanes(run, from, now),
            faults.length ? null : h('p', { class: 'faint' }, 'No node has failed yet.'),
        ),
        progress
            ? card(
                  'Rides',
                  bar(progress),
                  h(
                      'p',
                      { class: 'figures' },
                      .../** @type {[string, string, number][]} */ ([
                          ['', `booked, of ${number(progress.of)}`, progress.booked],
                          // A short ride can end before its rider's app has heard of the driver.
                          [
                              'P',
                              'got a driver',
                              Math.max(progress.assigned, progress.on_trip + progress.completed),
                          ],
                          ['R', 'on a trip now', progress.on_trip],
                          ['done', 'completed', progress.completed],
                      ]).map(([shape, name, count]) =>
                          h(
                              'span',
                              h('b', number(count)),
                              h('span', { class: 'state' }, shape ? glyph(shape) : null, name),
                          ),
                      ),
                  ),
              )
            : null,
        card('How long clients waited for a partition', gaps(run)),
        end?.rows.length
            ? card(
                  'Result',
                  table(
                      'Result',
                      [
                          { name: 'What', kind: 'main', cell: ([name]) => name },
                          { name: 'Result', cell: ([, value]) => value },
                      ],
                      end.rows,
                  ),
              )
            : null,
    ];
}

/**
 * Returns the name of a line: the node, and its region if there are several.
 * @param {Run} run
 * @param {string} node
 */
function laneName(run, node) {
    const region = regionOf(run, node);
    // With several regions, the demo writes `2/n1`.
    const id = node.replace(/^\d+\//, '');
    return h('span', h('span', { class: 'id' }, id), region ? ` in region ${region}` : null);
}

/**
 * Draws a line for each node: when it was up, down and late.
 * @param {Run} run
 * @param {number} from
 * @param {number} now
 */
function lanes(run, from, now) {
    const width = Math.max(RUN_MS, now - from);
    const at = (/** @type {number} */ ms) => `${((ms - from) / width) * 100}%`;
    const names = { up: 'serves', down: 'is down', late: 'catches up' };
    return h(
        'div',
        { class: (run.start?.regions?.length ?? 0) > 1 ? 'lanes regions' : 'lanes' },
        ...nodesOf(run).map((node) =>
            h(
                'div',
                { class: 'lane' },
                laneName(run, node),
                h(
                    'div',
                    { class: 'track' },
                    ...spans(run, node, now).map(({ state, from: since, to }) =>
                        h('i', {
                            class: state,
                            vars: { '--from': at(since), '--to': at(to) },
                            title: `${node} ${names[state]} for ${duration((to - since) / 1_000)}`,
                        }),
                    ),
                ),
            ),
        ),
        h(
            'div',
            { class: 'lane axis' },
            h('span'),
            h(
                'div',
                { class: 'track' },
                ...ticks(width / 1_000).map((seconds) =>
                    h('span', { vars: { '--from': at(from + seconds * 1_000) } }, duration(seconds)),
                ),
            ),
        ),
        h(
            'ol',
            { class: 'told' },
            ...run.faults.map((fault) =>
                h('li', h('time', duration(Math.round((fault.at_ms - from) / 1_000))), fault.text),
            ),
        ),
    );
}

/** Draws the failover times after each kill as points on a line. @param {Run} run */
function gaps(run) {
    if (!run.failovers.length)
        return h(
            'p',
            { class: 'faint' },
            'After the loss of a node, the demo polls each of its partitions until it responds again.',
        );
    const longest = Math.max(1_000, ...run.failovers.map(({ gap_ms }) => gap_ms));
    const at = (/** @type {number} */ ms) => `${(ms / longest) * 100}%`;
    return h(
        'div',
        { class: 'gaps' },
        ...losses(run).map(({ fault, failovers }) => {
            const sorted = failovers.map(({ gap_ms }) => gap_ms).sort((a, b) => a - b);
            const half = milliseconds(sorted[Math.floor(sorted.length / 2)] ?? 0);
            return h(
                'div',
                { class: 'gap' },
                h('strong', fault.text),
                h(
                    'div',
                    { class: 'points' },
                    ...failovers.map(({ partition, gap_ms }) =>
                        h('i', {
                            title: `Partition ${partition}: ${milliseconds(gap_ms)}`,
                            vars: { '--at': at(gap_ms), '--row': partition % 5 },
                        }),
                    ),
                ),
                sorted.length
                    ? h(
                          'span',
                          `half of ${number(sorted.length)} partitions after `,
                          h('b', half),
                          ', all after ',
                          h('b', milliseconds(sorted.at(-1) ?? 0)),
                      )
                    : h('span', { class: 'faint' }, 'no partition responds yet'),
            );
        }),
        h(
            'div',
            { class: 'gap axis' },
            h('span'),
            h(
                'div',
                { class: 'track' },
                ...ticks(longest / 1_000).map((seconds) =>
                    h('span', { vars: { '--from': at(seconds * 1_000) } }, duration(seconds)),
                ),
            ),
            h('span'),
        ),
    );
}

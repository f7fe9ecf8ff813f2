// One emergency: who needs help where, the calls to make, who was informed, and what support can do.

/** @import { Url } from '../url.js' */
/** @import { Visit } from '../ui.js' */
/** @import { Child } from '../dom.js' */
/** @import { Point } from '../geo.js' */
/** @import { IncidentDetails, IncidentTask } from '../dev/types' */

import { get, Refusal, request, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { ago, time } from '../format.js';
import { pointOf } from '../geo.js';
import { RESPONSE_TIMEOUT_MS, callerOf, delivered, placeOf } from '../incidents.js';
import { explained } from '../refusals.js';
import { smallMap } from '../small-map.js';
import {
    asCurl,
    call,
    card,
    change,
    copy,
    facts,
    head,
    link,
    outdated,
    REASON,
    say,
    state,
    table,
} from '../ui.js';
import { url } from '../url.js';

/** How often the page reads the emergency, in milliseconds. */
const AGAIN_MS = 1_000;
/** How long a request is repeated before the page says that it may be old, in milliseconds. */
const RETRY_TIMEOUT_MS = 2_000;
/** The most pages of a trail. Each has 1,000 positions. */
const TRAIL_PAGES = 30;
/** The number of the task to call the emergency number. */
const CALL_CENTRE = 3;

/** @param {Visit} visit */
export async function open({ main, signal, id }) {
    const path = url('/v1/sos/{id}', { id });
    const map = smallMap('Trails of the caller’s phone and of the car', signal);
    const trails = await readTrails(path, signal);
    /** @type {IncidentDetails | null} */
    let known = null;
    const draw = (/** @type {unknown} */ failed = null) => {
        if (!known || signal.aborted) return;
        const [top, ...rest] = page(known, path, map.place, () => void load().catch(draw));
        show(main, top, outdated(failed), ...rest);
        map.update({
            phone: trails.phone,
            trail: trails.car,
            car: trails.car.at(-1) ?? null,
            colour: 'ride',
        });
    };
    const load = async () => {
        /** @type {IncidentDetails} */
        const next = await get(path, {
            signal,
            retry_timeout_ms: RETRY_TIMEOUT_MS,
            response_timeout_ms: RESPONSE_TIMEOUT_MS,
        });
        if (next.position && next.position.at_ms !== known?.position?.at_ms)
            trails.phone.push(pointOf(next.position));
        if (next.car && next.car.position.at_ms !== known?.car?.position.at_ms)
            trails.car.push(pointOf(next.car.position));
        known = next;
        draw();
    };
    await load();
    while (!signal.aborted) {
        await sleep(AGAIN_MS, signal).catch(() => {});
        // Without a response, the page stays. Its times show how old it is.
        await load().catch(draw);
    }
}

/**
 * Returns the recorded trails of the caller's phone and of the car.
 * @param {Url<'/v1/sos/{id}'>} path
 * @param {AbortSignal} signal
 * @returns {Promise<{ phone: Point[], car: Point[] }>}
 */
async function readTrails(path, signal) {
    const phone = [];
    const car = [];
    let cursor = '';
    for (let page = 0; page < TRAIL_PAGES; page += 1) {
        const part = await get(path.join('/trail', { cursor }), { signal });
        phone.push(...part.points.map(pointOf));
        car.push(...(part.car ?? []).map(pointOf));
        if (!part.next_cursor) break;
        cursor = part.next_cursor;
    }
    return { phone, car };
}

/**
 * @param {IncidentDetails} known
 * @param {Url<'/v1/sos/{id}'>} path
 * @param {Element} map
 * @param {() => void} again
 * @returns {Child[]}
 */
function page(known, path, map, again) {
    const { position, address, car, agent, tasks, silent, safe } = known;
    /** Makes a change at once, because time counts. */
    const act = (/** @type {Url} */ step, /** @type {string} */ done) => async () => {
        try {
            await request('POST', step, { body: {} });
            say(done);
            again();
        } catch (error) {
            say(error instanceof Refusal ? explained(error.message) : 'The page could not do it.');
        }
    };
    const takeOver = h(
        'button',
        {
            type: 'button',
            class: 'primary',
            onclick: act(path.join('/acknowledge'), 'You have taken it over.'),
        },
        'Take over',
    );
    return [
        head({
            above: h('a', { href: '#/emergencies' }, 'Emergencies'),
            title: callerOf(known),
            below: h(
                'span',
                { class: 'line' },
                h('span', state(known.state), agent && known.state !== 'OPEN' ? ` by ${agent}` : null),
            ),
            actions: [
                known.state === 'OPEN' ? takeOver : null,
                ...(known.state === 'CLOSED' ? [] : changes(known, path, again)),
                asCurl(path, path.join('/trail')),
            ],
        }),
        ...tasks.map((task) =>
            callTask(
                task,
                act(path.join('/tasks/{task}', { task: task.task }), 'The call is marked as made.'),
            ),
        ),
        h(
            'div',
            { class: 'columns' },
            h(
                'section',
                { class: 'card who' },
                map,
                h('h2', 'The caller’s phone (red)'),
                facts([
                    ...whereabouts(position, address),
                    ['Unverified position', unverified(known)],
                    ['Battery', typeof known.battery_pct === 'number' ? `${known.battery_pct} %` : null],
                ]),
                car && h('h2', 'The car (purple)'),
                car &&
                    facts([
                        ...whereabouts(car.position, car.address),
                        ['Driver', link(car.driver_id)],
                        ['Trip', car.on_trip ? null : 'not known to be under way'],
                    ]),
            ),
            card(
                'Caller',
                silent
                    ? h('p', h('strong', { class: 'bad' }, 'Do not call. A sound could endanger them.'))
                    : null,
                known.trip_id && !known.driver_id
                    ? h('p', h('strong', { class: 'bad' }, 'Do not tell the driver.'))
                    : null,
                safe ? h('p', 'The caller says that they are safe.') : null,
                caller(known),
            ),
        ),
        log(known),
    ];
}

/**
 * @param {IncidentDetails['position']} position
 * @param {IncidentDetails['address']} address
 * @returns {[string, Child][]}
 */
const whereabouts = (position, address) => [
    ['Place', address && !address.street ? null : placeOf(address)],
    ['Plus code', address?.plus_code ?? null],
    ['Coordinates', position ? `${position.lat.toFixed(5)}, ${position.lng.toFixed(5)}` : 'unknown'],
    ['Last position', position ? ago(position.at_ms) : null],
    ['Accuracy', position?.accuracy_m ? `±${position.accuracy_m} m` : null],
];

/** Returns the position that came without the caller's token. @param {IncidentDetails} known */
const unverified = ({ unverified_position: at }) =>
    at
        ? `${at.lat.toFixed(5)}, ${at.lng.toFixed(5)}, ${ago(at.at_ms)}, from a sender who is not signed in`
        : null;

/** Returns a call that only a person can make. @param {IncidentTask} task @param {() => void} done */
const callTask = ({ task, dial, read }, done) =>
    h(
        'section',
        { class: 'note call', key: `task ${task}` },
        h(
            'div',
            task === CALL_CENTRE
                ? h('strong', 'No dispatch centre has confirmed. Call, and read this aloud:')
                : null,
            h('p', read),
        ),
        h(
            'div',
            { class: 'actions' },
            dial ? h('a', { class: 'button danger', href: `tel:${dial}` }, `Call ${dial}`) : null,
            h('button', { type: 'button', onclick: done }, 'Done'),
        ),
    );

/** @param {IncidentDetails} known */
function caller({ caller, silent, rider_id, driver_id, taps, raised_at_ms, verified }) {
    const phone = caller?.phone;
    return facts([
        ['Pressed it', `${taps === 1 ? 'once' : `${taps} times`}, first at ${time(raised_at_ms)}`],
        ['Signed in', verified ? 'yes' : h('strong', { class: 'bad' }, 'no')],
        ['Phone', phone ? (silent ? phone : call(phone)) : 'unknown'],
        ['Record', rider_id ? link(rider_id) : driver_id ? link(driver_id) : null],
        ['Car', [caller?.vehicle, caller?.plate].filter(Boolean).join(', ')],
        ['With', caller?.other_name],
        ['Trip', caller?.trip_id ? link(caller.trip_id) : null],
        ['Destination', caller?.destination],
        ['Language', caller?.language],
    ]);
}

/**
 * Returns the buttons for changes that need a text.
 * @param {IncidentDetails} known
 * @param {Url<'/v1/sos/{id}'>} path
 * @param {() => void} again
 */
function changes({ taps, link: address }, path, again) {
    const act = (/** @type {Parameters<typeof change>[0]} */ wanted) => async () => {
        if (await change(wanted)) again();
    };
    const note = act({
        title: 'Add a note',
        text: 'All who handle the emergency see it.',
        button: 'Add',
        // The node cuts a longer note.
        fields: [{ name: 'text', label: 'Note', rows: 5, max_bytes: 1_024, hint: 'Ctrl+Enter adds it.' }],
        run: ({ text }) => request('POST', path.join('/notes'), { body: { text } }),
    });
    const close = act({
        title: 'Close this emergency?',
        text: 'The phone stops sending positions. If the caller presses the button again, it opens again.',
        button: 'Close the emergency',
        danger: true,
        fields: [REASON],
        run: ({ reason }) => request('POST', path.join('/close'), { body: { taps, reason: reason || null } }),
    });
    const revoke = act({
        title: 'Revoke the tracking link?',
        text: 'Contacts and the dispatch centre no longer see where the caller is. You can then copy a new link.',
        button: 'Revoke',
        danger: true,
        run: () => request('DELETE', path.join('/link')),
    });
    return [
        address ? copy('Tracking link', () => address) : null,
        address ? h('button', { type: 'button', onclick: revoke }, 'Revoke link') : null,
        h('button', { type: 'button', onclick: note }, 'Add a note'),
        h('button', { type: 'button', onclick: close }, 'Close emergency'),
    ];
}

/** Returns what has happened, the newest first. @param {IncidentDetails} known */
function log({ notes, deliveries, decisions }) {
    const rows = [
        ...notes.map(({ at_ms, agent, text }) => ({ at_ms, by: agent ?? 'Caller', text })),
        ...deliveries.map((delivery) => ({ at_ms: delivery.at_ms, ...delivered(delivery) })),
        ...decisions.map(({ at_ms, agent, state, reason }) => ({
            at_ms,
            by: agent,
            text: [state === 'CLOSED' ? 'Closed.' : 'Taken over.', reason].filter(Boolean).join(' '),
        })),
    ].sort((a, b) => b.at_ms - a.at_ms);
    return card(
        'Log',
        table(
            'Log',
            [
                { name: 'Time', kind: 'main', cell: (row) => time(row.at_ms) },
                { name: 'By', cell: (row) => row.by },
                { name: 'What', kind: 'wide', cell: (row) => h('span', { class: 'lines' }, row.text) },
            ],
            rows,
        ),
    );
}

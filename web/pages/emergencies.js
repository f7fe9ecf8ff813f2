// The list of emergencies.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Incident } from '../dev/types' */

import { get, request } from '../api.js';
import { h, show } from '../dom.js';
import { ago } from '../format.js';
import { callerOf, onIncidents, openIncidents, placeOf } from '../incidents.js';
import { asCurl, change, empty, failure, head, link, REASON, say, single, state, table } from '../ui.js';
import { url } from '../url.js';

/** @type {Column<Incident>[]} */
const COLUMNS = [
    { name: 'Caller', kind: 'main', cell: (row) => link(row.incident_id, callerOf(row)) },
    { name: 'State', cell: (row) => state(row.state) },
    { name: 'Began', kind: 'number', cell: (row) => ago(row.raised_at_ms) },
    { name: 'Place', kind: 'wide', cell: (row) => placeOf(row.address) },
    {
        name: 'Calls to make',
        kind: 'number',
        cell: ({ tasks }) => (tasks.length ? h('strong', { class: 'bad' }, tasks.length) : '–'),
    },
    { name: 'Agent', cell: ({ agent }) => agent ?? '–' },
];

/** From this number of anonymous emergencies on, the page offers to close them together. */
const FLOOD = 5;

/** @param {Incident} incident */
const isAnonymous = ({ verified, state }) => !verified && state === 'OPEN';

function closeAnonymous() {
    const onclick = () =>
        void change({
            title: 'Close the anonymous emergencies?',
            text: 'This closes all without a sign-in that nobody has taken over. A real one may be among them: take it over first.',
            button: 'Close them',
            danger: true,
            fields: [REASON],
            run: async ({ reason }) => {
                const body = { reason: reason || 'a flood' };
                say(
                    `${(await request('POST', url('/v1/sos/anonymous/close'), { body })).closed} were closed.`,
                );
            },
        });
    return h('p', h('button', { type: 'button', onclick }, 'Close anonymous ones'));
}

/** @param {Visit} visit */
export function open({ main, signal, query }) {
    const isClosed = query.get('state') === 'CLOSED';
    const content = h('div', { class: 'list' });
    const choice = (/** @type {string} */ label, /** @type {string} */ href, /** @type {boolean} */ is) =>
        h('a', { href, 'aria-current': is ? 'true' : null }, label);
    main.append(
        head({
            title: 'Emergencies',
            actions: [asCurl(isClosed ? url('/v1/sos', { state: 'CLOSED' }) : url('/v1/sos'))],
        }),
        h(
            'div',
            { class: 'filters' },
            h(
                'nav',
                { class: 'choices', 'aria-label': 'State' },
                choice('Not closed', '#/emergencies', !isClosed),
                choice('Closed', '#/emergencies?state=CLOSED', isClosed),
            ),
        ),
        content,
    );
    if (isClosed) {
        closed(content, signal);
        return;
    }
    onIncidents(signal, () => {
        const { incidents, failed } = openIncidents();
        show(
            content,
            failed ? failure(failed) : null,
            incidents.filter(isAnonymous).length >= FLOOD ? closeAnonymous() : null,
            incidents.length
                ? table('Emergencies', COLUMNS, incidents, { key: (row) => row.incident_id })
                : empty('There is no emergency.', 'A new one appears here by itself.'),
        );
    });
}

/** Lists closed ones, page by page. @param {Element} place @param {AbortSignal} signal */
function closed(place, signal) {
    /** @type {Incident[]} */
    const rows = [];
    let cursor = '';
    const more = single(async () => {
        try {
            const page = await get(url('/v1/sos', { state: 'CLOSED', limit: 50, cursor }), { signal });
            rows.push(...page.incidents);
            cursor = page.next_cursor ?? '';
            show(
                place,
                rows.length
                    ? table('Closed emergencies', COLUMNS, rows)
                    : empty('No emergency was closed yet.'),
                cursor ? h('button', { type: 'button', onclick: () => void more() }, 'Show more') : null,
            );
        } catch (error) {
            if (!signal.aborted)
                show(
                    place,
                    failure(error, () => void more()),
                );
        }
    });
    void more();
}

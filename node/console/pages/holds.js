// The earnings that drivers can't be paid yet, and the decisions about them.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Hold } from '../dev/types' */

import { get, request } from '../api.js';
import { h, show } from '../dom.js';
import { ago, money, short } from '../format.js';
import { holdText } from '../reasons.js';
import { asCurl, change, empty, head, link, REASON, table } from '../ui.js';

const PATH = '/v1/holds?limit=100';

/**
 * Returns the button for one decision.
 * @param {Hold} hold
 * @param {'RELEASE' | 'WITHHOLD'} kind
 * @param {() => void} again
 */
function decide({ driver_id, driver_name, trip_id, amount_minor, currency }, kind, again) {
    const button = kind === 'RELEASE' ? 'Release' : 'Withhold';
    const outcome = kind === 'RELEASE' ? 'can then be paid out' : 'does not get';
    const onclick = async () => {
        const done = await change({
            title: `${button} ${money(amount_minor, currency)}?`,
            text: `${driver_name} ${outcome} this amount. What the rider pays stays as it is; refund it on the page of the trip.`,
            button,
            danger: kind === 'WITHHOLD',
            fields: [REASON],
            run: ({ reason }, key) =>
                request('POST', `/v1/drivers/${driver_id}/adjustments`, {
                    body: { kind, trip_id, reason },
                    key,
                }),
        });
        if (done) again();
    };
    return h('button', { type: 'button', onclick }, button);
}

/** @param {Visit} visit */
export async function open({ main, signal }) {
    const again = () => void draw();
    /** @type {Column<Hold>[]} */
    const columns = [
        { name: 'Driver', kind: 'main', cell: (row) => link(row.driver_id, row.driver_name) },
        { name: 'Trip', cell: (row) => link(row.trip_id, short(row.trip_id)) },
        { name: 'Ended', kind: 'number', cell: (row) => ago(row.since_ms) },
        { name: 'Amount', kind: 'number', cell: (row) => money(row.amount_minor, row.currency) },
        { name: 'Why', kind: 'wide', cell: holdText },
        {
            name: 'Decision',
            cell: (row) =>
                h('span', { class: 'line' }, decide(row, 'RELEASE', again), decide(row, 'WITHHOLD', again)),
        },
    ];
    const draw = async () => {
        /** @type {{ holds: Hold[], next_cursor: string | null, partial: boolean }} */
        const { holds, next_cursor, partial } = await get(PATH, { signal });
        holds.sort((a, b) => a.since_ms - b.since_ms);
        show(
            main,
            head({ title: 'Held earnings', actions: [asCurl(PATH)] }),
            partial ? h('p', { class: 'note' }, 'A part of the cluster did not respond.') : null,
            h(
                'div',
                { class: 'list' },
                holds.length
                    ? table('Held earnings', columns, holds, { key: (row) => row.trip_id })
                    : empty('No earnings are held.', 'Doubtful and unpaid rides appear here.'),
            ),
            next_cursor ? h('p', { class: 'faint' }, 'Further ones appear when these are decided.') : null,
        );
    };
    await draw();
}

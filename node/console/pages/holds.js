// The rides that wait for staff or for their rider's payment, and the decisions about them.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Hold } from '../dev/types' */

import { get, request } from '../api.js';
import { h, show } from '../dom.js';
import { ago, money, short } from '../format.js';
import { holdText } from '../reasons.js';
import { asCurl, change, empty, head, link, REASON, table } from '../ui.js';
import { url } from '../url.js';

const PATH = url`/v1/holds?limit=100`;

/**
 * Returns the words of the dialog for one decision.
 * @param {Hold} hold
 * @param {boolean} isRelease
 */
function question({ driver_name, amount_minor, total_minor, currency, blocks_charge, cash_paid }, isRelease) {
    const [earnings, total] = [amount_minor, total_minor ?? 0].map((minor) => money(minor, currency));
    if (cash_paid) {
        const text = `${driver_name} has got ${total} in cash. No money moves.`;
        return { button: 'Dismiss', title: 'Remove this ride from the list?', text };
    }
    const outcome = `${driver_name} ${isRelease ? 'can then be paid out' : 'does not get'} ${earnings}.`;
    if (blocks_charge) {
        const button = isRelease ? 'Charge' : 'Waive';
        const text = `The rider pays ${isRelease ? 'the whole bill' : 'nothing'}. ${outcome}`;
        return { button, title: `${button} ${total}?`, text };
    }
    const button = isRelease ? 'Release' : 'Withhold';
    const text = `${outcome} What the rider pays stays as it is; refund it on the page of the trip.`;
    return { button, title: `${button} ${earnings}?`, text };
}

/**
 * Returns the button for one decision.
 * @param {Hold} hold
 * @param {'RELEASE' | 'WITHHOLD'} kind
 * @param {() => void} again
 */
function decide(hold, kind, again) {
    const { driver_id, trip_id } = hold;
    const { button, title, text } = question(hold, kind === 'RELEASE');
    const onclick = async () => {
        const receipt = hold.terminal && (await get(url`/v1/trips/${trip_id}/receipt`).catch(() => ({})));
        const slip = receipt?.terminal_slip
            ? `Slip ${receipt.terminal_slip}`
            : 'The slip, whose number could not be read,';
        const done = await change({
            title,
            text: receipt
                ? `${slip} must show ${money(hold.total_minor ?? 0, hold.currency)}. ${text}`
                : text,
            button,
            danger: kind === 'WITHHOLD',
            fields: [REASON],
            run: ({ reason }, key) =>
                request('POST', url`/v1/drivers/${driver_id}/adjustments`, {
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
        { name: 'Held', kind: 'number', cell: (row) => money(row.amount_minor, row.currency) },
        { name: 'Why', kind: 'wide', cell: holdText },
        {
            name: 'Decision',
            cell: (row) =>
                h(
                    'span',
                    { class: 'line' },
                    decide(row, 'RELEASE', again),
                    row.cash_paid ? null : decide(row, 'WITHHOLD', again),
                ),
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

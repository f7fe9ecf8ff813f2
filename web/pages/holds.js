// The earnings of rides whose fares are not collected yet. Staff confirm the slips of card terminals here.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Hold } from '../dev/types' */

import { get, request } from '../api.js';
import { h, show } from '../dom.js';
import { ago, money, some } from '../format.js';
import { asCurl, change, empty, head, link, REASON, say, table } from '../ui.js';
import { url } from '../url.js';
import { readPages } from './report-parts.js';

const PATH = url('/v1/holds', { limit: 100 });
/** The most holds that are read, and the most that are shown. Slips come first. */
const READ_MAX = 2_000;
const SHOWN_MAX = 100;

/** @param {Hold} hold */
const hasSlip = ({ payment_method }) => payment_method === 'TERMINAL';

/**
 * @param {Hold} hold
 * @param {'RELEASE' | 'WITHHOLD'} kind
 * @param {string | undefined} reason
 * @param {string} key
 */
const endHold = ({ driver_id, trip_id }, kind, reason, key) =>
    request('POST', url('/v1/drivers/{id}/adjustments', { id: driver_id }), {
        body: { kind, trip_id, reason },
        key,
    });

/**
 * Returns the button for one decision.
 * @param {Hold} hold
 * @param {'RELEASE' | 'WITHHOLD'} kind
 * @param {() => void} again
 */
function decide(hold, kind, again) {
    const earnings = money(hold.amount_minor, hold.currency);
    const [button, outcome] =
        kind === 'RELEASE' ? ['Release', 'can then be paid out'] : ['Withhold', 'does not get'];
    const onclick = async () => {
        const done = await change({
            title: `${button} ${earnings}?`,
            text: `${hold.driver_name} ${outcome} ${earnings}. What the rider pays stays as it is.`,
            button,
            danger: kind === 'WITHHOLD',
            fields: [REASON],
            run: ({ reason }, key) => endHold(hold, kind, reason, key),
        });
        if (done) again();
    };
    return h('button', { type: 'button', onclick }, button);
}

/**
 * Releases the holds whose slips staff have seen. A second try skips those that have ended.
 * @param {Hold[]} holds
 */
const confirmSlips = (holds) =>
    change({
        title: `Confirm ${some(holds.length, 'slip')}?`,
        text: "Do this if the terminal's report has each of them. The drivers can then be paid out.",
        button: 'Confirm',
        run: async (_, key) => {
            for (const hold of holds)
                await endHold(hold, 'RELEASE', undefined, `${key}-${hold.trip_id}`).catch((error) => {
                    if (error.problem?.code !== 'HOLD_NOT_FOUND') throw error;
                });
        },
    });

/** @param {Visit} visit */
export async function open({ main, signal }) {
    const again = () => void draw();
    /** The numbers of the slips, by trip. @type {Map<string, string | null | undefined>} */
    const slips = new Map();
    const readSlip = async (/** @type {Hold} */ { trip_id }) => {
        if (!slips.has(trip_id))
            slips.set(
                trip_id,
                (await get(url('/v1/trips/{id}/receipt', { id: trip_id }), { signal })).terminal_slip,
            );
    };
    /** @param {Hold} hold */
    const why = (hold) => {
        const total = money(hold.total_minor ?? 0, hold.currency);
        if (!hasSlip(hold)) return `The rider has not paid the bill of ${total}.`;
        const text = ` Slip ${slips.get(hold.trip_id) ?? '(number not read)'} must show ${total}.`;
        return h('label', h('input', { type: 'checkbox', name: hold.trip_id }), text);
    };
    /** @type {Column<Hold>[]} */
    const columns = [
        { name: 'Driver', kind: 'main', cell: (row) => link(row.driver_id, row.driver_name) },
        { name: 'Trip', cell: (row) => link(row.trip_id) },
        { name: 'Ended', kind: 'number', cell: (row) => ago(row.since_ms) },
        { name: 'Held', kind: 'number', cell: (row) => money(row.amount_minor, row.currency) },
        { name: 'Why', kind: 'wide', cell: why },
        {
            name: 'Decision',
            cell: (row) =>
                h('span', { class: 'line' }, decide(row, 'RELEASE', again), decide(row, 'WITHHOLD', again)),
        },
    ];
    /** @param {Hold[]} holds */
    const slipButtons = (holds) => {
        const tickAll = () => main.querySelectorAll('input').forEach((box) => (box.checked = true));
        const confirm = () => {
            const ticked = holds.filter(({ trip_id }) => main.querySelector(`[name=${trip_id}]:checked`));
            return ticked.length
                ? confirmSlips(ticked).then(again)
                : say('Tick the slips that you have seen.');
        };
        return [
            h('button', { type: 'button', onclick: tickAll }, 'Tick all slips'),
            h('button', { type: 'button', class: 'primary', onclick: confirm }, 'Confirm ticked slips'),
        ];
    };
    const draw = async () => {
        /** @type {{ holds: Hold[], next_cursor: string | null, partial: boolean }} */
        const { holds, next_cursor, partial } = await readPages(PATH, 'holds', signal, { enough: READ_MAX });
        holds.sort((a, b) => Number(hasSlip(b)) - Number(hasSlip(a)) || a.since_ms - b.since_ms);
        const hasMore = holds.splice(SHOWN_MAX).length > 0 || next_cursor;
        await Promise.allSettled(holds.filter(hasSlip).map(readSlip));
        if (signal.aborted) return;
        show(
            main,
            head({
                title: 'Held earnings',
                actions: [...(holds.some(hasSlip) ? slipButtons(holds) : []), asCurl(PATH)],
            }),
            partial ? h('p', { class: 'note' }, 'A part of the cluster did not respond.') : null,
            h(
                'div',
                { class: 'list' },
                holds.length
                    ? table('Held earnings', columns, holds, { key: (row) => row.trip_id })
                    : empty('No earnings are held.', 'They are held until the fare is collected.'),
            ),
            hasMore ? h('p', { class: 'faint' }, 'Further ones appear when these are decided.') : null,
        );
    };
    await draw();
}

// The bills that wait or have failed. Those that only the office can move on come first.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Payment } from '../dev/types' */

import { get } from '../api.js';
import { h, show } from '../dom.js';
import { ago, money } from '../format.js';
import { loadNames, nameOf, remember } from '../names.js';
import { paymentText, reviewText } from '../reasons.js';
import { mayOpen } from '../role.js';
import { readEach } from '../settings/store.js';
import { asCurl, empty, head, link, table } from '../ui.js';
import { url } from '../url.js';
import { billChanges } from './bill-actions.js';
import { buttonsFor } from './booking-actions.js';
import { readPages } from './report-parts.js';

const PATH = url('/v1/payments', { limit: 200 });
/** The most payments that are read, and the most urgent ones that are shown. */
const READ_MAX = 5_000;
const SHOWN_MAX = 100;

/** Objections come first, then other bills without a deadline. Debts come last. @param {Payment} bill */
const rank = ({ status, objected, charge_at_ms, raise }) =>
    objected ? 0 : status === 'FAILED' ? 3 : charge_at_ms || raise ? 2 : 1;

/** @param {Visit} visit */
export async function open({ main, signal }) {
    const again = () => void draw();
    // Accountants may open neither a booking nor a rider.
    const opens = mayOpen('desk');
    const rideOf = (/** @type {Payment} */ { booking_id, trip_id, rider_id }) =>
        link(opens ? booking_id : trip_id, nameOf(rider_id));
    const readName = async (/** @type {Payment} */ { rider_id, trip_id: id }) => {
        if (nameOf(rider_id)) return;
        const options = { signal, retry_timeout_ms: 0 };
        const receipt = await get(url('/v1/trips/{id}/receipt', { id }), options).catch(() => null);
        if (receipt?.rider) remember(rider_id, receipt.rider);
    };
    const decisions = (/** @type {Payment} */ row) =>
        buttonsFor(
            billChanges(row, row.sponsor ? 'the sponsor' : nameOf(row.rider_id) || 'the rider'),
            again,
        );
    /** @type {Column<Payment>[]} */
    const columns = [
        { name: 'Ride', kind: 'main', cell: rideOf },
        { name: 'Ended', kind: 'number', cell: (row) => ago(row.opened_at_ms) },
        { name: 'Amount', kind: 'number', cell: (row) => money(row.total_minor, row.currency) },
        {
            name: 'Why',
            kind: 'wide',
            cell: (row) =>
                `${row.sponsor ? "A sponsor's share. " : ''}${paymentText(row)}. ${reviewText(row.review_reason)}`,
        },
        { name: 'Decision', cell: (row) => h('span', { class: 'line' }, ...decisions(row)) },
    ];
    const draw = async () => {
        /** @type {{ payments: Payment[], next_cursor: string | null, partial: boolean }} */
        const { payments, next_cursor, partial } = await readPages(PATH, 'payments', signal, {
            enough: READ_MAX,
        });
        const bills = payments
            .filter(({ status, tip }) => status !== 'PROCESSING' && !tip)
            .sort((a, b) => rank(a) - rank(b) || a.opened_at_ms - b.opened_at_ms);
        const hasMore = bills.splice(SHOWN_MAX).length > 0 || next_cursor;
        if (opens)
            await loadNames(
                bills.map((bill) => bill.rider_id),
                signal,
            );
        else await readEach(bills, readName);
        if (signal.aborted) return;
        show(
            main,
            head({ title: 'Unpaid bills', actions: [asCurl(PATH)] }),
            partial ? h('p', { class: 'note' }, 'A part of the cluster did not respond.') : null,
            h(
                'div',
                { class: 'list' },
                bills.length
                    ? table('Unpaid bills', columns, bills, { key: (row) => row.payment_id })
                    : empty('No bill waits or has failed.'),
            ),
            hasMore ? h('p', { class: 'faint' }, 'Further ones appear when these are decided.') : null,
        );
    };
    await draw();
}

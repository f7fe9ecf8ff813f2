// Reports for printing: a driver's statement, the bill of an account, and the receipt of a trip.

/** @import { Child } from '../dom.js' */
/** @import { Visit, Column } from '../ui.js' */
/** @import { DaybookRow, Payment, Receipt, Statement, StatementEntry } from '../dev/types' */
/** @import { City } from './report-parts.js' */
/**
 * What a report has read: its sheet, and the same as CSV.
 * @typedef {(id: string, query: URLSearchParams, city: City, signal: AbortSignal) =>
 *     Promise<{ sheet: Child[], file: () => string }>} Paper
 */

import { get } from '../api.js';
import { csv } from '../csv.js';
import { h } from '../dom.js';
import { dateAndTime, money, some } from '../format.js';
import { amountRow, letterhead, receiptView } from '../receipt.js';
import { readEach } from '../settings/store.js';
import { empty, failure, head, table } from '../ui.js';
import { url } from '../url.js';
import { raiseChanges } from './bill-actions.js';
import { buttonsFor } from './booking-actions.js';
import * as parts from './report-parts.js';

const { byCurrency, METHODS, periodText, readPages, sum } = parts;

/** The names of the entries of a statement. @type {Record<StatementEntry['kind'], string>} */
const KINDS = {
    RIDE: 'Ride',
    CREDIT: 'Credit',
    DEBIT: 'Debit',
    PAYOUT: 'Paid out',
    DEPOSIT: 'Paid in',
    RELEASE: 'Earnings released',
    WITHHOLD: 'Earnings withheld',
    REDUCTION: 'Bill reduced',
    TIP: 'Tip after the ride',
    RAISE: 'Bill raised',
    LATE_RIDE: 'Ride after a cancellation',
    SPONSOR: 'Paid by a sponsor',
    CASH_KEPT: 'Cash received later',
    REVERSAL: 'Billed in another region',
};

/** Returns the sums below a table. @param {Child[]} rows */
const sums = (...rows) => h('div', { class: 'receipt sums' }, h('table', h('tbody', ...rows)));

/** @param {StatementEntry[]} entries of one currency, oldest first @param {string} currency */
function statementSums(entries, currency) {
    const [first, last] = [entries[0], entries.at(-1)];
    if (!first || !last) return null;
    const change = (/** @type {string[]} */ ...kinds) =>
        sum(entries, (it) => (kinds.includes(it.kind) ? it.change_minor : 0));
    // Others pay the driver for the rides whose fares they collect.
    const earned = sum(entries, (it) => (it.payment_method === 'EXTERNAL' ? 0 : it.driver_minor));
    /** @type {[string, number][]} */
    const changes = [
        ['Earned with rides', earned],
        ['Cash kept by the driver', change('RIDE', 'CASH_KEPT') - earned],
        ['Tips after rides', change('TIP')],
        ['Raised bills', change('RAISE')],
        ['Rides after cancellations', change('LATE_RIDE')],
        ['Paid by sponsors', change('SPONSOR')],
        ['Reduced bills', change('REDUCTION', 'REVERSAL')],
        ['Credits and debits', change('CREDIT', 'DEBIT', 'WITHHOLD')],
        ['Paid out', change('PAYOUT')],
        ['Paid in', change('DEPOSIT')],
    ];
    return sums(
        amountRow('Opening balance', first.balance_minor - first.change_minor, currency),
        ...changes.map(([name, minor]) => (minor ? amountRow(name, minor, currency) : null)),
        closingRow(last),
    );
}

/** @param {StatementEntry} last */
const closingRow = ({ balance_minor: minor, currency }) =>
    amountRow(minor < 0 ? 'The driver owes' : 'Owed to the driver', Math.abs(minor), currency, 'total');

/**
 * Returns the sums of days without an entry, from the last one before them.
 * @param {string} id of the driver
 * @param {URLSearchParams} query
 * @param {AbortSignal} signal
 */
async function unchangedBalance(id, query, signal) {
    const path = url('/v1/drivers/{id}/statement', { id, to: query.get('to'), limit: 10 });
    /** @type {Statement} */
    const { entries } = await readPages(path, 'entries', signal, { enough: 1 });
    const [last] = entries;
    return last && sums(amountRow('Opening balance', last.balance_minor, last.currency), closingRow(last));
}

/** The end of a trip's id tells rides of one minute apart. A receipt has the whole id. */
const ID_END = 6;

/**
 * Returns the trip of an entry. The charge for a refund has it only in its reason.
 * @param {StatementEntry} entry
 */
const tripOf = ({ trip_id, reason }) => trip_id ?? / of (trp_\w+)$/.exec(reason ?? '')?.[1];

/**
 * Returns when the rides that the entries concern have ended, by their trips. One that is before these days
 * and has no receipt any more is missing.
 * @param {StatementEntry[]} entries
 * @param {AbortSignal} signal
 */
async function rideTimes(entries, signal) {
    const rides = entries.filter(({ kind }) => kind === 'RIDE');
    const times = new Map(rides.map((ride) => [tripOf(ride), ride.at_ms]));
    const earlier = [...new Set(entries.flatMap((it) => tripOf(it) ?? []))].filter((id) => !times.has(id));
    await readEach(earlier, async (id) => {
        const options = { signal, retry_timeout_ms: 0 };
        const receipt = await get(url('/v1/trips/{id}/receipt', { id }), options).catch(() => null);
        if (receipt) times.set(id, receipt.ended_at_ms);
    });
    return times;
}

/**
 * Returns true for a cash ride whose driver got no cash. Cash that they keep would lower the change.
 * @param {StatementEntry} entry
 */
const isUnpaidCash = ({ payment_method, is_fee, total_minor, driver_minor, change_minor }) =>
    payment_method === 'CASH' && !is_fee && !!total_minor && change_minor === driver_minor;

/** @type {Paper} */
async function statement(driver, query, _, signal) {
    const path = url('/v1/drivers/{id}/statement', {
        id: driver,
        from: query.get('from'),
        to: query.get('to'),
        limit: 50,
    });
    /** @type {Statement} */
    const found = await readPages(path, 'entries', signal);
    const entries = found.entries.reverse();
    /**
     * @type {(name: string, of: (row: StatementEntry) => number | null | undefined) =>
     *     Column<StatementEntry>}
     */
    const amount = (name, of) => ({
        name,
        kind: 'number',
        cell: (row) => (typeof of(row) === 'number' ? money(of(row) ?? 0, row.currency) : null),
    });
    const times = await rideTimes(entries, signal);
    /** @param {StatementEntry} entry */
    const what = (entry) => {
        const { kind, is_fee, payment_method, reason } = entry;
        const method = payment_method ? `, ${(METHODS[payment_method] ?? '').toLowerCase()}` : '';
        const trip = tripOf(entry);
        const ride_ms = trip && kind !== 'RIDE' && times.get(trip);
        const when = ride_ms ? ` of ${dateAndTime(ride_ms, found.time_zone)}` : '';
        return h(
            'span',
            (is_fee ? 'Cancellation fee' : KINDS[kind]) + method,
            isUnpaidCash(entry) && ', not paid in the car',
            h('small', reason?.replace(/ of trp_\w+$/, '')),
            trip && h('small', `Trip …${trip.slice(-ID_END)}${when}`),
        );
    };
    /** @type {Column<StatementEntry>[]} */
    const columns = [
        {
            name: 'Time',
            cell: (row) => h('span', { class: 'when' }, dateAndTime(row.at_ms, found.time_zone)),
        },
        { name: 'Entry', cell: what },
        amount('Fare', (row) => row.total_minor),
        amount('Earned', (row) => row.driver_minor),
        amount('Change', (row) => row.change_minor),
        amount('Balance', (row) => row.balance_minor),
    ];
    const today = found.balances.map(({ balance_minor, held_minor, currency }) => {
        const held = held_minor ? `, of which ${money(held_minor, currency)} cannot be paid out yet` : '';
        return ` Today it is ${money(balance_minor, currency)}${held}.`;
    });
    const sheet = [
        letterhead(`Statement for ${found.driver}`, periodText(query), found.seller),
        entries.length ? table('Entries', columns, entries) : empty('Nothing was posted in these days.'),
        ...byCurrency(entries).map(({ rows, currency }) => statementSums(rows, currency)),
        entries.length ? null : await unchangedBalance(driver, query, signal),
        h('p', { class: 'small-print' }, 'The balance is what the firm owes the driver.', ...today),
    ];
    const inFile = {
        ...parts.timeColumns(found.time_zone),
        ...parts.plainColumns('kind', 'payment_method', 'reason', 'trip_id', 'currency'),
        ...parts.amountColumns('total', 'driver', 'change', 'balance'),
    };
    return { sheet, file: () => csv(inFile, entries) };
}

/** @type {Paper} */
async function bill(rider_id, query, city, signal) {
    const filters = { rider_id, city: Number(city.id), from: query.get('from'), to: query.get('to') };
    const path = url('/v1/daybook', { ...filters, payment_method: 'ACCOUNT', limit: 500 });
    /** @type {{ rows: DaybookRow[], time_zone: string }} */
    const { rows: all, time_zone } = await readPages(path, 'rows', signal);
    const charged = all.filter((row) => row.total_minor !== 0).reverse();
    /** @param {DaybookRow} row */
    const what = (row) =>
        h(
            'span',
            parts.way(row),
            row.outcome === 'COMPLETED' ? null : h('small', parts.OUTCOMES[row.outcome]),
        );
    /** @type {Column<DaybookRow>[]} */
    const columns = [
        { name: 'Time', cell: (row) => h('span', { class: 'when' }, dateAndTime(row.at_ms, time_zone)) },
        { name: 'Reference', cell: (row) => row.reference },
        { name: 'Passenger', cell: (row) => row.passenger ?? (row.sponsor_id && row.rider) },
        { name: 'Ride', cell: what },
        { name: 'Amount', kind: 'number', cell: (row) => money(row.total_minor, row.currency) },
    ];
    const total = (/** @type {{ rows: DaybookRow[], currency: string }} */ { rows, currency }) => {
        const raises = rows.filter((row) => row.outcome === 'RAISE');
        const refunds = rows.filter((row) => row.total_minor < 0);
        const rides = rows.filter((row) => row.total_minor > 0 && row.outcome !== 'RAISE');
        const of = (/** @type {DaybookRow[]} */ some) => sum(some, (row) => row.total_minor);
        return sums(
            amountRow(some(rides.length, 'ride'), of(rides), currency),
            raises.length ? amountRow('Added later', of(raises), currency) : null,
            refunds.length ? amountRow('Refunds', of(refunds), currency) : null,
            amountRow('To pay', of(rows), currency, 'total'),
            amountRow(
                'Tax in that amount',
                sum(rows, (row) => row.tax_minor),
                currency,
                'aside',
            ),
        );
    };
    // A row may name the employee whom the account has sponsored, and accountants cannot read riders.
    const byAccount = url('/v1/daybook/totals', { ...filters, payment_method: 'ACCOUNT', by: 'account' });
    const name = (await get(byAccount, { signal })).totals[0]?.name;
    const sheet = [
        letterhead(name ? `Rides of ${name}` : 'Rides on account', periodText(query), city.seller),
        charged.length ? table('Rides', columns, charged) : empty('Nothing was charged in these days.'),
        ...byCurrency(charged).map(total),
        h('p', { class: 'small-print' }, 'This list is not a fiscal invoice.'),
    ];
    // The file goes to the customer, who must not see the shares of driver and firm.
    const inFile = {
        ...parts.timeColumns(time_zone),
        ...parts.plainColumns('outcome', 'reference', 'passenger', 'pickup_address', 'destination_address'),
        ...parts.plainColumns('trip_id', 'currency'),
        ...parts.amountColumns('total', 'tax'),
    };
    return { sheet, file: () => csv(inFile, charged) };
}

/**
 * Returns the receipt of a trip, and the payment of its bill if that is paid.
 * @param {string} trip
 * @param {AbortSignal} signal
 */
async function readReceipt(trip, signal) {
    /** @type {Receipt} */
    const receipt = await get(url('/v1/trips/{id}/receipt', { id: trip }), { signal });
    const id = receipt.payment_status === 'PAID' && receipt.payment_id;
    /** @type {Payment | null} */
    const payment = id ? await get(url('/v1/payments/{id}', { id }), { signal }) : null;
    return { receipt, payment };
}

/**
 * The reports about some days, by the second part of their address.
 * @type {Record<string, [string, Paper]>}
 */
const PAPERS = { statement: ['Statement', statement], bill: ['Bill', bill] };

/** Opens an address such as `#/reports/statement/DRIVER`. @param {Visit} visit */
export async function open({ main, signal, id: kind, query }) {
    const id = location.hash.split(/[/?]/)[3] ?? '';
    const above = h('a', { href: '#/reports' }, 'Reports');
    const print = h('button', { type: 'button', class: 'primary', onclick: () => window.print() }, 'Print');
    const paper = PAPERS[kind];
    if (!paper) {
        const again = () => void draw().catch((error) => main.replaceChildren(failure(error, again)));
        const draw = async () => {
            const { receipt, payment } = await readReceipt(id, signal);
            if (signal.aborted) return;
            // Accountants cannot open the page of a ride.
            const changes = payment ? raiseChanges(payment, receipt.rider || 'the rider', receipt) : [];
            const actions = [...buttonsFor(changes, again), print];
            main.replaceChildren(head({ title: 'Receipt', above, actions }), receiptView(receipt));
        };
        return draw();
    }
    const [title, read] = paper;
    const cities = await parts.readCities(signal);
    const city = () => cities.find(({ id }) => id === query.get('city')) ?? cities[0];
    query.set('city', city().id);
    const [place, turn] = [h('div'), parts.latest(signal)];
    const load = async (/** @type {AbortSignal} */ signal) => [
        h('article', { class: 'paper' }, ...(await read(id, query, city(), signal)).sheet),
    ];
    const draw = () => parts.replaceWith(place, turn(), load, draw);
    const save = parts.csvButton(async () => [
        parts.fileName(kind, query),
        (await read(id, query, city(), signal)).file(),
    ]);
    const options = { timeZone: () => city().time_zone, period: 'This month', changed: draw };
    const controls = parts.controls(query, options, kind === 'bill' ? parts.cityChoice(cities) : []);
    main.replaceChildren(head({ title, above, actions: [save, print] }), controls, place);
    await draw();
}

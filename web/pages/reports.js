// The rides of some days, and their totals by day, driver and account.

/** @import { Child } from '../dom.js' */
/** @import { Visit, Column } from '../ui.js' */
/** @import { DaybookRow, DaybookTotal, ListedDriver } from '../dev/types' */

import { csv } from '../csv.js';
import { h, show } from '../dom.js';
import { dateAndTime, distance, duration, money, number, some, words } from '../format.js';
import { reviewText } from '../reasons.js';
import { hasRole } from '../role.js';
import { card, empty, failure, head, link, single, table } from '../ui.js';
import { url } from '../url.js';
import * as parts from './report-parts.js';
import { serviceCharts } from './service-chart.js';

const { byCurrency, dateText, METHODS, OUTCOMES, readPages, readTotals, sum } = parts;

/** The views by the value of `by`. @type {Record<string, string>} */
const VIEWS = { '': 'Rides', day: 'By day', hour: 'Service', driver: 'By driver', account: 'By account' };
/** The parameters of the address that go to the API. */
const FILTERS = ['city', 'from', 'to', 'driver_id', 'outcome', 'payment_method', 'for_review'];
/** @type {[string, string][]} */
const MARKS = [
    ['', 'All rides'],
    ['true', 'Marked rides'],
    ['false', 'Other rides'],
];
/** The fewest rows that are shown at first, and that "Show more" adds. */
const SHOWN = 50;
/** The most drivers to choose from. In a larger fleet, a driver's rides are opened from "By driver". */
const DRIVERS_MAX = 1_000;
/** The most totals in a table. A browser would need minutes to draw those of 100,000 drivers. */
const TOTALS_MAX = 1_000;
/** A chart with more days has no room for their amounts. */
const LABELLED_MAX = 14;

/**
 * Returns the address of this page with other parameters.
 * @param {URLSearchParams} query
 * @param {Record<string, string>} changes
 */
function address(query, changes) {
    const all = Object.entries({ ...Object.fromEntries(query), ...changes });
    return `#/reports?${new URLSearchParams(all.filter(([, value]) => value))}`;
}

/**
 * Returns the most important sums, for each currency.
 * @param {DaybookTotal[]} totals
 * @param {boolean} hasAll false for totals by person, which lack most of the bookings that were lost
 */
function figures(totals, hasAll) {
    const figure = (/** @type {string} */ value, /** @type {string} */ name) =>
        h('span', h('b', value), name);
    return byCurrency(totals).map(({ currency, rows }) => {
        const amount = (/** @type {(row: DaybookTotal) => number} */ of) => money(sum(rows, of), currency);
        const [cancelled, expired] = [sum(rows, (it) => it.cancelled), sum(rows, (it) => it.expired)];
        /** @type {[string, string][]} */
        const all = [
            [amount((it) => it.total_minor), 'takings'],
            [amount((it) => it.driver_minor), 'to drivers'],
            [amount((it) => it.platform_minor), 'commission'],
            [amount((it) => it.tax_minor), 'tax'],
            [amount((it) => it.corrections_minor), 'corrections'],
            [number(sum(rows, (it) => it.completed)), 'completed'],
        ];
        if (hasAll) all.push([number(cancelled), 'cancelled'], [number(expired), 'without a driver']);
        return h('div', { class: 'figures' }, ...all.map((it) => figure(...it)));
    });
}

/** @param {DaybookRow} row */
function paymentOf({ payment_method, payment_status, paid_by, total_minor, review_reason }) {
    if (total_minor === 0 && !review_reason) return null;
    const isOpen = ['WAITING', 'PROCESSING', 'FAILED'].includes(payment_status ?? '');
    return h(
        'span',
        METHODS[payment_method ?? ''] ?? payment_method,
        isOpen ? h('small', { class: 'bad' }, 'not paid yet') : null,
        payment_status === 'WRITTEN_OFF' ? h('small', 'written off') : null,
        review_reason && h('small', { title: reviewText(review_reason) }, `marked: ${words(review_reason)}`),
        paid_by && h('small', paid_by === 'CASH' ? 'paid later in cash' : 'paid later by card'),
    );
}

/** Returns what a row changes. Some change only the cash, or a driver's earnings. @param {DaybookRow} row */
function amountOf({ total_minor, driver_minor, cash_minor, currency }) {
    if (total_minor) return money(total_minor, currency);
    const [minor, what] = driver_minor ? [driver_minor, 'to the driver'] : [cash_minor, 'in cash'];
    return minor ? h('span', money(minor, currency), h('small', what)) : null;
}

/** @param {DaybookRow[]} rows @param {string} zone */
function ridesTable(rows, zone) {
    const timeOf = (/** @type {DaybookRow} */ { booking_id, at_ms }) =>
        booking_id ? link(booking_id, dateAndTime(at_ms, zone)) : dateAndTime(at_ms, zone);
    /** @type {Column<DaybookRow>[]} */
    const columns = [
        { name: 'Time', kind: 'main', cell: (row) => h('span', { class: 'when' }, timeOf(row)) },
        {
            name: 'Customer',
            cell: ({ rider_id, rider, passenger, reference }) =>
                rider_id &&
                h('span', rider ?? 'Erased', h('small', [passenger, reference].filter(Boolean).join(', '))),
        },
        { name: 'Ride', kind: 'wide', cell: parts.way },
        {
            name: 'Driver',
            cell: (row) => (row.driver_id ? link(row.driver_id, row.driver ?? 'Erased') : null),
        },
        { name: 'Outcome', cell: (row) => OUTCOMES[row.outcome] },
        { name: 'Payment', cell: paymentOf },
        { name: 'Amount', kind: 'number', cell: amountOf },
        {
            name: 'To print',
            kind: 'number',
            cell: ({ trip_id, total_minor }) =>
                trip_id && total_minor ? h('a', { href: `#/reports/receipt/${trip_id}` }, 'Receipt') : null,
        },
    ];
    const key = (/** @type {DaybookRow} */ row) =>
        `${row.at_ms}.${row.booking_id ?? row.driver_id}.${row.outcome}`;
    return table('Rides', columns, rows, {
        key,
        faint: (row) => !row.total_minor && !row.driver_minor && !row.cash_minor,
    });
}

/** Returns each day of a query, also those without rides. @param {URLSearchParams} query */
function datesOf(query) {
    const dates = [query.get('from') ?? ''];
    while (dates.length < parts.DAYS_MAX && dates.at(-1) !== query.get('to'))
        dates.push(parts.later(dates.at(-1) ?? '', 1));
    return dates;
}

/**
 * Returns a column for each day.
 * @param {DaybookTotal[]} totals
 * @param {URLSearchParams} query
 */
function charts(totals, query) {
    const dates = datesOf(query);
    return byCurrency(totals).map(({ currency, rows }) => {
        const highest = Math.max(1, ...rows.map((row) => row.total_minor));
        const isShort = dates.length <= LABELLED_MAX;
        const column = (/** @type {string} */ date) => {
            const minor = rows.find((row) => row.key === date)?.total_minor ?? 0;
            return h(
                'div',
                { title: `${dateText(date)}: ${money(minor, currency)}` },
                minor && (isShort || minor === highest) ? h('b', money(minor, currency)) : null,
                h('i', { vars: { '--share': Math.max(0, minor) / highest } }),
                h(
                    'span',
                    dateText(date, isShort ? { weekday: 'short', day: 'numeric' } : { day: 'numeric' }),
                ),
            );
        };
        const label = 'The takings of each day. The table below has the amounts.';
        return card(
            'Takings',
            h('div', { class: 'day-chart', role: 'img', 'aria-label': label }, ...dates.map(column)),
        );
    });
}

/** @param {DaybookTotal[]} totals @param {string} by @param {URLSearchParams} query */
function totalsTable(totals, by, query) {
    const highest = totals.reduce((most, row) => Math.max(most, row.total_minor), 1);
    const days = new URLSearchParams([...query].filter(([name]) => ['city', 'from', 'to'].includes(name)));
    /** @param {DaybookTotal} row */
    const title = ({ key, name = 'Erased' }) => {
        if (by === 'account') return name;
        if (by === 'driver') return h('a', { href: address(query, { by: '', driver_id: key }) }, name);
        const text = dateText(key, { weekday: 'short', day: 'numeric', month: 'short' });
        return h('a', { href: address(query, { by: '', from: key, to: key }) }, text);
    };
    /** @type {(name: string, of: (row: DaybookTotal) => number) => Column<DaybookTotal>} */
    const amount = (name, of) => ({ name, kind: 'number', cell: (row) => money(of(row), row.currency) });
    const paper = by === 'driver' ? 'Statement' : 'Bill';
    /** @type {(Column<DaybookTotal> | false)[]} */
    const columns = [
        { name: { day: 'Day', driver: 'Driver' }[by] ?? 'Account', kind: 'main', cell: title },
        { name: 'Rides', kind: 'number', cell: (row) => number(row.completed) },
        by === 'day' && { name: 'Cancelled', kind: 'number', cell: (row) => number(row.cancelled) },
        by === 'driver' && {
            name: 'Gave up',
            kind: 'number',
            cell: (row) => number(row.cancelled_by_driver ?? 0),
        },
        by === 'day' && { name: 'No driver', kind: 'number', cell: (row) => number(row.expired) },
        {
            name: 'Mean wait',
            kind: 'number',
            cell: ({ mean_wait_sec: s }) => (typeof s === 'number' ? duration(s) : null),
        },
        { name: 'Distance', kind: 'number', cell: (row) => distance(row.distance_m) },
        by === 'day' && amount('In cash', (row) => row.cash_minor),
        by === 'driver' && amount('In cash', (row) => row.cash_minor - (row.office_cash_minor ?? 0)),
        by !== 'account' && amount('To drivers', (row) => row.driver_minor),
        by !== 'account' && amount('Commission', (row) => row.platform_minor),
        amount('Tax', (row) => row.tax_minor),
        by !== 'account' && amount('Corrections', (row) => row.corrections_minor),
        amount('Takings', (row) => row.total_minor),
        by !== 'day' && {
            name: 'Share',
            cell: (row) =>
                h('i', { class: 'share-bar', vars: { '--share': Math.max(0, row.total_minor) / highest } }),
        },
        (by === 'account' || (by === 'driver' && hasRole('support', 'accountant'))) && {
            name: 'To print',
            kind: 'number',
            cell: ({ key, name }) =>
                name && h('a', { href: `#/reports/${paper.toLowerCase()}/${key}?${days}` }, paper),
        },
    ];
    const rows =
        by === 'day' ? [...totals].reverse() : [...totals].sort((a, b) => b.total_minor - a.total_minor);
    const shown = columns.filter((column) => column !== false);
    const note = `The highest ${number(TOTALS_MAX)} of ${number(rows.length)}. The CSV file has all.`;
    return h(
        'div',
        { class: 'list' },
        table(VIEWS[by] ?? '', shown, rows.slice(0, TOTALS_MAX), { key: (row) => row.key + row.currency }),
        rows.length > TOTALS_MAX ? h('footer', h('span', { class: 'faint' }, note)) : null,
    );
}

/** @param {DaybookTotal[]} totals @param {string} by */
function totalsCsv(totals, by) {
    const columns = {
        [by]: (/** @type {DaybookTotal} */ row) => row.key,
        ...(by === 'day' || by === 'hour' ? {} : parts.plainColumns('name')),
        ...parts.plainColumns('completed', 'cancelled', 'expired', 'mean_wait_sec', 'distance_m', 'currency'),
        ...parts.amountColumns('total', 'tax', 'platform', 'driver', 'corrections', 'tip', 'cash'),
        ...parts.amountColumns('office_cash', 'adjustments'),
        ...parts.plainColumns('cancelled_by_driver'),
    };
    return csv(columns, totals);
}

/** Returns the drivers to choose from. @param {AbortSignal} signal @returns {Promise<[string, string][]>} */
async function driverOptions(signal) {
    /** @type {{ drivers: ListedDriver[] }} */
    const { drivers } = await readPages(url('/v1/drivers', { limit: 200 }), 'drivers', signal, {
        enough: DRIVERS_MAX,
    });
    return drivers.sort((a, b) => a.name.localeCompare(b.name)).map((it) => [it.driver_id, it.name]);
}

/** @param {Visit} visit */
export async function open({ main, signal, query }) {
    const [cities, drivers] = await Promise.all([parts.readCities(signal), driverOptions(signal)]);
    const city = () => cities.find(({ id }) => id === query.get('city')) ?? cities[0];
    query.set('city', city().id);
    const chosen = query.get('driver_id');
    if (chosen && !drivers.some(([id]) => id === chosen)) drivers.push([chosen, chosen]);
    const by = Object.keys(VIEWS).find((name) => name === query.get('by')) ?? '';
    const filters = () => Object.fromEntries([...query].filter(([name]) => FILTERS.includes(name)));
    const report = h('div');
    const turn = parts.latest(signal);

    /** Returns the list of rides, which grows on request. @param {AbortSignal} signal */
    const rides = async (signal) => {
        const [path, place] = [
            url('/v1/daybook', { ...filters(), limit: SHOWN }),
            h('div', { class: 'list' }),
        ];
        /** @type {{ rows: DaybookRow[], next_cursor?: string | null }} */
        let known = { rows: [] };
        const more = async () => {
            const page = await readPages(path, 'rows', signal, { cursor: known.next_cursor, enough: SHOWN });
            known = { ...page, rows: [...known.rows, ...page.rows] };
            const button = known.next_cursor && h('button', { type: 'button', onclick }, 'Show more');
            const count = h('span', { class: 'faint' }, some(known.rows.length, 'row'));
            show(place, ridesTable(known.rows, page.time_zone), h('footer', button, count));
        };
        const onclick = single(() => more().catch((error) => void place.append(failure(error))));
        await more();
        return place;
    };
    /** @param {AbortSignal} signal @returns {Promise<Child[]>} */
    const load = async (signal) => {
        const [totals, list] = await Promise.all([
            readTotals({ ...filters(), by: by || 'day' }, signal, parts.progressIn(report, signal)),
            by ? null : rides(signal),
        ]);
        const tab = (/** @type {[string, string]} */ [name, text]) =>
            h('a', { href: address(query, { by: name }), 'aria-current': name === by ? 'page' : null }, text);
        const tabs = h(
            'nav',
            { class: 'choices', 'aria-label': 'Reports' },
            ...Object.entries(VIEWS).map(tab),
        );
        const top = [
            h('div', { class: 'filters' }, tabs),
            ...figures(totals, ['', 'day', 'hour'].includes(by)),
        ];
        if (!totals.length)
            return [...top, empty('No such rides in these days.', 'A ride appears here when it has ended.')];
        if (by === 'hour') return [...top, ...serviceCharts(totals, datesOf(query))];
        const content = list ?? totalsTable(totals, by, query);
        return [...top, ...(by === 'day' ? charts(totals, query) : []), content];
    };
    const draw = () => parts.replaceWith(report, turn(), load, draw);

    const save = parts.csvButton(async (progress) => {
        const name = parts.fileName(by ? `totals-by-${by}` : 'rides', query);
        if (by) return [name, totalsCsv(await readTotals({ ...filters(), by }, signal, progress), by)];
        const { rows, time_zone } = await readPages(
            url('/v1/daybook', { ...filters(), limit: 500 }),
            'rows',
            signal,
        );
        return [name, parts.rowsCsv(rows, time_zone)];
    });
    const options = { timeZone: () => city().time_zone, period: 'Last 7 days', changed: draw };
    const controls = parts.controls(query, options, [
        ...parts.cityChoice(cities),
        ['driver_id', 'Driver', [['', 'All drivers'], ...drivers]],
        ['outcome', 'Outcome', [['', 'All outcomes'], ...Object.entries(OUTCOMES)]],
        ['payment_method', 'Payment', [['', 'All methods'], ...Object.entries(METHODS)]],
        ['for_review', 'Marked', MARKS],
    ]);
    main.replaceChildren(head({ title: 'Reports', actions: [save] }), controls, report);
    await draw();
}

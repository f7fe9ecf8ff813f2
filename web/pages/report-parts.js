// What the pages of reports share: cities, the choice of days, reading all pages, and the rows as CSV.

/** @import { Url } from '../url.js' */
/** @import { Child } from '../dom.js' */
/** @import { Cell } from '../csv.js' */
/** @import { DaybookRow, DaybookTotal, Seller } from '../dev/types' */
/** @typedef {{ id: string, name: string, time_zone: string, currency?: string, seller?: Seller }} City */

import { get } from '../api.js';
import { csv, download } from '../csv.js';
import { h } from '../dom.js';
import { sentence, typed } from '../format.js';
import { failure, say } from '../ui.js';
import { url } from '../url.js';

const DAY_MS = 86_400_000;
/** The most days of a report, as the API has it. */
export const DAYS_MAX = 31;
/** The most rows that a page of totals adds up, as the API has it. */
const TOTAL_ROWS_MAX = 1_000_000;

/** The names of payment methods. @type {Record<string, string>} */
export const METHODS = {
    CASH: 'Cash',
    CARD: 'Card',
    WALLET: 'Wallet',
    ACCOUNT: 'Account',
    TERMINAL: 'Card terminal',
    EXTERNAL: 'Collected by others',
    PROMOTION: 'Promotion',
};

/** The names of outcomes. @type {Record<DaybookRow['outcome'], string>} */
export const OUTCOMES = {
    COMPLETED: 'Completed',
    CANCELLED: 'Cancelled',
    NO_SHOW: 'No-show',
    EXPIRED: 'No driver found',
    REPLACED: 'Booked again',
    REFUND: 'Refund',
    WRITE_OFF: 'Write-off',
    CORRECTION: 'Dispute or correction',
    TIP: 'Tip after the ride',
    RAISE: 'Bill raised',
    LATE_RIDE: 'Ride after a cancellation',
    SPONSOR: 'Sponsor’s share',
    CASH_PAYMENT: 'Paid later in cash',
    CREDIT: 'Credit to the driver',
    DEBIT: 'Charge to the driver',
    WITHHOLD: 'Earnings withheld',
    REDUCTION: 'Earnings reduced',
};

/**
 * Returns all cities. A cluster without city documents has one, whose time zone is UTC.
 * @param {AbortSignal} signal
 * @returns {Promise<[City, ...City[]]>}
 */
export async function readCities(signal) {
    /** @type {{ documents: { name: string }[] }} */
    const { documents } = await get(url('/v1/documents'), { signal });
    const read = async (/** @type {{ name: string }} */ { name }) => ({
        .../** @type {any} */ ((await get(url('/v1/documents/{name}', { name }), { signal })).body),
        id: name.slice('city.'.length),
    });
    const cities = await Promise.all(documents.filter(({ name }) => name.startsWith('city.')).map(read));
    const [first = { id: '1', name: '', time_zone: 'UTC' }, ...others] = cities.filter(({ name }) => name);
    return [first, ...others];
}

/**
 * Returns the field for the city, for {@link controls}. One city needs none.
 * @param {City[]} cities
 * @returns {[string, string, [string, string][]][]}
 */
export const cityChoice = (cities) =>
    cities.length > 1 ? [['city', 'City', cities.map(({ id, name }) => [id, name])]] : [];

/** Returns a date, such as `2026-12-20`, some days later. @param {string} date @param {number} days */
export const later = (date, days) => new Date(Date.parse(date) + days * DAY_MS).toISOString().slice(0, 10);

/** Returns a date for people. @param {string} date @param {Intl.DateTimeFormatOptions} parts */
export const dateText = (date, parts = { dateStyle: 'medium' }) =>
    new Date(date).toLocaleDateString(undefined, { ...parts, timeZone: 'UTC' });

/** Returns the days of a query in words. @param {URLSearchParams} query */
export const periodText = (query) =>
    [...new Set([query.get('from'), query.get('to')])].map((date) => dateText(date ?? '')).join(' to ');

/**
 * Returns the usual periods by name, each with its first and last day.
 * @param {string} timeZone
 * @returns {Record<string, [string, string]>}
 */
function periods(timeZone) {
    const today = new Date().toLocaleDateString('sv', { timeZone });
    const firstOf = (/** @type {string} */ date) => `${date.slice(0, 8)}01`;
    const before = later(firstOf(today), -1);
    return {
        Today: [today, today],
        Yesterday: [later(today, -1), later(today, -1)],
        'Last 7 days': [later(today, -6), today],
        'This month': [firstOf(today), today],
        'Last month': [firstOf(before), before],
    };
}

/**
 * Returns the fields that change a query. The address follows the query, so that it can be shared.
 * @param {URLSearchParams} query gets `from` and `to` if it has none
 * @param {{ timeZone: () => string, period: string, changed: () => void }} options `period` is the default
 * @param {[name: string, label: string, options: [string, string][]][]} choices further fields
 */
export function controls(query, { timeZone, period, changed }, choices = []) {
    /** @param {string} from @param {string} to */
    const setDays = (from, to) => {
        for (const [name, date] of Object.entries({ from, to })) query.set(name, date);
        [first.value, last.value] = [from, to];
        const known = Object.entries(periods(timeZone())).filter(([, days]) => `${days}` === `${from},${to}`);
        if (!known.some(([name]) => name === named.value)) named.value = known[0]?.[0] ?? '';
    };
    const choose = (/** @type {string} */ name) => {
        const days = periods(timeZone())[name];
        if (days) setDays(...days);
    };
    /** Moves the other date if the period would be backwards or too long. @param {HTMLInputElement} edited */
    const edit = (edited) => {
        const { value } = edited;
        if (!value || !edited.validity.valid) return;
        const within = (/** @type {string[]} */ ...dates) => dates.sort()[1] ?? value;
        if (edited === first) setDays(value, within(value, last.value, later(value, DAYS_MAX - 1)));
        else setDays(within(later(value, 1 - DAYS_MAX), first.value, value), value);
    };
    const option = (/** @type {[string, string]} */ [value, text]) => h('option', { value }, text);
    const names = Object.keys(periods(timeZone())).map((name) => option([name, name]));
    const named = h('select', { onchange: () => choose(named.value) }, ...names, option(['', 'Other days']));
    const dateField = () =>
        h('input', { type: 'date', min: '2000-01-01', max: '2999-12-31', onchange: (it) => edit(it.target) });
    const [first, last] = [dateField(), dateField()];
    const label = (/** @type {string} */ text, /** @type {Child} */ field) =>
        h('label', h('span', text), field);
    const others = choices.map(([name, text, options]) => {
        const onchange = () => (select.value ? query.set(name, select.value) : query.delete(name));
        const select = h('select', { onchange }, ...options.map(option));
        select.value = query.get(name) ?? '';
        return label(text, select);
    });
    const [from, to] = [query.get('from'), query.get('to')];
    named.value = period;
    if (from && to) setDays(from, to);
    else choose(period);
    const onchange = () => {
        history.replaceState(null, '', `${location.hash.split('?')[0]}?${query}`);
        changed();
    };
    const dates = [label('Period', named), label('First day', first), label('Last day', last)];
    return h('div', { class: 'report-controls', onchange }, ...dates, ...others);
}

/**
 * Returns a function that aborts its last signal and returns a new one, so that a slow report never
 * replaces a later one.
 * @param {AbortSignal} signal ends all of them
 */
export function latest(signal) {
    let last = new AbortController();
    return () => {
        last.abort();
        last = new AbortController();
        return AbortSignal.any([signal, last.signal]);
    };
}

/**
 * Replaces a report with a new one, or with the reason why there is none.
 * @param {HTMLElement} place
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<Child[]>} load
 * @param {() => void} again
 * @returns {Promise<void>}
 */
export async function replaceWith(place, signal, load, again) {
    place.setAttribute('aria-busy', 'true');
    const children = await load(signal).catch((error) => [failure(error, again)]);
    if (signal.aborted) return;
    place.replaceChildren(h('div', ...children));
    place.removeAttribute('aria-busy');
}

/**
 * Reads pages until the list ends, or until it has enough entries. Returns the last page, with the entries
 * of all. It fails if any page does, so a caller never gets a part of a report as the whole.
 * @param {Url} path with a query
 * @param {string} field the member of a page that has its entries
 * @param {AbortSignal} signal
 * @param {{ cursor?: string | null, enough?: number }} [options]
 * @returns {Promise<any>}
 */
export async function readPages(path, field, signal, { cursor, enough = Infinity } = {}) {
    const entries = [];
    let partial = false;
    for (;;) {
        const page = await get(path.after(cursor), { signal });
        entries.push(...page[field]);
        partial ||= page.partial;
        cursor = page.next_cursor;
        if (!cursor || entries.length >= enough) return { ...page, partial, [field]: entries };
    }
}

/**
 * Adds a total to that of the same group in earlier pages.
 * @param {any} known
 * @param {DaybookTotal} more
 */
function addTotal(known, more) {
    for (const [field, value] of Object.entries(more))
        if (typeof value === 'object') addTotal((known[field] ??= {}), /** @type {any} */ (value));
        else known[field] = typeof value === 'number' ? (known[field] ?? 0) + value : value;
    if (known.arrivals) known.mean_wait_sec = Math.floor(known.total_wait_sec / known.arrivals);
}

/**
 * Reads the totals of the daybook in pages, and adds them up. It fails if any page does.
 * @param {Record<string, any>} params
 * @param {AbortSignal} signal
 * @param {(text: string) => void} progress is called only if the report takes more than one request
 * @returns {Promise<DaybookTotal[]>} in the order of their keys
 */
export async function readTotals(params, signal, progress) {
    const path = url('/v1/daybook/totals', { ...params, limit: TOTAL_ROWS_MAX });
    /** @type {Map<string, DaybookTotal>} */
    const groups = new Map();
    let lacksNames = false;
    let page = await get(path, { signal });
    for (;;) {
        for (const total of page.totals) {
            const id = `${total.key} ${total.currency}`;
            if (groups.has(id)) addTotal(groups.get(id), total);
            else groups.set(id, total);
        }
        lacksNames ||= page.names_omitted ?? false;
        if (!page.next_cursor) break;
        progress(`Adding up the rides: ${page.done_percent} %`);
        page = await get(path.after(page.next_cursor), { signal });
    }
    const totals = [...groups].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, total]) => total);
    if (lacksNames) await addNames(totals, params.by, signal, progress);
    return totals;
}

/**
 * Fills in the names that large pages omit. No endpoint lists riders, so an account gets its id, as does a
 * driver who may be missing from an incomplete list. A total without a name means an erased person.
 * @param {DaybookTotal[]} totals
 * @param {string} by
 * @param {AbortSignal} signal
 * @param {(text: string) => void} progress
 */
async function addNames(totals, by, signal, progress) {
    /** @type {Map<string, string>} */
    const names = new Map();
    let isComplete = false;
    if (by === 'driver') {
        progress('Reading the names of the drivers');
        const { drivers, partial } = await readPages(url('/v1/drivers', { limit: 200 }), 'drivers', signal);
        for (const { driver_id, name } of drivers) names.set(driver_id, name);
        isComplete = !partial;
    }
    for (const total of totals) {
        const name = total.name ?? names.get(total.key) ?? (isComplete ? null : total.key);
        if (name !== null) total.name = name;
    }
}

/**
 * Returns a function that shows the progress of a report in the place of its content.
 * @param {HTMLElement} place
 * @param {AbortSignal} signal
 */
export const progressIn = (place, signal) => (/** @type {string} */ text) => {
    // Another part of the report may have failed, and its error must stay.
    if (signal.aborted || !place.hasAttribute('aria-busy')) return;
    place.replaceChildren(h('p', { class: 'faint', role: 'status' }, text));
};

/**
 * Returns the sum of a field.
 * @template T
 * @param {T[]} rows
 * @param {(row: T) => number | null | undefined} value
 */
export const sum = (rows, value) => rows.reduce((total, row) => total + (value(row) ?? 0), 0);

/** Returns rows by their currency. @template {{ currency: string }} T @param {T[]} rows */
export const byCurrency = (rows) =>
    [...new Set(rows.map((row) => row.currency))].map((currency) => ({
        currency,
        rows: rows.filter((row) => row.currency === currency),
    }));

/**
 * Returns CSV columns for amounts, such as `tax_amount` for the field `tax_minor`.
 * @param {string[]} names
 * @returns {Record<string, (row: any) => Cell>}
 */
export function amountColumns(...names) {
    const column = (/** @type {string} */ name) => (/** @type {any} */ row) =>
        `${name}_minor` in row ? { number: typed(row[`${name}_minor`], row.currency) } : null;
    return Object.fromEntries(names.map((name) => [`${name}_amount`, column(name)]));
}

/** Returns CSV columns that have the names of their fields. @param {string[]} names */
export const plainColumns = (...names) =>
    Object.fromEntries(names.map((name) => [name, (/** @type {any} */ row) => row[name]]));

/** Returns CSV columns for a time. Local times repeat when clocks go back. @param {string} timeZone */
export const timeColumns = (timeZone) => ({
    time: (/** @type {{ at_ms: number }} */ row) => new Date(row.at_ms).toLocaleString('sv', { timeZone }),
    utc: (/** @type {{ at_ms: number }} */ row) => new Date(row.at_ms).toISOString(),
});

/** Returns rows of the daybook as CSV, oldest first. @param {DaybookRow[]} rows @param {string} timeZone */
export function rowsCsv(rows, timeZone) {
    const columns = {
        ...timeColumns(timeZone),
        ...plainColumns(
            'outcome',
            'rider',
            'passenger',
            'reference',
            'pickup_address',
            'destination_address',
        ),
        ...plainColumns(
            'driver',
            'vehicle_type',
            'wait_sec',
            'distance_m',
            'payment_method',
            'payment_status',
        ),
        ...plainColumns('currency'),
        ...amountColumns('total', 'tax', 'platform', 'driver', 'tip'),
        ...plainColumns('booking_id', 'trip_id', 'rider_id', 'driver_id', 'review_reason'),
        booked: (/** @type {DaybookRow} */ row) =>
            row.booked_at_ms ? new Date(row.booked_at_ms).toLocaleString('sv', { timeZone }) : '',
        ...plainColumns('taken_by', 'plate', 'driver_licence_number', 'vehicle_licence_number'),
        ...plainColumns('paid_by'),
        ...amountColumns('cash', 'office_cash'),
        ...plainColumns('sponsor_id'),
    };
    return csv(columns, [...rows].reverse());
}

/**
 * Returns the button that saves a report.
 * @param {(progress: (text: string) => void) => Promise<[name: string, text: string]>} make returns the file
 */
export function csvButton(make) {
    const label = 'Download CSV';
    const onclick = async (/** @type {Event} */ event) => {
        const button = /** @type {HTMLButtonElement} */ (event.currentTarget);
        button.disabled = true;
        try {
            download(...(await make((text) => (button.textContent = text))));
        } catch (error) {
            say(`No file was saved. ${sentence(error instanceof Error ? error.message : String(error))}`);
        }
        button.textContent = label;
        button.disabled = false;
    };
    return h('button', { type: 'button', onclick }, label);
}

/** Returns a name for a file. @param {string} what @param {URLSearchParams} query */
export const fileName = (what, query) => `${what}-${query.get('from')}-to-${query.get('to')}.csv`;

/** Returns where a ride went. @param {DaybookRow} row */
export const way = ({ pickup_address: from, destination_address: to }) =>
    from || to ? h('span', { class: 'way' }, h('span', from ?? '–'), h('span', to ?? '–')) : null;

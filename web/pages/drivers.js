// The list of drivers, by state. It follows changes by itself.

/** @import { Url } from '../url.js' */
/** @import { Visit, Column } from '../ui.js' */
/** @import { ListedDriver } from '../dev/types' */

import { get, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { duration, some } from '../format.js';
import { labelOf, loadNames, nameOf } from '../names.js';
import { PAGE_ROWS, pageFooter } from '../paged.js';
import { seen } from '../sight.js';
import { asCurl, empty, head, link, outdated, state, stateText, table, toSettings } from '../ui.js';
import { url } from '../url.js';

/** The states, in the order of the list, with the heading of the column of times. */
const STATES = new Map([
    ['all', 'For'],
    ['online', 'Free for'],
    ['on_trip', 'On the trip for'],
    ['offline', ''],
]);
/** How often the list is read again, in milliseconds. */
const AGAIN_MS = 5_000;
/** The list names a verification that ends within so many days. */
const WARNING_DAYS = 30;

/**
 * Says that a driver's verification ends soon; empty otherwise.
 * @param {ListedDriver} driver
 * @param {number} now
 */
export function verificationNote({ kyc_until_ms }, now) {
    const days = Math.ceil(((kyc_until_ms ?? Infinity) - now) / 86_400_000);
    return days > WARNING_DAYS ? '' : days > 0 ? `Ends in ${some(days, 'day')}` : 'Has ended';
}

/** @param {Visit} visit */
export async function open({ main, signal, query }) {
    const wanted = query.get('state') ?? 'all';
    const path = url('/v1/drivers', {
        limit: 200,
        state: wanted === 'all' ? null : /** @type {any} */ (wanted),
    });
    const note = h('div');
    const content = h('div', { class: 'list' });
    const choice = (/** @type {string} */ status) =>
        h(
            'a',
            { href: `#/drivers?state=${status}`, 'aria-current': status === wanted ? 'true' : null },
            status === 'all' ? 'All' : stateText(status),
        );
    main.append(
        head({ title: 'Drivers', actions: [toSettings('drivers?new', 'New driver'), asCurl(path)] }),
        h(
            'div',
            { class: 'filters' },
            h('nav', { class: 'choices', 'aria-label': 'State' }, ...[...STATES.keys()].map(choice)),
        ),
        note,
        content,
    );
    let count = PAGE_ROWS;
    for (;;) {
        try {
            const found = await read(path, signal);
            const draw = () => show(content, ...list(found, wanted, count, more));
            const more = () => {
                count += PAGE_ROWS;
                draw();
            };
            draw();
            show(note, outdated(null));
        } catch (error) {
            if (!content.hasChildNodes()) throw error;
            show(note, outdated(error));
        }
        await sleep(AGAIN_MS, signal);
        await seen(signal);
    }
}

/**
 * Reads the drivers. In each state, those who have had it for longest come first.
 * @param {Url<'/v1/drivers'>} path
 * @param {AbortSignal} signal
 */
async function read(path, signal) {
    /** @type {ListedDriver[]} */
    const rows = [];
    let [cursor, partial] = ['', false];
    do {
        const page = await get(path.after(cursor), { signal });
        rows.push(...page.drivers);
        cursor = page.next_cursor ?? '';
        partial ||= page.partial;
    } while (cursor);
    await loadNames(
        rows.map(({ city_id }) => city_id),
        signal,
    );
    const order = [...STATES.keys()];
    rows.sort(
        (a, b) =>
            order.indexOf(a.status) - order.indexOf(b.status) ||
            (a.since_ms ?? 0) - (b.since_ms ?? 0) ||
            a.name.localeCompare(b.name),
    );
    return { rows, partial };
}

/**
 * @param {Awaited<ReturnType<typeof read>>} found
 * @param {string} wanted a state, or `all`
 * @param {number} count of the rows to show
 * @param {() => void} more
 */
function list({ rows, partial }, wanted, count, more) {
    const now = Date.now();
    const since = STATES.get(wanted);
    const cities = new Set(rows.map(({ city_id }) => city_id));
    /** @type {(Column<ListedDriver> | false)[]} */
    const columns = [
        { name: 'Driver', kind: 'main', cell: ({ driver_id, name }) => link(driver_id, name) },
        wanted === 'all' && { name: 'State', cell: ({ status }) => state(status) },
        Boolean(since) && {
            name: since ?? '',
            kind: 'number',
            cell: ({ since_ms }) => (since_ms ? duration(Math.round((now - since_ms) / 1_000)) : '–'),
        },
        { name: 'Call sign', cell: ({ call_sign }) => call_sign },
        { name: 'Plate', cell: ({ plate }) => plate },
        { name: 'Class', cell: ({ vehicle_type }) => labelOf(vehicle_type) },
        rows.some((row) => verificationNote(row, now)) && {
            name: 'Verification',
            cell: (row) => h('strong', { class: 'bad' }, verificationNote(row, now)),
        },
        { name: 'Booking', cell: ({ booking_id }) => link(booking_id) },
        cities.size > 1 && { name: 'City', cell: ({ city_id }) => nameOf(city_id) || city_id },
    ];
    const shown = columns.filter((column) => column !== false);
    return [
        partial &&
            h('p', { class: 'note' }, 'A part of the cluster did not respond. Drivers may be missing.'),
        rows.length
            ? table('Drivers', shown, rows.slice(0, count), { key: ({ driver_id }) => driver_id })
            : empty(wanted === 'all' ? 'There is no driver yet.' : `No driver is “${stateText(wanted)}”.`),
        rows.length > 0 && pageFooter(count, rows.length, more),
    ];
}

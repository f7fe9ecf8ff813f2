// Lists of bookings, trips and drivers, by state and age. A list changes only when the user asks.

/** @import { Visit, Column } from '../ui.js' */
/** @import { Child } from '../dom.js' */
/** @import { ListedBooking, ListedTrip, ListedDriver } from '../dev/types' */

import { get } from '../api.js';
import { h, icon, show } from '../dom.js';
import { duration, some, time, words } from '../format.js';
import { loadNames, nameOf, remember } from '../names.js';
import { asCurl, empty, failure, head, link, state, stateText, table } from '../ui.js';

/** @typedef {ListedBooking | ListedTrip | ListedDriver} Listed */
/**
 * @typedef {object} Kind
 * @property {string} title
 * @property {string[]} states
 * @property {string} first the state that the list begins with
 * @property {Column<any>[]} columns
 * @property {(row: any) => string} id
 * @property {string} none
 */

const AGES = /** @type {const} */ ([
    ['', 'Any age'],
    ['60', 'Over 1 min'],
    ['300', 'Over 5 min'],
    ['900', 'Over 15 min'],
    ['3600', 'Over 1 h'],
]);

/** When the rows were read. */
let read = Date.now();

/** @type {Column<any>} */
const STATE = { name: 'State', cell: (row) => state(row.status) };
/** @type {Column<any>} */
const AGE = {
    name: 'Age',
    kind: 'number',
    cell: ({ since_ms }) => (since_ms ? duration((read - since_ms) / 1_000) : '–'),
};
/** @type {Column<any>} */
const CITY = { name: 'City', cell: ({ city_id }) => nameOf(city_id) || city_id };

/** @param {{ lat: number, lng: number, address: string }} place */
const placed = ({ lat, lng, address }) => address || `${lat.toFixed(4)}, ${lng.toFixed(4)}`;
/** @type {Column<any>} */
const WAY = {
    name: 'From, to',
    kind: 'wide',
    cell: ({ pickup, destination }) =>
        h('span', { class: 'way' }, h('span', placed(pickup)), h('span', placed(destination))),
};

/** @type {Record<string, Kind>} */
const KINDS = {
    bookings: {
        title: 'Bookings',
        states: ['PENDING', 'SCHEDULED', 'ASSIGNED', 'COMPLETED', 'PAID', 'CANCELLED', 'REQUEST_EXPIRED'],
        first: 'PENDING',
        id: (row) => row.booking_id,
        none: 'No booking',
        columns: [
            {
                name: 'Rider',
                kind: 'main',
                cell: ({ booking_id, rider_name }) => link(booking_id, rider_name || 'Booking'),
            },
            STATE,
            AGE,
            WAY,
            { name: 'Pickup', cell: ({ pickup_at_ms }) => (pickup_at_ms ? time(pickup_at_ms) : 'at once') },
            { name: 'Vehicle', cell: ({ vehicle_type }) => words(vehicle_type) },
            { name: 'Driver', cell: ({ driver_id }) => link(driver_id, nameOf(driver_id)) },
            CITY,
        ],
    },
    trips: {
        title: 'Trips',
        states: ['DRIVER_ASSIGNED', 'DRIVER_ARRIVED', 'IN_PROGRESS', 'PAUSED', 'COMPLETED', 'CANCELLED'],
        first: 'DRIVER_ASSIGNED',
        id: (row) => row.trip_id,
        none: 'No trip',
        columns: [
            {
                name: 'Rider',
                kind: 'main',
                cell: ({ booking_id, rider_name }) => link(booking_id, rider_name),
            },
            STATE,
            AGE,
            WAY,
            { name: 'Driver', cell: ({ driver_id, driver_name }) => link(driver_id, driver_name) },
            CITY,
        ],
    },
    drivers: {
        title: 'Drivers',
        states: ['online', 'on_trip', 'offline'],
        first: 'online',
        id: (row) => row.driver_id,
        none: 'No driver',
        columns: [
            { name: 'Driver', kind: 'main', cell: ({ driver_id, name }) => link(driver_id, name) },
            STATE,
            AGE,
            { name: 'Vehicle', cell: ({ vehicle_type }) => words(vehicle_type) },
            { name: 'Booking', cell: ({ booking_id }) => link(booking_id) },
            CITY,
        ],
    },
};

/** @param {Visit} visit */
export async function open({ main, signal, query }) {
    const name = location.hash.replace(/^#\/(\w+).*/, '$1');
    const kind = /** @type {Kind} */ (KINDS[name]);
    const wanted = query.get('state') ?? kind.first;
    const age = query.get('older') ?? '';
    const to = (/** @type {string} */ status, /** @type {string} */ older) =>
        `#/${name}?${new URLSearchParams({ state: status, ...(older ? { older } : {}) })}`;
    const path = (/** @type {string} */ cursor) =>
        `/v1/${name}?${new URLSearchParams({
            limit: '100',
            ...(wanted === 'all' ? {} : { state: wanted }),
            ...(age ? { older_than_s: age } : {}),
            ...(cursor ? { cursor } : {}),
        })}`;

    /** @type {Listed[]} */
    let rows = [];
    let cursor = '';
    let partial = false;
    /** @type {unknown} */
    let refused = null;
    let loading = false;
    const content = h('div', { class: 'list' });

    const more = async () => {
        if (loading) return;
        loading = true;
        refused = null;
        draw();
        try {
            const page = await get(path(cursor), { signal });
            /** @type {Listed[]} */
            const next = page[name];
            if (!cursor) read = Date.now();
            for (const row of next) if ('driver_name' in row) remember(row.driver_id, row.driver_name);
            rows.push(...next);
            cursor = page.next_cursor ?? '';
            partial ||= page.partial;
            await loadNames(
                next.flatMap((row) => [
                    row.city_id,
                    ...('rider_name' in row && !('driver_name' in row) ? [row.driver_id] : []),
                ]),
                signal,
            );
        } catch (error) {
            if (signal.aborted) return;
            refused = error;
        }
        loading = false;
        draw();
        // A page may be empty although there are more.
        if (cursor && rows.length === 0 && !refused) void more();
    };
    const again = () => {
        // Otherwise the page that is on its way would be taken for the first one.
        if (loading) return;
        rows = [];
        cursor = '';
        partial = false;
        void more();
    };

    /** @returns {Child} */
    const found = () => {
        if (rows.length) {
            // A column in which all rows are equal tells nothing.
            const cities = new Set(rows.map(({ city_id }) => city_id)).size > 1;
            const columns = kind.columns.filter((column) =>
                column === STATE ? wanted === 'all' : column !== CITY || cities,
            );
            return table(kind.title, columns, rows, { key: kind.id });
        }
        if (loading || refused) return null;
        const which = wanted === 'all' ? '' : ` in the state “${stateText(wanted)}”`;
        return empty(`${kind.none}${which}${age ? ` for so long` : ''}.`);
    };
    const draw = () =>
        show(
            content,
            refused ? failure(refused, () => void more()) : null,
            partial
                ? h('p', { class: 'note' }, 'A part of the cluster did not respond. Entries may be missing.')
                : null,
            found(),
            h(
                'footer',
                rows.length
                    ? h(
                          'span',
                          { class: 'faint' },
                          `${some(rows.length, 'row')}${cursor ? ' and more' : ''}, as of ${time(read)}`,
                      )
                    : null,
                loading ? h('span', { class: 'faint' }, 'Loading …') : null,
                cursor && !loading
                    ? h('button', { type: 'button', onclick: () => void more() }, 'Show more')
                    : null,
            ),
        );

    const onchange = (/** @type {Event} */ event) => {
        location.hash = to(wanted, /** @type {HTMLSelectElement} */ (event.currentTarget).value);
    };
    main.append(
        head({
            title: kind.title,
            actions: [
                asCurl(path('')),
                h(
                    'button',
                    { type: 'button', class: 'quiet', onclick: again },
                    icon('refresh'),
                    h('span', 'Refresh'),
                ),
            ],
        }),
        h(
            'div',
            { class: 'filters' },
            h(
                'nav',
                { class: 'choices', 'aria-label': 'State' },
                ...['all', ...kind.states].map((status) =>
                    h(
                        'a',
                        { href: to(status, age), 'aria-current': status === wanted ? 'true' : null },
                        status === 'all' ? 'All' : stateText(status),
                    ),
                ),
            ),
            h(
                'select',
                { 'aria-label': 'Age', onchange },
                ...AGES.map(([value, text]) => h('option', { value, selected: value === age }, text)),
            ),
        ),
        content,
    );
    await more();
}

// Search for riders, drivers, bookings and trips.

/** @import { Visit } from '../ui.js' */
/** @import { SearchResults } from '../dev/types' */

import { curl, get, request } from '../api.js';
import { h, show } from '../dom.js';
import { icon } from '../icons.js';
import { dateAndTime, pageOf } from '../format.js';
import { copy, empty, filled, head, stateText, technical } from '../ui.js';
import { url } from '../url.js';

const SHORTEST = 2;
/** The most rides of passengers that are shown. */
const RIDES_MAX = 20;

/** The text. It stays out of the address, because it may be a phone number. */
let text = '';

/** Sets the text for the page. @param {string} wanted */
export function look(wanted) {
    text = wanted;
}

/** @type {Record<string, string>} */
const MATCHED = {
    id: 'id',
    external_id: 'your own key',
    phone: 'phone number',
    plate: 'number plate',
    name: 'name',
};
/** @type {Record<string, [Parameters<typeof icon>[0], string]>} */
const KINDS = {
    rider: ['user', 'Rider'],
    driver: ['rides', 'Driver'],
    booking: ['bookings', 'Booking'],
    trip: ['map', 'Trip'],
};

/**
 * Returns the rows for the rides that others have booked for a passenger: the open ones by name or number,
 * and the last ones by a whole number.
 * @param {string} text
 * @param {AbortSignal} signal
 */
async function ridesOfPassenger(text, signal) {
    const options = { signal, retry_timeout_ms: 0 };
    const isNumber = /^[\d\s+()-]{7,}$/.test(text);
    const [live, past] = await Promise.all([
        request('POST', url('/v1/search'), { ...options, body: { text, jobs: true } }).catch(() => null),
        isNumber
            ? request('POST', url('/v1/passengers/search'), { ...options, body: { phone: text } }).catch(
                  () => null,
              )
            : null,
    ]);
    const open = (live?.jobs?.jobs ?? []).filter(({ passenger_name }) => passenger_name);
    const ids = [...open.map(({ booking_id }) => booking_id), ...(past?.booking_ids.toReversed() ?? [])];
    const read = (/** @type {string} */ id) => get(url('/v1/bookings/{id}', { id }), options).catch(() => []);
    const bookings = await Promise.all([...new Set(ids)].slice(0, RIDES_MAX).map(read));
    return bookings
        .flat()
        .map(({ booking_id, passenger, pickup, pickup_at_ms, created_at_ms, time_zone }) => {
            const at = dateAndTime(pickup_at_ms ?? created_at_ms, time_zone ?? undefined);
            return h(
                'li',
                h(
                    'a',
                    { href: pageOf(booking_id) },
                    h('span', { class: 'kind' }, icon('bookings'), 'Ride'),
                    h('strong', passenger?.name),
                    h('span', { class: 'faint' }, [at, pickup.address].filter(Boolean).join(', from ')),
                ),
            );
        });
}

/** @param {Visit} visit */
export function open({ main, signal }) {
    const content = h('div');
    const body = { text };
    const actions = text
        ? [technical(copy('Copy as curl', () => curl('POST', url('/v1/search'), { body }), 'terminal'))]
        : [];
    main.append(head({ title: 'Search', below: text ? `“${text}”` : null, actions }), content);
    if ([...text].length < SHORTEST) {
        show(
            content,
            empty(
                'Search needs at least 2 characters.',
                'The last four digits of a phone number, a name or its first four letters, a number plate, or any id.',
            ),
        );
        return;
    }
    show(content, h('p', { class: 'faint' }, 'All partitions search …'));
    filled(content, signal, async () => {
        /** @type {[SearchResults, HTMLElement[]]} */
        const [{ partial, results }, rides] = await Promise.all([
            request('POST', url('/v1/search'), { body, signal }),
            ridesOfPassenger(text, signal),
        ]);
        if (!results.length && !rides.length) {
            return [
                empty(
                    'Nothing was found.',
                    partial
                        ? 'A part of the cluster did not respond. Try again.'
                        : 'Names match by their beginning, phone numbers by their last digits.',
                ),
            ];
        }
        return [
            h(
                'ul',
                { class: 'results' },
                ...results.map(({ kind, id, label, matched }) => {
                    const [image, name] = KINDS[kind] ?? ['search', kind];
                    const state = kind === 'booking' || kind === 'trip';
                    return h(
                        'li',
                        h(
                            'a',
                            { href: pageOf(id) },
                            h('span', { class: 'kind' }, icon(image), name),
                            h('strong', state ? stateText(label) : label || 'without a name'),
                            h('span', { class: 'faint' }, `found by ${MATCHED[matched] ?? matched}`),
                        ),
                    );
                }),
                ...rides,
            ),
            partial
                ? h('p', { class: 'note' }, 'There may be more. Add a character to narrow the search.')
                : rides.length === RIDES_MAX &&
                  h('p', { class: 'note' }, `These are ${RIDES_MAX} rides, and there may be more.`),
        ];
    });
}

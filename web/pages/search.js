// Search for riders, drivers, bookings and trips.

/** @import { Visit } from '../ui.js' */
/** @import { SearchResults } from '../dev/types' */

import { curl, request } from '../api.js';
import { h, show } from '../dom.js';
import { icon } from '../icons.js';
import { pageOf, short } from '../format.js';
import { copy, empty, filled, head, stateText } from '../ui.js';
import { url } from '../url.js';

const SHORTEST = 2;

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

/** @param {Visit} visit */
export function open({ main, signal }) {
    const content = h('div');
    const body = { text };
    const actions = text
        ? [copy('Copy as curl', () => curl('POST', url('/v1/search'), { body }), 'terminal')]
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
        /** @type {SearchResults} */
        const { partial, results } = await request('POST', url('/v1/search'), { body, signal });
        if (!results.length) {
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
                            h('span', { class: 'id' }, short(id)),
                        ),
                    );
                }),
            ),
            partial
                ? h('p', { class: 'faint' }, 'There may be more. Add a character to narrow the search.')
                : null,
        ];
    });
}

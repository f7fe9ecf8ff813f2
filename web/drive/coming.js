// The rides for later that the office has promised to the driver. The list is read only when they open it.

import { h } from '../dom.js';
import { me } from '../phone/account.js';
import { nameOf, row, when, who } from '../phone/parts.js';
import { openPages } from '../phone/shell.js';
import { t } from '../texts.js';

/** @import { PromisedBookings } from '../dev/types' */

/** @param {PromisedBookings} list */
function listView({ bookings, time_zone }) {
    if (!bookings.length) return [h('p', t('The office has promised you no rides.'))];
    return [
        h('p', { class: 'muted' }, t('Be online and free before each ride, and accept its offer.')),
        ...bookings.flatMap(({ pickup_at_ms, pickup, destination }) => [
            h('h2', when(pickup_at_ms, time_zone)),
            h(
                'ol',
                { class: 'stops' },
                h('li', { class: 'pickup' }, who(nameOf(pickup))),
                h('li', { class: 'destination' }, who(nameOf(destination))),
            ),
        ]),
    ];
}

/** Returns the row that opens the list. */
export function comingJobsRow() {
    const title = t('Coming jobs');
    const onclick = () => openPages(title, me.path.join('/promises'), ([list]) => listView(list));
    return row({ icon: 'clock', title, onclick });
}

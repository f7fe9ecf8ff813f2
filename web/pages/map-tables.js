// The layers of the map as tables, for screen readers and for exact numbers.

/** @import { Track } from '../tracks.js' */
/** @import { Cell, Emergency, Waiting } from '../draw.js' */
/** @import { Point } from '../geo.js' */

import { h } from '../dom.js';
import { glyph, icon } from '../icons.js';
import { distance, duration, number } from '../format.js';
import { metresAt } from '../geo.js';
import { link, nodeLink, table } from '../ui.js';

/** The longest table. The nearest things are in it. */
const ROWS_MAX = 200;
/** @type {Record<string, string>} */
const STATES = { F: 'Free', O: 'Has an offer', P: 'To the pickup', R: 'With a rider' };

/**
 * Shows what the map has at this moment. The tables do not change by themselves.
 * @param {HTMLElement} place
 * @param {{ cars: Track[], bookings: Waiting[], emergencies: Emergency[], cells: Cell[], centre: Point }}
 *     layers
 */
export function tables(place, { cars, bookings, emergencies, cells, centre }) {
    const metres = (/** @type {Point} */ { x, y }) =>
        Math.hypot(x - centre.x, y - centre.y) * metresAt(centre.y);
    const nearest = (/** @type {Point[]} */ list) =>
        [...list].sort((a, b) => metres(a) - metres(b)).slice(0, ROWS_MAX);
    const away = {
        name: 'From the centre',
        kind: /** @type {const} */ ('number'),
        cell: (/** @type {Point} */ at) => distance(metres(at)),
    };
    const close = () => {
        place.hidden = true;
        place.replaceChildren();
    };
    const note = (/** @type {number} */ count) =>
        count > ROWS_MAX ? h('p', { class: 'faint' }, `The first ${ROWS_MAX} of ${number(count)}.`) : '';
    const button = h('button', { type: 'button', onclick: close }, icon('map'), 'Show the map');
    place.replaceChildren(
        h('header', { class: 'head' }, h('h2', 'In sight'), button),
        emergencies.length ? h('h3', `${number(emergencies.length)} emergencies`) : '',
        emergencies.length
            ? table(
                  'Emergencies',
                  [{ name: 'Caller', kind: 'main', cell: ({ id, name }) => link(id, name) }, away],
                  /** @type {Emergency[]} */ (nearest(emergencies)),
              )
            : '',
        h('h3', `${number(cars.length)} cars`),
        note(cars.length),
        table(
            'Cars',
            [
                { name: 'Driver', kind: 'main', cell: (car) => link(`drv_${car.id}`) },
                {
                    name: 'State',
                    cell: (car) => h('span', { class: 'state' }, glyph(car.state), STATES[car.state] ?? ''),
                },
                away,
            ],
            /** @type {Track[]} */ (nearest(cars)),
        ),
        h('h3', `${number(bookings.length)} waiting riders`),
        note(bookings.length),
        table(
            'Waiting riders',
            [
                { name: 'Booking', kind: 'main', cell: (booking) => link(`bkg_${booking.id}`) },
                { name: 'Waits for', kind: 'number', cell: (booking) => duration(booking.age_s) },
                away,
            ],
            [...bookings].sort((a, b) => b.age_s - a.age_s).slice(0, ROWS_MAX),
        ),
        cells.length ? h('h3', `${number(cells.length)} areas`) : '',
        cells.length
            ? table(
                  'Areas',
                  [
                      { name: 'Cell', kind: 'main', cell: (cell) => h('code', cell.h3) },
                      { name: 'Waiting', kind: 'number', cell: (cell) => number(cell.waiting) },
                      { name: 'Free cars', kind: 'number', cell: (cell) => number(cell.free) },
                      { name: 'Bookings in 5 min', kind: 'number', cell: (cell) => number(cell.recent) },
                      { name: 'Owner', cell: (cell) => nodeLink(cell.owner) },
                  ],
                  cells,
              )
            : '',
    );
    place.hidden = false;
    button.focus();
}

// The stops of a car, as a list and as places for the map. Both have the same numbers, and the stops of
// one booking have the same colour.

/** @import { Itinerary } from './dev/types' */

import { h } from './dom.js';
import { duration } from './format.js';
import { pointOf } from './geo.js';
import { link } from './ui.js';

/** Colours in `style.css`. A car has at most four bookings. */
const COLOURS = ['pickup', 'node-1', 'free', 'offer'];
const ACTIONS = { PICKUP: 'Pick up', STOP: 'Stop', DROPOFF: 'Drop off', RETURN: 'Return' };

/** Returns the stops as `drawItinerary` takes them. @param {Itinerary['stops']} stops */
export function marksOf(stops) {
    // In the order of their ids, the bookings keep their colours while the car serves stops.
    const bookings = [...new Set(stops.map(({ booking_id }) => booking_id))].sort();
    return stops.map(({ place, action, booking_id }) => ({
        ...pointOf(place),
        isPickup: action === 'PICKUP',
        colour: COLOURS[bookings.indexOf(booking_id)] ?? 'ink',
    }));
}

/**
 * @param {Itinerary['stops']} stops
 * @param {(booking: string) => string} [passengerOf] returns a name, if the page knows one
 */
export function itineraryList(stops, passengerOf = () => '') {
    const marks = marksOf(stops);
    const rows = stops.map(({ action, booking_id, place, eta_sec }, n) =>
        h(
            'li',
            h(
                'b',
                {
                    class: marks[n]?.isPickup ? 'round' : null,
                    vars: { '--colour': `var(--${marks[n]?.colour})` },
                },
                n + 1,
            ),
            h(
                'span',
                link(booking_id, `${ACTIONS[action]} ${passengerOf(booking_id)}`.trim()),
                h('small', place.address),
            ),
            typeof eta_sec === 'number' && h('small', duration(eta_sec)),
        ),
    );
    return h('ol', { class: 'itinerary', 'aria-label': 'Stops of the car' }, ...rows);
}

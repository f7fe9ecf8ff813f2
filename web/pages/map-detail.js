// The panel beside the map: what was chosen there.

/** @import { Chosen } from './map.js' */
/** @import { Cell } from '../draw.js' */
/** @import { Booking, Driver, Incident, Itinerary } from '../dev/types' */

import { get } from '../api.js';
import { h } from '../dom.js';
import { icon } from '../icons.js';
import { ago, number } from '../format.js';
import { callerOf, openIncidents, placeOf } from '../incidents.js';
import { itineraryList } from '../itinerary.js';
import { labelOf, loadNames, nameOf } from '../names.js';
import { facts, filled, link, nodeLink, state } from '../ui.js';
import { url } from '../url.js';

/** How often the panel reads a record again, in milliseconds. */
const AGAIN_MS = 3_000;
/** Ends the updates of the last choice. */
let last = new AbortController();

/**
 * @param {HTMLElement} side
 * @param {Chosen | null} chosen
 * @param {{ cells: () => Cell[], close: () => void, plan: (stops: Itinerary['stops']) => void }} context
 * @param {AbortSignal} signal
 */
export function detail(side, chosen, { cells, close, plan }, signal) {
    last.abort();
    plan([]);
    side.hidden = chosen === null;
    if (!chosen) return;
    const { signal: ended } = (last = new AbortController());
    const both = AbortSignal.any([signal, ended]);
    const content = h('div');
    side.replaceChildren(
        h('button', { type: 'button', class: 'close', 'aria-label': 'Close', onclick: close }, icon('close')),
        content,
    );
    const load = {
        car: () => driver(chosen.id, (stops) => both.aborted || plan(stops)),
        booking: () => booking(chosen.id, both),
        cell: async () => cell(cells().find(({ h3 }) => h3 === chosen.id)),
        emergency: async () =>
            emergency(openIncidents().incidents.find(({ incident_id }) => incident_id === chosen.id)),
    };
    const again = filled(content, both, load[chosen.kind]);
    const timer = setInterval(() => void again(), AGAIN_MS);
    both.addEventListener('abort', () => clearInterval(timer));
}

/** @param {string} id without `drv_` @param {(stops: Itinerary['stops']) => unknown} plan draws them */
async function driver(id, plan) {
    /** @type {Driver} */
    const found = await get(url('/v1/drivers/{id}', { id: `drv_${id}`, stale_ok: true }));
    const { name, vehicle, driver_id, current_booking_id, next_booking_id, rating, acceptance_rate } = found;
    /** @type {Itinerary} */
    const { stops } = current_booking_id
        ? await get(url('/v1/drivers/{id}/itinerary', { id: driver_id }))
        : { stops: [] };
    plan(stops);
    const car = [vehicle.color, vehicle.make, vehicle.model].filter(Boolean).join(' ');
    return [
        h('h2', link(driver_id, name)),
        state(found.status),
        facts([
            ['Vehicle', car || labelOf(vehicle.type)],
            ['Plate', vehicle.plate],
            ['Booking', current_booking_id ? link(current_booking_id) : null],
            ['Next booking', next_booking_id ? link(next_booking_id) : null],
            ['Rating', rating ? rating.toFixed(1) : null],
            [
                'Accepts',
                acceptance_rate === null || acceptance_rate === undefined
                    ? null
                    : `${Math.round(acceptance_rate * 100)} % of offers`,
            ],
        ]),
        stops.length > 0 && itineraryList(stops),
    ];
}

/** @param {string} id without `bkg_` @param {AbortSignal} signal */
async function booking(id, signal) {
    /** @type {Booking} */
    const found = await get(url('/v1/bookings/{id}', { id: `bkg_${id}` }));
    await loadNames([found.rider_id], signal);
    const { rider_id, pickup, destination, created_at_ms, offers, attempt, vehicle_type } = found;
    return [
        h('h2', link(found.booking_id, nameOf(rider_id) || 'Booking')),
        state(found.status),
        facts([
            ['Booked', ago(created_at_ms)],
            ['From', pickup.address],
            ['To', destination.address],
            ['Vehicle', labelOf(vehicle_type)],
            ['Search', attempt ? `number ${attempt}` : null],
            ['Offers', offers.length],
        ]),
        h('a', { class: 'button', href: `#/bookings/${found.booking_id}` }, 'Open the booking'),
    ];
}

/** @param {Incident | undefined} found */
function emergency(found) {
    if (!found) return [h('p', 'The emergency is closed.')];
    const { incident_id, position, address, agent } = found;
    return [
        h('h2', link(incident_id, callerOf(found))),
        state(found.state),
        facts([
            ['Began', ago(found.raised_at_ms)],
            ['Place', placeOf(address)],
            ['Last position', position ? ago(position.at_ms) : null],
            ['Agent', agent],
        ]),
        h('a', { class: 'button', href: `#/emergencies/${incident_id}` }, 'Open the emergency'),
    ];
}

/** @param {Cell | undefined} found */
function cell(found) {
    if (!found) return [h('p', 'The area is no longer in sight.')];
    return [
        h('h2', 'Area'),
        facts([
            ['Waiting riders', number(found.waiting)],
            ['Free cars', number(found.free)],
            ['Bookings in 5 min', number(found.recent)],
            ['Owner', nodeLink(found.owner)],
            ['Cell', h('code', found.h3)],
        ]),
    ];
}

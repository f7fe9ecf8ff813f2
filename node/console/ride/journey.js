// The booking that the rider follows. Its stream brings each change, and continues from its cursor at
// any node. What the page knows is stored, so that a reload without a network still shows the car.

import { events } from '../api.js';
import { background, backoff, call, codeOf, network, origin } from '../phone/network.js';
import { render, say } from '../phone/shell.js';
import { recall, remember } from '../phone/store.js';
import { url } from '../url.js';
import { readRider } from './rider.js';

/** @import { Booking, BookingEvent, LatLng, Trip } from '../dev/types' */
/**
 * @typedef {object} Journey
 * @property {Booking} booking
 * @property {Trip | null} [trip]
 * @property {LatLng & { eta_sec?: number | null }} [car]
 * @property {number | null} [stops_before] the stops of other riders that come first
 * @property {LatLng[]} [line] the way ahead
 * @property {string} [cursor]
 * @property {'asked' | 'answered'} [safety] the question whether the rider is safe
 * @property {boolean} [was_unpaid] true if the payment has failed, so that only a card can settle it
 * @property {number} [stars] the rider's rating
 * @property {number} [missing_since_ms] since when the region has not known the booking
 */

/** How often the route is read again, and a payment that is being charged, in milliseconds. */
const ROUTE_MS = 10_000;
const PAYMENT_MS = 1_500;
/** How long a driver's phone may take to bring the trip to a new region. */
const RESTORE_MS = 60_000;

/** @type {Journey | null} */
export let journey = null;
let listening = new AbortController();
let timer = 0;

/** @param {Booking} booking */
export const isOpen = ({ status }) => ['SCHEDULED', 'PENDING', 'ASSIGNED'].includes(status);

/** Returns true if the booking was lost with its region. @param {Journey} journey */
export const isLost = ({ trip, missing_since_ms }) =>
    !!missing_since_ms && (!trip || Date.now() - missing_since_ms > RESTORE_MS);

/** Continues the stored journey. */
export async function startJourney() {
    network.addEventListener('move', () => journey && open({ ...journey, cursor: '' }));
    const stored = await recall('journey');
    if (stored) open(stored);
}

/** Follows a booking, or with `null` none. @param {Booking | null} booking */
export const follow = (booking) => open(booking && { booking });

/** @param {Journey | null} next */
function open(next) {
    listening.abort();
    listening = new AbortController();
    journey = next;
    if (next) void listen(next, listening.signal);
    readJourney();
    return update({});
}

/** @param {Partial<Journey>} changes */
export function update(changes) {
    if (journey) Object.assign(journey, changes);
    render();
    return remember('journey', journey);
}

/** Takes a state unless a newer one is known: streams and responses overtake each other. @param {BookingEvent} state */
export function take({ booking, trip }) {
    if (!journey) return;
    const known = journey.booking;
    if (booking?.booking_id === known.booking_id && booking.updated_at_ms >= known.updated_at_ms) {
        journey.booking = { ...known, ...booking };
        if (isOpen(known) && !isOpen(booking)) readRider();
    }
    if (journey.trip && journey.trip.trip_id !== journey.booking.trip_id)
        Object.assign(journey, { trip: null, car: undefined });
    const steps = journey.trip?.transitions.length ?? 0;
    if (trip && trip.trip_id === journey.booking.trip_id && trip.transitions.length >= steps)
        journey.trip = trip;
    void update({});
}

/** @param {Journey} own @param {AbortSignal} signal */
async function listen(own, signal) {
    for (let failures = 0; !signal.aborted && isOpen(own.booking); await backoff(failures++)) {
        const query = own.cursor ? url`?cursor=${own.cursor}` : '';
        try {
            const stream = events(url`/v1/bookings/${own.booking.booking_id}/stream${query}`, {
                origin: origin(),
                signal,
            });
            for await (const { event, data, id } of stream) {
                if (signal.aborted) return;
                failures = 0;
                own.cursor = id ?? own.cursor ?? '';
                heard(own, event, data);
            }
        } catch {
            // A request finds out why, and whether another node or region must be used.
            readJourney();
        }
    }
}

/** @param {Journey} own @param {string} event @param {any} data */
function heard(own, event, data) {
    if (data.safety_check) own.safety ??= 'asked';
    if (event === 'position') {
        own.car = { ...data, eta_sec: own.stops_before ? own.car?.eta_sec : data.eta_sec };
        return render();
    }
    if (data.what === 'REASSIGNED') say('A nearer driver is coming instead.');
    take(data);
    if (event !== 'booking' || data.trip) readJourney();
}

/** Reads what the stream lacks: the route, the stops of others, and the payment after its end. */
export const readJourney = background(async () => {
    clearTimeout(timer);
    const own = journey;
    if (!own) return;
    try {
        await read(own);
    } catch (error) {
        if (!['BOOKING_NOT_FOUND', 'TRIP_NOT_FOUND'].includes(codeOf(error) ?? '')) throw error;
        own.missing_since_ms ??= Date.now();
    } finally {
        const isCharged = own.trip?.payment_status === 'PROCESSING' || !!own.missing_since_ms;
        const isDue = isOpen(own.booking) || own.trip?.payment_status === 'PENDING';
        if (isCharged || isDue) timer = setTimeout(readJourney, isCharged ? PAYMENT_MS : ROUTE_MS);
        void update({});
    }
});

/** @param {Journey} own */
async function read(own) {
    const path = url`/v1/bookings/${own.booking.booking_id}`;
    /** @type {Booking} */
    const booking = await call('GET', path);
    if (booking.replaced_by) {
        const next = await call('GET', url`/v1/bookings/${booking.replaced_by}`);
        if (own !== journey) return;
        if (booking.trip_id) say('Your driver cannot come. We are finding you another one.');
        return void follow(next);
    }
    /** @type {Trip | null} */
    const trip = booking.trip_id ? await call('GET', url`/v1/trips/${booking.trip_id}`) : null;
    if (own !== journey) return;
    delete own.missing_since_ms;
    take({ booking, trip });
    own.stops_before = trip?.stops_before ?? null;
    if (trip?.current_location) own.car = { ...trip.current_location, eta_sec: trip.eta_sec ?? null };
    else if (typeof trip?.eta_sec === 'number') delete own.car; // It is hidden while it serves other riders.
    if (trip?.payment_status === 'FAILED') {
        own.was_unpaid = true;
        readRider();
    }
    own.line = isOpen(booking) ? (await call('GET', url`${path}/route`)).line : [];
}

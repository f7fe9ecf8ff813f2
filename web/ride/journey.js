// The booking that the rider follows. Its stream brings each change, and continues from its cursor at
// any node. What the page knows is stored, so that a reload without a network still shows the car.

import { events, Refusal } from '../api.js';
import { background, backoff, call, codeOf, network, origin, setSilent } from '../phone/network.js';
import { complain, render, say } from '../phone/shell.js';
import { recall, remember } from '../phone/store.js';
import { advance, legOf } from '../route.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { readRider } from './rider.js';

/** @import { Route } from '../route.js' */
/** @import { Booking, BookingEvent, LatLng, Payment, RideQuote, Trip } from '../dev/types' */
/**
 * @typedef {object} Journey
 * @property {Booking} booking
 * @property {Trip | null} [trip]
 * @property {LatLng} [car]
 * @property {{ ping_ms: number, local_ms: number }} [seen] the time of the car's last position, by its own
 *     clock and by this phone's
 * @property {boolean} [is_silent] true if the cluster has had no position of the car for a minute
 * @property {number | null} [eta_sec] the time to the next place
 * @property {number | null} [stops_before] the stops of other riders that come first
 * @property {Route} [route] the way ahead
 * @property {string} [cursor]
 * @property {'asked' | 'answered'} [safety] the question whether the rider is safe
 * @property {boolean} [was_unpaid] true if the payment has failed, so it may be settled by another method
 * @property {Payment} [payment] is read only if the bill has waited or failed, because the office may then
 *     reduce it
 * @property {import('./late.js').LateRide} [late]
 * @property {boolean} [all_busy] true if the rider has to wait for a car to become free
 * @property {number} [wait_max_s] how long the booking waits for one at most, if this page has made it
 * @property {number} [stars] the rider's rating
 * @property {number} [missing_since_ms] since when the region has not known the booking
 */

/** How often the booking is read while there is no stream, in milliseconds. */
const POLL_MS = 3_000;
/** A node closes each stream after a little more than this time. */
const STREAM_LIFETIME_MS = 60_000;
/** A search without any car on duty has ended after this time, by the default policy. */
const LONG_SEARCH_MS = 65_000;
/** A stream repeats the car's position every five seconds. After this time without one, a read says why. */
const POSITION_GAP_MS = 12_000;
/** How long a driver's phone may take to bring the trip to a new region. */
const RESTORE_MS = 60_000;

/** @type {Journey | null} */
export let journey = null;
/** Is loaded after a cancellation. @type {typeof import('./late.js').lateRide | undefined} */
export let lateRide;
let listening = new AbortController();
/** Since when there is no stream. @type {number | null} */
let downSince = null;
/** Counts the states from the stream. A reading that began before the last one may be older than it. */
let changes = 0;
/** When the stream last had a position, or the page last asked why it had none. */
let checkedAt = Date.now();

/** @param {Booking} booking */
export const isOpen = ({ status }) => ['SCHEDULED', 'PENDING', 'ASSIGNED'].includes(status);

/** Returns true if the booking was lost with its region. @param {Journey} journey */
export const isLost = ({ trip, missing_since_ms }) =>
    !!missing_since_ms && (!trip || Date.now() - missing_since_ms > RESTORE_MS);

/** Returns true until the ride is over and paid. @param {Journey} journey */
function mayChange({ booking, trip }) {
    if (isOpen(booking) || booking.replaced_by) return true;
    if (!trip) return !!booking.trip_id;
    const { status, payment_status, payment_method } = trip;
    const isSettled =
        !payment_method ||
        ['PAID', 'WRITTEN_OFF', 'NOTHING_TO_PAY'].includes(payment_status ?? 'NOTHING_TO_PAY');
    return !['COMPLETED', 'CANCELLED'].includes(status) || !isSettled;
}

/** How long this page has seen the booking search. The phone's clock may differ from the cluster's. */
let searchedMs = 0;

/** Without cars on duty, a search soon ends. So one that goes on is waiting for a busy car. */
function noteLongSearch() {
    const isSearching = journey?.booking.status === 'PENDING' && !journey.booking.pickup_at_ms;
    searchedMs = isSearching ? searchedMs + POLL_MS : 0;
    if (searchedMs > LONG_SEARCH_MS && !journey?.all_busy) void update({ all_busy: true });
}

/** Keeps the age of the car's position up to date, and finds out if its phone has fallen silent. */
function watchCar() {
    if (!journey?.trip || !isOpen(journey.booking)) return;
    render();
    if (downSince || Date.now() - checkedAt < POSITION_GAP_MS) return;
    checkedAt = Date.now();
    readJourney();
}

/** Continues the stored journey. */
export async function startJourney() {
    network.addEventListener('move', () => journey && open({ ...journey, cursor: '' }));
    setInterval(() => downSince && Date.now() - downSince >= POLL_MS && readJourney(), POLL_MS);
    setInterval(noteLongSearch, POLL_MS);
    setInterval(watchCar, POLL_MS);
    const stored = await recall('journey');
    if (stored?.late) await import('./late.js').catch(complain);
    if (stored) open(stored);
}

/**
 * Follows a booking, or with `null` none.
 * @param {Booking | null} booking
 * @param {RideQuote} [ride] its quote
 */
export const follow = (booking, ride) =>
    open(booking && { booking, all_busy: ride?.all_busy, wait_max_s: ride?.wait_max_s });

/** @param {Journey | null} next */
function open(next) {
    listening.abort();
    listening = new AbortController();
    journey = next;
    downSince = null;
    if (next) void listen(next, listening.signal);
    return update({});
}

/** @param {Partial<Journey>} changes */
export function update(changes) {
    if (journey) Object.assign(journey, changes);
    if (!lateRide && (journey?.booking.replaces || journey?.trip?.status === 'CANCELLED'))
        void import('./late.js').then((module) => {
            ({ lateRide } = module);
            render();
        }, complain);
    render();
    return remember('journey', journey);
}

/**
 * Takes a state unless a newer one is known: streams and responses overtake each other.
 * @param {BookingEvent} state
 */
export function take({ booking, trip }) {
    if (!journey) return;
    const known = journey.booking;
    if (booking?.booking_id === known.booking_id && booking.updated_at_ms >= known.updated_at_ms) {
        journey.booking = { ...known, ...booking };
        if (isOpen(known) && !isOpen(booking)) readRider();
    }
    if (journey.trip && journey.trip.trip_id !== journey.booking.trip_id)
        Object.assign(journey, {
            trip: null,
            car: undefined,
            seen: undefined,
            is_silent: false,
            eta_sec: null,
            stops_before: null,
        });
    const steps = journey.trip?.transitions.length ?? 0;
    if (trip && trip.trip_id === journey.booking.trip_id && trip.transitions.length >= steps) {
        const [before, now] = [journey.trip?.payment_status, trip.payment_status];
        journey.was_unpaid ||= now === 'FAILED';
        const mayWait = [before, now].includes('WAITING') || trip.trip_summary?.for_review;
        if (trip.transitions.length > steps) journey.stops_before = null;
        journey.trip = trip;
        if (before !== now && (journey.was_unpaid || journey.payment || mayWait)) readBill();
    }
    readRoute();
    void update({});
}

/** @param {Journey} own @param {AbortSignal} signal */
async function listen(own, signal) {
    /** The region that has the booking, if it has followed its city there. @type {number | undefined} */
    let region;
    for (let failures = 0; !signal.aborted && mayChange(own);) {
        const path = url('/v1/bookings/{id}/stream', {
            id: own.booking.booking_id,
            state: true,
            cursor: own.cursor ?? '',
        });
        downSince ??= Date.now();
        const openedAt = Date.now();
        let failure;
        try {
            for await (const { event, data, id } of events(path, { origin: origin(region), signal })) {
                if (signal.aborted) return;
                if (downSince) setSilent(false);
                [failures, downSince] = [0, null];
                own.cursor = id ?? own.cursor ?? '';
                onEvent(own, event, data);
                if (!mayChange(own)) return;
            }
        } catch (error) {
            // A banned rider may not follow a ride that has ended.
            if (signal.aborted || codeOf(error) === 'FORBIDDEN') break;
            if (error instanceof Refusal && codeOf(error) === 'WRONG_REGION')
                region = error.problem.region ?? undefined;
            // The next address gets a try. Only if that fails too, a request finds out why.
            if (failures > 0 || error instanceof Refusal) readJourney();
            else setSilent(true);
            failure = error;
        }
        // A backoff after each regular end would cost the rider positions.
        if (failure || Date.now() - openedAt < STREAM_LIFETIME_MS) await backoff(failures++, failure);
    }
    if (!signal.aborted) downSince = null;
}

/** @param {Journey} own @param {string} event @param {any} data */
function onEvent(own, event, data) {
    if (data.safety_check) own.safety ??= 'asked';
    if (data.what === 'REASSIGNED') say(t('Another driver is coming instead.'));
    if (event === 'position') {
        checkedAt = Date.now();
        moveCar(own, data, data.seen_at_ms);
        if (!own.stops_before) own.eta_sec = data.eta_sec;
    } else if (event === 'approach') {
        [own.stops_before, own.eta_sec] = [data.stops_before, data.eta_sec];
        [checkedAt, own.is_silent] = [Date.now(), false];
        if (data.hidden) delete own.car;
    } else if (data.booking?.replaced_by) {
        readJourney();
    } else if (data.booking) {
        changes += 1;
        delete own.missing_since_ms;
        take(data);
    }
    render();
}

/** @param {Journey} own @param {LatLng} car @param {number} ping_ms */
function moveCar(own, { lat, lng }, ping_ms) {
    [own.car, own.is_silent] = [{ lat, lng }, false];
    if (own.seen?.ping_ms !== ping_ms) own.seen = { ping_ms, local_ms: Date.now() };
    if (!own.route?.leg || !advance(own.route, own.car)) return;
    delete own.route.leg;
    readRoute();
}

/** Reads the payment of the ride, and the rider's record, which lists it while it is unpaid. */
const readBill = background(async () => {
    const own = journey;
    if (!own?.trip?.payment_id) return;
    readRider();
    own.payment = await call('GET', url('/v1/payments/{id}', { id: own.trip.payment_id }));
    await update({});
});

/** Reads the route, unless the page has that of the current leg. */
const readRoute = background(async () => {
    const own = journey;
    if (!own || !isOpen(own.booking)) return;
    const { booking_id } = own.booking;
    const leg = own.trip ? legOf(own.trip) : booking_id;
    if (own.route?.leg === leg) return;
    const route = await call('GET', url('/v1/bookings/{id}/route', { id: booking_id }));
    own.route = { ...route, leg, read_at_ms: Date.now() };
    await update({});
});

/** Reads the booking and its trip, for a page without a stream. It also follows a replacement. */
export const readJourney = background(async () => {
    const own = journey;
    if (!own) return;
    try {
        await read(own);
    } catch (error) {
        if (!['BOOKING_NOT_FOUND', 'TRIP_NOT_FOUND'].includes(codeOf(error) ?? '')) throw error;
        own.missing_since_ms ??= Date.now();
    } finally {
        void update({});
    }
});

/** @param {Journey} own */
async function read(own) {
    const before = changes;
    const path = url('/v1/bookings/{id}', { id: own.booking.booking_id });
    /** @type {Booking} */
    const booking = await call('GET', path);
    if (booking.replaced_by) {
        const next = await call('GET', url('/v1/bookings/{id}', { id: booking.replaced_by }));
        if (own !== journey) return;
        if (booking.cancellation_reason === 'EDITED' && next.by_staff)
            say(t('The office has changed your ride.'));
        else if (booking.trip_id && booking.cancelled_by !== 'RIDER')
            say(t('Your driver cannot come. We are finding you another one.'));
        return void follow(next);
    }
    /** @type {Trip | null} */
    const trip = booking.trip_id ? await call('GET', url('/v1/trips/{id}', { id: booking.trip_id })) : null;
    if (own !== journey || before !== changes) return;
    delete own.missing_since_ms;
    take({ booking, trip });
    own.stops_before = trip?.stops_before ?? null;
    own.eta_sec = trip?.eta_sec ?? null;
    own.is_silent = !!trip?.car_silent;
    if (trip?.current_location) moveCar(own, trip.current_location, trip.current_location.at_ms);
    else if (typeof trip?.eta_sec === 'number') delete own.car; // It is hidden while it serves other riders.
}

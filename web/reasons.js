// Why a booking got its driver, and other reasons and causes, in words.

/** @import { Booking, BookingOffer, ConsideredDriver, Explanation, Payment, Search } from './dev/types' */

import { distance, duration, sentence, some, time, words } from './format.js';
import { labelOf } from './names.js';

/** Why no offer was possible. @type {Record<string, string>} */
const DROPPED = {
    UNKNOWN: 'State was not loaded yet',
    OFFLINE: 'Was off duty',
    BUSY: 'Had another ride or offer',
    STALE: 'Last position was too old',
    VEHICLE: 'Drives another vehicle type',
    CAPABILITY: 'Vehicle lacks what the rider needs',
    SEATS: 'Too few seats',
    TOO_FAR: 'Too far away',
    OFFERED_BEFORE: 'Had an offer for this booking before, or is kept apart from its rider',
    SILENT: 'Their node did not respond',
    PICKUP_CAP: 'The way to the pickup takes too long',
    QUEUE: 'Was not next in the queue',
    CITY: 'Works in another city',
};

/** What became of an offer. @type {Record<string, string>} */
const OFFERS = {
    PENDING: 'Has the offer now',
    ACCEPTED: 'Accepted',
    DECLINED: 'Declined',
    EXPIRED: 'Did not respond in time',
    CANCELLED: 'Offer was withdrawn',
    REASSIGNED: 'Replaced by a nearer driver',
};

/** Why a free driver got no offer. @type {Record<string, string>} */
const CLAIMS = {
    NOT_ASKED: 'Not needed, a better driver was free',
    ASKED: 'Is asked now',
    GRANTED: 'Was reserved',
    LOST: 'Went to another booking',
    BUSY: 'Was busy with another booking',
    SILENT: 'Did not respond to the cluster',
};

/** Who caused a change. @type {Record<string, string>} */
const ACTORS = { RIDER: 'rider', DRIVER: 'driver', SYSTEM: 'operator or cluster' };

/** Reasons that the cluster gives itself. @type {Record<string, string>} */
const OWN_REASONS = {
    REASSIGNED: 'a nearer driver came instead',
    RESTORED: "a driver's phone brought back another ride",
    OUTDATED: 'it was lost in the outage of a region',
    ABANDONED: 'nobody ended the trip within a day',
    IN_EARLIER_CAR: 'an earlier car has the passenger after all',
    ERASED: 'the rider was erased',
    NO_SHOW: 'the passenger did not come',
    SEARCH_AGAIN: 'staff began the search again',
    EDITED: 'staff changed the ride',
    MOVED: 'it has followed its city to another region, and goes on there',
    SERIES_ENDED: 'staff cancelled it with all later rides of its series',
    REST_OF_SERIES: 'staff cancelled its series',
    BANNED_BEFORE_ERASURE: 'was banned before their erasure',
    SETTLED: 'another region had ended the trip',
    HAIL_NOT_TAKEN: 'the driver did not start this street ride',
    STRIKES: 'too many refusals or cancellations',
    HOLDS: 'too many of their earnings are held',
};

/** Why a ride is marked for the office. @type {Record<string, string>} */
const REVIEWS = {
    ABOVE_QUOTE: 'The bill is more than twice the quote.',
    UNPROVEN: 'The car was not seen to drive half the quoted distance, or it waited at a guessed pin.',
    ALLOWANCE: "The bill does not fit into the payer's daily allowance.",
    LOW_PRICE: 'The price is less than half the measured price.',
    LATE_RIDE: 'The trip was cancelled, but its driver reports that they drove it. Ask the rider.',
    DOUBTED_END: 'The phone jumped before the end, which is not billed. Raise the bill if the car went on.',
};

/** Returns an empty text for a ride that is not marked. @param {string | null} [reason] */
export const reviewText = (reason) => (reason ? (REVIEWS[reason] ?? sentence(words(reason))) : '');

/** Describes a late ride that has no bill yet. @param {{ car: string }} ride */
export const unbilledText = ({ car }) =>
    `${car ? `Car ${car}` : 'The first car'} took this ride without a network, although it was cancelled. It gets its bill when the driver ends it.`;

/** Why a payment failed. @type {Record<string, string>} */
const FAILURES = {
    CARD_MISSING: 'the rider has no saved card',
    CARD_DECLINED: 'the card was declined',
    AUTHENTICATION_REQUIRED: 'the rider must confirm it in the app',
    PROVIDER_REFUSED: 'the payment service refused it',
    CASH_NOT_PAID: 'the driver reports that they got no cash',
};

/**
 * Returns the status of a payment, and what it waits for or why it failed.
 * @param {Pick<Payment, 'status'> & Partial<Payment>} payment
 */
export function paymentText({ status, reason, objected, objection, charge_at_ms, raise, raise_reason }) {
    const said = objection ? `: “${objection.replaceAll('\n', '”, “')}”` : '';
    if (charge_at_ms) return `Waits for the payer until ${time(charge_at_ms)}, and is then charged`;
    if (raise && status === 'WAITING')
        return `A raise (“${raise_reason}”) ${objected ? `that the payer has declined${said}` : 'waits for the payer'}`;
    if (status === 'WAITING')
        return `Waits for the office${objected ? `: the payer has objected${said}` : ''}`;
    const why = reason ? `: ${FAILURES[reason] ?? words(reason)}` : '';
    return sentence(words(status)) + why + (objected ? `. The payer has objected${said}` : '');
}

/** @param {string} actor */
export const actorText = (actor) => ACTORS[actor] ?? words(actor);

/** @param {string} reason */
export const reasonText = (reason) => OWN_REASONS[reason] ?? reason;

/** @param {string} status */
export const offerText = (status) => OFFERS[status] ?? words(status);

/** @param {string} filter */
export const droppedText = (filter) => DROPPED[filter] ?? words(filter);

/**
 * Returns what happened to a driver who could have got the booking.
 * @param {ConsideredDriver} driver
 * @param {BookingOffer[]} offers
 */
export function happened({ offer_id, claim }, offers) {
    const offer = offer_id ? offers.find((offer) => offer.offer_id === offer_id) : undefined;
    return offer ? offerText(offer.status) : (CLAIMS[claim] ?? words(claim));
}

/** Returns all searches, oldest first. @param {Explanation} explanation */
export const searches = ({ told }) =>
    told.flatMap(({ node, searches }) => searches.map((search) => ({ ...search, node })));

/**
 * Returns true if a search found the driver of an offer.
 * @param {Search} search
 * @param {BookingOffer | undefined} offer
 */
export const decided = (search, offer) =>
    offer !== undefined && search.considered.some(({ offer_id }) => offer_id === offer.offer_id);

/** Returns the offer with which a driver got the booking. @param {Booking} booking */
export const winner = ({ offers }) => offers.findLast(({ status }) => status === 'ACCEPTED');

/** Counts each driver once, although one who misses an offer gets another. @param {Booking} booking */
const driversAsked = ({ offers }) => new Set(offers.map(({ driver_id }) => driver_id)).size;

/**
 * Returns the searches without those that only repeat the one before, and how often each was made.
 * @param {Explanation} explanation
 */
export function distinct(explanation) {
    const outcome = (/** @type {Search} */ { attempt_number, considered, dropped }) =>
        JSON.stringify([
            attempt_number,
            considered.map(({ driver_id, claim, offer_id }) => [driver_id, claim, offer_id]),
            dropped.map(({ driver_id, filter }) => [driver_id, filter]).sort(),
        ]);
    /** @type {(ReturnType<typeof searches>[number] & { times: number })[]} */
    const rows = [];
    for (const search of searches(explanation)) {
        const last = rows.at(-1);
        if (last && outcome(last) === outcome(search)) last.times += 1;
        else rows.push({ ...search, times: 1 });
    }
    return rows;
}

/**
 * Says why a search found nobody to ask.
 * @param {Search | undefined} search
 * @param {Booking} booking
 * @param {string} radius
 */
function nobody(search, { capabilities, vehicle_type }, radius) {
    const lacks = /** @type {Record<string, string>} */ ({
        CAPABILITY: `with ${(capabilities ?? []).map(words).join(' and ') || 'what the rider needs'}`,
        VEHICLE: vehicle_type ? `of the class ${labelOf(vehicle_type)}` : 'of the booked class',
        SEATS: 'with enough seats',
        PICKUP_CAP: 'near enough by road',
        CITY: 'of this city',
    });
    const free = (search?.dropped ?? []).filter(({ filter }) => filter in lacks);
    if (!free.length) return `No free driver was within ${radius}.`;
    const reasons = new Set(free.map(({ filter }) => lacks[filter]));
    const count = (search?.more_dropped ? 'at least ' : '') + some(free.length, 'free driver');
    return sentence(`${count} within ${radius}, none ${[...reasons].join(' and ')}.`);
}

const NOT_BEGUN = 'The search has not begun yet.';

/**
 * Says in one sentence why a booking has no driver.
 * @param {Booking} booking
 * @param {Explanation} explanation
 */
export function whyNoCar(booking, explanation) {
    const last = booking.dispatch_attempts.at(-1);
    // The booking stores an attempt only when it ends, or makes an offer.
    const search = searches(explanation).at(-1);
    const radius_m = Math.max(last?.search_radius_m ?? 0, search?.search_radius_m ?? 0);
    if (!radius_m) return NOT_BEGUN;
    const radius = distance(radius_m);
    const asked = driversAsked(booking);
    if (asked) return `${some(asked, 'driver')} had an offer, and none accepted.`;
    const found = search?.considered.length ?? last?.candidates_found;
    return found
        ? `${some(found, 'driver')} could be asked within ${radius}.`
        : nobody(search, booking, radius);
}

/**
 * Explains the choice of the driver in one or two sentences.
 * @param {Booking} booking
 * @param {Explanation} explanation
 * @param {(driver: string | null | undefined) => string} nameOf
 */
export function summary(booking, explanation, nameOf) {
    const all = searches(explanation);
    const offer = winner(booking);
    if (!offer) {
        const why = whyNoCar(booking, explanation);
        const goesOn = booking.status === 'PENDING' && why !== NOT_BEGUN;
        return goesOn ? `The search goes on. So far, ${why.charAt(0).toLowerCase()}${why.slice(1)}` : why;
    }
    const name = nameOf(offer.driver_id) || 'The driver';
    const way = `${distance(offer.distance_m ?? 0)} away, ${duration(offer.eta_sec ?? 0)} to the pickup`;
    if (offer.rank === 0) return `An operator chose ${nameOf(offer.driver_id) || 'the driver'}: ${way}.`;
    const search = all.find((search) => decided(search, offer));
    const free = search?.considered.length ?? 0;
    const others = driversAsked(booking) - 1;
    const before = others ? ` ${some(others, 'other driver')} had an offer before.` : '';
    if (offer.rank === 1) {
        const of = free > 1 ? `had the lowest cost of ${free} free drivers` : 'was the only free driver';
        return `${name} ${of}: ${way}.${before}`;
    }
    return `${name} was number ${offer.rank} of ${free || 'the'} free drivers: ${way}. Those before did not take the ride.`;
}

/**
 * Says what has become of the SMS with an invitation.
 * @param {{ is_sms_in_doubt?: boolean }} invitation
 * @param {string | null | undefined} phone
 */
export const invitedText = ({ is_sms_in_doubt }, phone) =>
    is_sms_in_doubt
        ? `The SMS service has not confirmed the invitation to ${phone}. Send another one if it does not arrive.`
        : `The invitation is on its way to ${phone}.`;

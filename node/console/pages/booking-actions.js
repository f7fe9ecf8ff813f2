// What an operator can do with a booking and its trip.

/** @import { Child } from '../dom.js' */
/** @import { Booking, Nearby, Payment, Trip } from '../dev/types' */
/** What {@link change} asks. @typedef {Parameters<typeof change>[0]} Question */

import { get, Refusal, request } from '../api.js';
import { h } from '../dom.js';
import { distance, minorOf, money, short, typed } from '../format.js';
import { loadNames, nameOf } from '../names.js';
import { change, failure, REASON } from '../ui.js';

/** So many free drivers are proposed for an offer. */
const NEAR = 8;

/**
 * Returns the changes that are possible now.
 * @param {{ booking: Booking, trip: Trip | null, payment: Payment | null }} known
 * @param {() => void} again
 * @returns {Child[]}
 */
export function actions({ booking, trip, payment }, again) {
    const { booking_id, rider_id } = booking;
    const name = nameOf(rider_id) || 'the rider';
    /** @param {string} text @param {() => Question} question @param {string} [look] */
    const button = (text, question, look) => {
        const onclick = async () => {
            if (await change(question())) again();
        };
        return h('button', { type: 'button', class: look, onclick }, text);
    };
    const cancel = (/** @type {string} */ effect) =>
        button('Cancel booking', () => ({
            title: 'Cancel this booking?',
            text: `${effect}, and ${name} must book again.`,
            button: 'Cancel the booking',
            danger: true,
            fields: [REASON],
            run: ({ reason }) =>
                request('POST', `/v1/bookings/${booking_id}/cancel`, { body: { reason: reason || null } }),
        }));
    if (booking.status === 'PENDING') {
        return [
            button('Offer to a driver', () => offerTo(booking), 'primary'),
            cancel('The search for a driver ends'),
        ];
    }
    if (booking.status === 'SCHEDULED') return [cancel('No driver will be searched for')];
    if (trip && ['IN_PROGRESS', 'PAUSED'].includes(trip.status)) {
        return [button('End trip', () => endOf(trip, name))];
    }
    if (trip && ['DRIVER_ASSIGNED', 'DRIVER_ARRIVED'].includes(trip.status)) {
        return [
            ...(trip.otp_required ? [button('Start trip', () => startOf(trip, name))] : []),
            button('Find another driver', () => anotherDriver(trip, name)),
            button('Cancel trip', () => ({
                title: 'Cancel this trip?',
                text: `${trip.driver.name} becomes free again. ${name} gets no ride, and pays no fee.`,
                button: 'Cancel the trip',
                danger: true,
                fields: [REASON],
                run: ({ reason }) =>
                    request('POST', `/v1/trips/${trip.trip_id}/cancel`, { body: { reason: reason || null } }),
            })),
        ];
    }
    if (trip?.payment_method === 'CASH' && trip.payment_status === 'PENDING') {
        return [button('Report the cash', () => cashOf(trip, name))];
    }
    if (payment?.status === 'PROCESSING' || payment?.status === 'FAILED') {
        return [button('Write off', () => writeOff(payment, name))];
    }
    if (payment?.status === 'PAID' && payment.card && payment.refunded_minor < payment.total_minor) {
        return [button('Refund', () => refundOf(payment, name))];
    }
    return [];
}

/**
 * Returns the question before the start of a trip whose driver cannot enter the rider's code.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
function startOf({ trip_id, driver }, name) {
    return {
        title: 'Start this trip without the code?',
        text: `Do this if ${name} is in the car of ${driver.name}, and the code does not work.`,
        button: 'Start the trip',
        danger: true,
        run: () => request('POST', `/v1/trips/${trip_id}/start`, { body: {} }),
    };
}

/**
 * Returns the question whether a driver got the cash. The driver gets no other ride until this is
 * settled.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
export function cashOf({ trip_id, driver, fare, currency }, name) {
    const due = money(fare?.total_minor ?? 0, currency);
    return {
        title: `Has ${name} paid in cash?`,
        text: `${driver.name} gets no other ride before this is known. It cannot be changed later.`,
        button: 'Report',
        fields: [
            {
                name: 'paid',
                label: `The price of ${due}`,
                options: [
                    ['', 'Choose …'],
                    ['yes', 'The driver got it'],
                    ['no', 'The rider did not pay, and must pay by card'],
                ],
            },
        ],
        run: ({ paid }) => request('POST', `/v1/trips/${trip_id}/cash`, { body: { paid: paid === 'yes' } }),
    };
}

/** @param {Payment} payment @param {string} name of the rider @returns {Question} */
function writeOff({ payment_id, total_minor, currency }, name) {
    return {
        title: 'Write this payment off?',
        text: `${name} no longer owes ${money(total_minor, currency)}. The card will not be charged.`,
        button: 'Write off',
        danger: true,
        run: () => request('POST', `/v1/payments/${payment_id}/write-off`, { body: {} }),
    };
}

/**
 * Returns the question before a refund, of all that is left or of a part.
 * @param {Payment} payment
 * @param {string} name of the rider
 * @returns {Question}
 */
export function refundOf({ payment_id, total_minor, refunded_minor, currency }, name) {
    const left = total_minor - refunded_minor;
    return {
        title: `Refund ${name}?`,
        text: `The card gets back up to ${money(left, currency)}. The driver keeps the earnings.`,
        button: 'Refund',
        danger: true,
        fields: [
            { name: 'amount', label: `Amount in ${currency}`, value: typed(left, currency) },
            { ...REASON, hint: 'The log of the node keeps it.' },
        ],
        run: async ({ amount = '', reason }, key) => {
            const amount_minor = minorOf(amount, currency);
            if (amount_minor === null)
                throw new Refusal({ detail: `Enter an amount such as ${typed(left, currency)}.` });
            const body = { amount_minor, reason };
            const { status } = await request('POST', `/v1/payments/${payment_id}/refunds`, { body, key });
            const refund = `The refund of ${money(amount_minor, currency)}`;
            if (status === 'REFUSED')
                throw new Refusal({ detail: `${refund} was refused by the payment service.` });
            return status === 'REFUNDED' ? `${refund} is done.` : `${refund} is under way.`;
        },
    };
}

/**
 * Returns the question before the end of a trip. The request is that of the driver.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
export function endOf({ trip_id, driver_id, delivery }, name) {
    return {
        title: 'End this trip?',
        text: delivery
            ? 'It ends without the proof of the handover, and that is recorded.'
            : `Do this if the driver's phone is dead. It sets the fare, and ${name} can book again.`,
        button: 'End the trip',
        danger: true,
        run: () =>
            request('POST', `/v1/trips/${trip_id}/end`, {
                body: {},
                headers: delivery ? {} : { 'X-Driver-ID': driver_id },
            }),
    };
}

/**
 * Returns the question before a trip is cancelled for its driver. Another booking then replaces this one.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
export function anotherDriver({ trip_id, driver_id, driver }, name) {
    return {
        title: 'Find another driver?',
        text: `It counts as a cancellation by ${driver.name}, and ${name} need not book again.`,
        button: 'Find another driver',
        danger: true,
        fields: [REASON],
        run: ({ reason }) =>
            request('POST', `/v1/trips/${trip_id}/cancel`, {
                body: { reason: reason || null },
                headers: { 'X-Driver-ID': driver_id },
            }),
    };
}

/** @param {Booking} booking @returns {Question} */
function offerTo({ booking_id, pickup, vehicle_type }) {
    const near = (/** @type {HTMLInputElement} */ input) => {
        const place = h(
            'div',
            { class: 'near' },
            h('p', { class: 'faint' }, 'Looking for free drivers nearby …'),
        );
        const query = new URLSearchParams({
            lat: String(pickup.lat),
            lng: String(pickup.lng),
            radius_m: '10000',
            limit: String(NEAR),
            free_only: 'true',
            vehicle_type,
        });
        const load = async () => {
            /** @type {Nearby} */
            const { drivers } = await get(`/v1/nearby?${query}`);
            await loadNames(
                drivers.map(({ driver_id }) => driver_id),
                new AbortController().signal,
            );
            place.replaceChildren(
                ...(drivers.length
                    ? drivers.map(({ driver_id, distance_m }) =>
                          h(
                              'button',
                              {
                                  type: 'button',
                                  onclick: () => {
                                      input.value = driver_id;
                                  },
                              },
                              nameOf(driver_id) || short(driver_id),
                              h('small', `${distance(distance_m)} away`),
                          ),
                      )
                    : [h('p', { class: 'faint' }, 'No free driver is within 10 km.')]),
            );
        };
        load().catch((error) => place.replaceChildren(failure(error)));
        return place;
    };
    return {
        title: 'Offer the booking to a driver',
        text: 'The search continues. The first driver who accepts gets the booking.',
        button: 'Send the offer',
        fields: [
            { name: 'driver_id', label: 'Driver', hint: 'Choose one nearby, or enter an id.', extra: near },
        ],
        run: ({ driver_id }) => request('POST', `/v1/bookings/${booking_id}/offers`, { body: { driver_id } }),
    };
}

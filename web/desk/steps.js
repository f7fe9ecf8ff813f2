// The requests that book a series, or move one.

/** @import { Booking } from '../dev/types' */
/** @import { Step } from '../outbox.js' */
/** @import { Url } from '../url.js' */

import { newKey } from '../api.js';
import { ifMatch } from '../edits.js';
import { url } from '../url.js';
import { local } from '../zones.js';
import { copyOf, detailsOf, rideOf } from './draft.js';
import { dateOf } from './when.js';

/** @param {Url} path @param {unknown} body @param {Record<string, string>} [headers] @returns {Step} */
export const step = (path, body, headers = {}) => ({
    method: 'POST',
    path: String(path),
    body,
    headers,
    key: newKey(),
});

/**
 * Returns the requests that book a ride, once for each time of a series.
 * @param {Record<string, unknown>} body with the quote for the first date
 * @param {string[]} times
 * @param {string} when the series as it was typed
 * @param {Record<string, string>} headers
 * @returns {Step[]}
 */
export function seriesSteps(body, times, when, headers) {
    const path = url('/v1/bookings');
    if (times.length < 2) return [step(path, body, headers)];
    return times.map((pickup_at, n) => {
        // The last ride sends the SMS about all.
        const confirm_rides = n === times.length - 1 ? times.length : 0;
        const own = { ...body, pickup_at, confirm_rides, quote: n ? undefined : body.quote };
        const day = pickup_at.endsWith('Z')
            ? dateOf(Date.parse(pickup_at), undefined)
            : pickup_at.slice(0, 10);
        return {
            ...step(path, own, headers),
            when: when.replace(/(from +.+? +)?until/i, `from ${day} until`),
        };
    });
}

/**
 * Returns the requests that move rides to the time of day of `to_ms`. Each keeps its day and its details.
 * The last one confirms them, and the ride before them.
 * @param {Booking[]} rides
 * @param {number} to_ms
 * @param {number} now
 * @returns {Step[]}
 */
export function movedSteps(rides, to_ms, now) {
    return rides.map((booking, n) => {
        const zone = booking.time_zone ?? undefined;
        const { places, values } = copyOf(booking, now);
        values.when = `${dateOf(booking.pickup_at_ms ?? 0, zone)} ${local(to_ms, zone).slice(-5)}`;
        const body = {
            ...rideOf({ places, values }, now, zone),
            ...detailsOf(values, booking.currency, ''),
            vehicle_type: booking.vehicle_type,
            payment_method: booking.payment_method,
            confirm_rides: n === rides.length - 1 ? rides.length + 1 : 0,
        };
        return step(url('/v1/bookings/{id}/replace', { id: booking.booking_id }), body, ifMatch(booking));
    });
}

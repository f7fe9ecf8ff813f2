// What the form shows of a quote: the price, when the car comes, and how the caller can pay.

/** @import { Child } from '../dom.js' */
/** @import { Quotes, Rider } from '../dev/types' */

import { h } from '../dom.js';
import { distance, duration, money } from '../format.js';
import { dayAndTime } from './when.js';

/**
 * Returns how a caller can pay, the usual way first.
 * @param {string[]} allowed by the policy. None means that the cluster collects nothing.
 * @param {Rider | undefined} rider
 */
export function paymentMethods(allowed, rider) {
    /** @type {Record<string, boolean>} */
    const has = { CARD: !!rider?.card, WALLET: !!rider?.balances?.length };
    const possible = allowed.filter((method) => has[method] ?? true);
    const methods = possible.length ? possible : allowed.length ? allowed : ['CASH'];
    const isCash = (/** @type {string} */ method) => Number(method === 'CASH');
    return [...(rider?.account ? ['ACCOUNT'] : []), ...methods.toSorted((a, b) => isCash(b) - isCash(a))];
}

/**
 * Returns what the dispatcher tells the caller: the price, and when the car comes.
 * @param {Quotes} quotes
 * @param {Quotes['rides'][number]} ride
 * @param {boolean} isAgreed
 * @param {number} now
 * @returns {Child[]}
 */
export function priceOf(
    { currency, distance_m, duration_s, guessed, pickup_at_ms, time_zone },
    ride,
    isAgreed,
    now,
) {
    const zone = time_zone ?? undefined;
    const minutes = (/** @type {number} */ s) => duration(Math.max(120, Math.ceil(s / 60) * 60));
    const comes = pickup_at_ms
        ? `Pickup ${dayAndTime(pickup_at_ms, now, zone)}`
        : typeof ride.pickup_s === 'number'
          ? `Car in ${minutes(ride.pickup_s)}`
          : ride.all_busy
            ? 'All cars are busy'
            : 'No free car is near';
    const kind = isAgreed ? 'by the tariff' : ride.low_minor === ride.high_minor ? 'fixed' : 'estimated';
    return [
        h(
            'div',
            h('b', money(ride.expected_minor ?? 0, currency)),
            h('small', ride.surge > 1 ? `${kind}, surge ×${ride.surge}` : kind),
        ),
        h(
            'div',
            h('strong', comes),
            h('small', `${distance(distance_m)}, ${minutes(duration_s)}`, guessed && ' (a guess)'),
        ),
    ];
}

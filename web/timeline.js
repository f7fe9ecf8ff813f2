// The time line of a booking: one bar for each search attempt, offer and state of the trip.

/** @import { Booking, Trip } from './dev/types' */

import { h } from './dom.js';
import { distance, duration, time } from './format.js';
import { offerText } from './reasons.js';
import { stateText } from './ui.js';

/**
 * @typedef {object} Bar
 * @property {string} label
 * @property {string} note what happened
 * @property {number} from in milliseconds since 1970
 * @property {number} to
 * @property {string} tone the colour
 * @property {boolean} [inner] true for an offer below its attempt
 * @property {boolean} [vague] true if only the latest possible end is known
 */

const ERRORS = {
    NOBODY_FOUND: 'nobody was free',
    NOBODY_ACCEPTED: 'nobody accepted',
    LEADER_CHANGED: 'another node took over',
};
/** @type {Record<string, string>} */
const OFFER_TONES = { ACCEPTED: 'free', PENDING: 'offer' };

/**
 * Returns when the search ended: a driver was found, or the booking ended.
 * @param {Booking} booking
 * @param {Trip | null} trip
 * @param {number} now
 */
export function foundAt(booking, trip, now) {
    const assigned = trip?.transitions[0]?.at_ms;
    if (assigned) return assigned;
    return booking.status === 'PENDING' ? now : booking.updated_at_ms;
}

/**
 * Returns the bars of the search.
 * @param {Booking} booking
 * @param {Trip | null} trip
 * @param {(driver: string | null | undefined) => string} nameOf
 * @param {number} now
 * @returns {Bar[]}
 */
export function searchBars(booking, trip, nameOf, now) {
    const end = foundAt(booking, trip, now);
    return booking.dispatch_attempts.flatMap((attempt, n) => {
        const stopped = Math.min(attempt.completed_at_ms ?? end, Math.max(end, attempt.started_at_ms));
        const next = booking.dispatch_attempts[n + 1]?.started_at_ms ?? Infinity;
        const error = attempt.error_code ? ERRORS[attempt.error_code] : null;
        const result =
            error ?? (attempt.status === 'ASSIGNED' ? 'found a driver' : `${attempt.candidates_found} free`);
        /** @type {Bar} */
        const search = {
            label: `Search ${attempt.attempt_number}`,
            note: `within ${distance(attempt.search_radius_m)}: ${result}`,
            from: attempt.started_at_ms,
            to: stopped,
            tone: 'search',
        };
        const offers = booking.offers.filter(
            ({ created_at_ms: at }) => at >= attempt.started_at_ms && at < next,
        );
        return [
            search,
            ...offers.map((offer, n) => {
                const over = offer.status === 'PENDING' ? now : end;
                const won = offer.status === 'ACCEPTED';
                const following = offers[n + 1]?.created_at_ms ?? Infinity;
                return /** @type {Bar} */ ({
                    label: nameOf(offer.driver_id) || 'Driver',
                    note: offerText(offer.status).toLowerCase(),
                    from: offer.created_at_ms,
                    to: won ? end : Math.min(offer.expires_at_ms, following, over),
                    tone: OFFER_TONES[offer.status] ?? 'quiet',
                    inner: true,
                    vague: !won && offer.status !== 'PENDING' && offer.status !== 'EXPIRED',
                });
            }),
        ];
    });
}

/** @type {Record<string, string>} */
const TRIP_TONES = {
    DRIVER_ASSIGNED: 'pickup',
    DRIVER_ARRIVED: 'offer',
    IN_PROGRESS: 'ride',
    PAUSED: 'quiet',
};

/** Returns the bars of the trip. @param {Trip} trip @param {number} now @returns {Bar[]} */
export function rideBars({ transitions }, now) {
    // A step that was pressed without a network counts from its press.
    const steps = transitions.map(({ to, at_ms, age_ms }) => ({ to, at_ms: at_ms - (age_ms ?? 0) }));
    return steps.flatMap(({ to, at_ms }, n) => {
        const tone = TRIP_TONES[to];
        if (!tone) return [];
        const end = steps[n + 1]?.at_ms ?? now;
        // Without "for", the time would read like one until the arrival.
        const note = `for ${duration((end - at_ms) / 1_000)}`;
        return [{ label: stateText(to), note, from: at_ms, to: end, tone }];
    });
}

const STEPS_S = [
    0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 43_200, 86_400,
];
const TICKS_MAX = 6;

/** Returns round times for an axis, in seconds. @param {number} seconds */
export function ticks(seconds) {
    const step = STEPS_S.find((step) => seconds / step <= TICKS_MAX) ?? seconds;
    return Array.from({ length: Math.floor(seconds / step) + 1 }, (_, n) => n * step);
}

/**
 * Draws bars over one axis.
 * @param {string} title
 * @param {Bar[]} bars
 * @param {number} from
 * @param {number} to
 * @param {string} [zone] the time zone of the times
 */
export function chart(title, bars, from, to, zone) {
    const width = Math.max(1_000, to - from);
    const at = (/** @type {number} */ ms) =>
        `${Math.min(100, Math.max(0, ((ms - from) / width) * 100)).toFixed(2)}%`;
    return h(
        'div',
        { class: 'chart' },
        h(
            'div',
            { class: 'axis' },
            h('h2', title),
            h(
                'div',
                { class: 'track' },
                ...ticks(width / 1_000).map((seconds) =>
                    h(
                        'span',
                        { vars: { '--from': at(from + seconds * 1_000) } },
                        seconds === 0 ? time(from, zone) : duration(seconds),
                    ),
                ),
            ),
            h('span'),
        ),
        h(
            'ol',
            ...bars.map((bar) =>
                h(
                    'li',
                    { class: bar.inner ? 'inner' : null },
                    h('span', { class: 'label' }, bar.label),
                    h(
                        'div',
                        { class: 'track' },
                        h('i', {
                            class: `bar ${bar.tone}${bar.vague ? ' vague' : ''}`,
                            vars: { '--from': at(bar.from), '--to': at(bar.to) },
                            title: `${time(bar.from, zone)} to ${bar.vague ? 'at the latest ' : ''}${time(bar.to, zone)}`,
                        }),
                    ),
                    h('span', { class: 'result' }, bar.note),
                ),
            ),
        ),
    );
}

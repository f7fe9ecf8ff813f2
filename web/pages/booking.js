// A booking and its trip: what happened, why this driver came, the way, the receipt, and what an
// operator can do.

/** @import { Visit } from '../ui.js' */
/** @import { Child } from '../dom.js' */
/** @import { Point } from '../geo.js' */
/**
 * @import { Booking, Explanation, Payment, Receipt, Search, Trail, Trip } from '../dev/types'
 */

import { events, get, Refusal, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { ago, distance, duration, money, some, time, words } from '../format.js';
import { pointOf } from '../geo.js';
import { labelOf, loadNames, nameOf, remember, zoneOf } from '../names.js';
import {
    actorText,
    decided,
    distinct,
    droppedText,
    happened,
    paymentText,
    reasonText,
    reviewText,
    summary,
    unbilledText,
    winner,
} from '../reasons.js';
import { isSeen, seen, whileSeen } from '../sight.js';
import { amountRow, billedMinor, fareRows, includedTaxRow, laterRows } from '../receipt.js';
import { smallMap } from '../small-map.js';
import { chart, foundAt, rideBars, searchBars } from '../timeline.js';
import { asCurl, call, card, facts, head, link, nodeLink, outdated, state, table } from '../ui.js';
import { url } from '../url.js';
import { measuredText, quotedText } from './bill-actions.js';
import { actions } from './booking-actions.js';
import { notesCard } from './notes.js';

/** Changes that come together lead to one update. */
const TOGETHER_MS = 120;
const AGAIN_MS = 1_000;
/** The most pages of a trail. */
const TRAIL_PAGES = 10;

/**
 * What the page knows.
 * @typedef {{ booking: Booking, trip: Trip | null, explanation: Explanation | null, receipt: Receipt | null,
 *     payment: Payment | null, trail: Point[], car: Point | null, phone: string | null }} Known
 */

/** @param {Visit} visit */
export async function open({ main, signal, id }) {
    const map = smallMap('Way of the trip', signal);
    const booking_id = id.startsWith('trp_')
        ? (await get(url('/v1/trips/{id}', { id }), { signal })).booking_id
        : id;
    let known = /** @type {Known | null} */ (null);
    /** @type {HTMLElement | undefined} */
    let notes;
    /** Why the last request had no response. @type {unknown} */
    let failed = null;
    const fail = (/** @type {unknown} */ error) => {
        failed = error;
        draw();
    };
    const draw = () => {
        if (!known || signal.aborted) return;
        const { booking, trip, trail, car } = known;
        const [top, ...rest] = page(known, map.place, () => void load().catch(fail));
        notes ??= notesCard(url('/v1/riders/{id}', { id: booking.rider_id }), signal, { ride: booking_id });
        show(main, top, outdated(failed), ...rest, notes);
        map.update({
            pickup: pointOf(booking.pickup),
            destination: booking.destination.unknown ? undefined : pointOf(booking.destination),
            trail,
            car: trip && !over(trip) ? car : null,
            colour: trip?.status === 'IN_PROGRESS' || trip?.status === 'PAUSED' ? 'ride' : 'pickup',
        });
    };
    const load = async () => {
        known = await read(booking_id, signal, known?.car ?? null);
        failed = null;
        draw();
        const { booking, explanation } = known;
        const seen = explanation
            ? distinct(explanation).flatMap(({ considered }) => considered.map(({ driver_id }) => driver_id))
            : [];
        await loadNames(
            [booking.rider_id, booking.city_id, ...booking.offers.map(({ driver_id }) => driver_id), ...seen],
            signal,
        );
        draw();
        return known;
    };
    await load();

    // Bars that go on become longer.
    const timer = setInterval(() => {
        if (known && !ended(known)) draw();
    }, 1_000);
    signal.addEventListener('abort', () => clearInterval(timer));
    let late = 0;
    const path = url('/v1/bookings/{id}/stream', { id: booking_id, state: true });
    // The card is charged after the ride.
    while (known && (!ended(known) || ['WAITING', 'PROCESSING'].includes(known.payment?.status ?? ''))) {
        await seen(signal);
        try {
            for await (const { event, data } of events(path, { signal: whileSeen(signal) })) {
                if (event === 'position') {
                    known.car = pointOf(data);
                    const { lat, lng, seen_at_ms: at_ms, eta_sec } = data;
                    if (known.trip)
                        Object.assign(known.trip, { current_location: { lat, lng, at_ms }, eta_sec });
                    draw();
                    continue;
                }
                if (event === 'approach') continue;
                clearTimeout(late);
                late = window.setTimeout(() => void load().catch(fail), TOGETHER_MS);
            }
        } catch (error) {
            // The next stream begins with the current state.
            if (isSeen()) fail(error);
        }
        await sleep(AGAIN_MS, signal);
    }
}

/** @param {Trip} trip */
const over = ({ status }) => status === 'COMPLETED' || status === 'CANCELLED';

/** @param {Known} known */
const ended = ({ booking, trip }) =>
    trip ? over(trip) : !['PENDING', 'SCHEDULED', 'ASSIGNED'].includes(booking.status);

/**
 * Reads the booking and all that belongs to it.
 * @param {string} id
 * @param {AbortSignal} signal
 * @param {Point | null} car
 * @returns {Promise<Known>}
 */
async function read(id, signal, car) {
    /** Parts that may be missing. @template T @param {Promise<T>} part */
    const maybe = (part) =>
        part.catch((error) => {
            if (error instanceof Refusal) return null;
            throw error;
        });
    /** @type {Booking} */
    const booking = await get(url('/v1/bookings/{id}', { id }), { signal });
    const { trip_id } = booking;
    const [rider, explanation, trip, trail] = await Promise.all([
        maybe(
            get(url('/v1/riders/{id}', { id: booking.rider_id, stale_ok: true }), {
                signal,
                retry_timeout_ms: 0,
            }),
        ),
        maybe(get(url('/v1/bookings/{id}/explain', { id }), { signal, retry_timeout_ms: 2_000 })),
        trip_id ? get(url('/v1/trips/{id}', { id: trip_id }), { signal }) : null,
        trip_id ? way(trip_id, signal) : [],
    ]);
    if (trip) {
        remember(trip.driver_id, trip.driver.name);
    }
    if (rider) remember(booking.rider_id, rider.name);
    const receipt =
        trip && over(trip)
            ? await maybe(get(url('/v1/trips/{id}/receipt', { id: trip.trip_id }), { signal }))
            : null;
    // The receipt knows whether a late ride has taken the place of a fee.
    const paid = (receipt ?? trip)?.payment_id;
    const payment = paid ? await maybe(get(url('/v1/payments/{id}', { id: paid }), { signal })) : null;
    const last = trip?.current_location;
    const phone = rider?.phone ?? null;
    return { booking, trip, explanation, receipt, payment, trail, phone, car: last ? pointOf(last) : car };
}

/**
 * Returns the recorded way of a trip.
 * @param {string} trip
 * @param {AbortSignal} signal
 * @returns {Promise<Point[]>}
 */
async function way(trip, signal) {
    const points = [];
    let cursor = '';
    for (let page = 0; page < TRAIL_PAGES; page += 1) {
        /** @type {Trail | null} */
        const part = await get(url('/v1/trips/{id}/trail', { id: trip, limit: 50, cursor }), {
            signal,
        }).catch(() => null);
        if (!part) break;
        points.push(...part.points);
        if (!part.next_cursor) break;
        cursor = part.next_cursor;
    }
    return points.sort((a, b) => a.recorded_at_ms - b.recorded_at_ms).map(pointOf);
}

/** @param {Known} known @param {Element} map @param {() => void} again @returns {Child[]} */
function page(known, map, again) {
    const { booking, trip, explanation, receipt, payment } = known;
    const { booking_id, rider_id, status, created_at_ms, replaces, replaced_by, cancelled_by } = booking;
    const { cancellation_reason } = booking;
    const zone = zoneOf(booking.city_id);
    const now = ended(known) ? booking.updated_at_ms : Date.now();
    const found = foundAt(booking, trip, now);
    const rides = trip ? rideBars(trip, Date.now()) : [];
    const driver = trip?.driver;
    const car = driver
        ? [driver.vehicle.color, driver.vehicle.make, driver.vehicle.model].filter(Boolean).join(' ') ||
          labelOf(driver.vehicle.type)
        : '';
    return [
        head({
            above: h('a', { href: `#/desk?job=${booking_id}` }, 'Desk'),
            title: nameOf(rider_id) ? `Ride of ${nameOf(rider_id)}` : 'Booking',
            below: h(
                'span',
                { class: 'line' },
                state(trip && status !== 'PENDING' ? trip.status : status),
                cancelled_by ? h('span', `by ${actorText(cancelled_by)}`) : null,
                cancellation_reason ? h('span', reasonText(cancellation_reason)) : null,
                h('span', `booked ${time(created_at_ms, zone)}`),
            ),
            actions: [
                ...actions(known, again),
                asCurl(
                    url('/v1/bookings/{id}', { id: booking_id }),
                    url('/v1/bookings/{id}/explain', { id: booking_id }),
                    ...(trip ? [url('/v1/trips/{id}', { id: trip.trip_id })] : []),
                ),
            ],
        }),
        booking.unbilled_ride ? h('p', { class: 'note' }, unbilledText(booking.unbilled_ride)) : null,
        replaced_by
            ? h('p', { class: 'note' }, link(replaced_by, 'Another booking'), ' replaces this one.')
            : null,
        replaces
            ? h(
                  'p',
                  { class: 'note' },
                  'It replaces ',
                  link(replaces, 'an earlier booking'),
                  ', which was changed, or has lost its driver.',
              )
            : null,
        h('div', { class: 'figures' }, ...figures(known, found, rides)),
        h(
            'div',
            { class: 'columns' },
            h(
                'div',
                h(
                    'section',
                    { class: 'card' },
                    chart('Search', searchBars(booking, trip, nameOf, now), created_at_ms, found, zone),
                    rides.length
                        ? chart('Ride', rides, rides[0]?.from ?? 0, rides.at(-1)?.to ?? 0, zone)
                        : null,
                ),
                explanation ? reasons(booking, explanation) : null,
                trip ? steps(trip, zone) : null,
            ),
            h(
                'div',
                h(
                    'section',
                    { class: 'card', key: 'who' },
                    map,
                    facts([
                        ['From', booking.pickup.address || 'pickup'],
                        ['Via', booking.stops?.map(({ address }) => address || 'a stop').join(', ')],
                        [
                            'To',
                            booking.destination.unknown
                                ? 'No destination'
                                : booking.destination.address || 'destination',
                        ],
                        ['Pickup at', booking.pickup_at_ms ? time(booking.pickup_at_ms, zone) : null],
                        ['Recipient', booking.delivery?.recipient.name],
                        ["Recipient's phone", call(booking.delivery?.recipient.phone)],
                        ['Proof', trip?.delivery?.reference],
                        ['Rider', link(rider_id, nameOf(rider_id))],
                        ["Rider's phone", call(known.phone)],
                        ['Passenger', booking.passenger?.name],
                        ["Passenger's phone", call(booking.passenger?.phone)],
                        ['Note', booking.note],
                        ['Reference', booking.reference],
                        ['Price', priceAuthor(booking, zone)],
                        ['Driver', driver ? link(trip?.driver_id, driver.name) : null],
                        ["Driver's phone", call(driver?.phone)],
                        ['Last position', trip && !over(trip) ? lastSeen(trip) : null],
                        ['Car', car],
                        ['Plate', driver?.vehicle.plate],
                        [
                            'Wants',
                            [
                                labelOf(booking.vehicle_type),
                                booking.delivery
                                    ? some(booking.seats, 'box', 'boxes')
                                    : some(booking.seats, 'seat'),
                                ...booking.capabilities.map(words),
                            ].join(', '),
                        ],
                        ['City', nameOf(booking.city_id)],
                        ['Time zone', zone],
                        ['Pays with', booking.payment_method ? words(booking.payment_method) : null],
                    ]),
                ),
                receipt ? bill(receipt, payment) : null,
            ),
        ),
    ];
}

/** Says who has named the price of a ride. @param {Booking} booking @param {string | undefined} zone */
function priceAuthor({ price_author: author, agreed_minor, currency }, zone) {
    const price = typeof agreed_minor === 'number' ? money(agreed_minor, currency) : 'by the tariff';
    return author && `${price}, set by ${author.staff} at ${time(author.at_ms, zone)}`;
}

/** Returns when the phone of the driver sent a position. @param {Trip} trip */
const lastSeen = ({ current_location: last }) =>
    last ? ago(last.at_ms) : h('strong', { class: 'bad' }, 'none in the last minute');

/** @param {Trip} trip @param {string | undefined} zone */
function steps({ transitions }, zone) {
    return card(
        'Steps',
        table(
            'Steps of the trip',
            [
                { name: 'Time', kind: 'main', cell: (step) => time(step.at_ms - (step.age_ms ?? 0), zone) },
                { name: 'State', cell: (step) => state(step.to) },
                { name: 'By', cell: (step) => actorText(step.by) },
                { name: 'Reason', kind: 'wide', cell: (step) => reasonText(step.reason) },
            ],
            transitions,
        ),
    );
}

/** Where drivers are on the way to. @type {Record<string, string>} */
const NEXT = { DRIVER_ASSIGNED: 'pickup', IN_PROGRESS: 'destination' };

/** @param {Known} known @param {number} found @param {import('../timeline.js').Bar[]} rides */
function figures({ booking, trip, receipt }, found, rides) {
    const figure = (/** @type {string} */ name, /** @type {string | null} */ value) =>
        value ? h('div', h('b', value), h('span', name)) : null;
    const spent = (/** @type {string} */ tone) =>
        rides.filter((bar) => bar.tone === tone).reduce((sum, bar) => sum + bar.to - bar.from, 0) / 1_000;
    const next = trip && NEXT[trip.status];
    const metres = trip?.distance_m || booking.estimated_distance_m;
    const total = receipt?.total_minor ?? trip?.fare?.total_minor;
    return [
        figure(
            booking.status === 'PENDING' ? 'searching' : trip ? 'to find a driver' : 'of search',
            duration((found - booking.created_at_ms) / 1_000),
        ),
        figure('spent on the way to the pickup', spent('pickup') ? duration(spent('pickup')) : null),
        figure('with the rider', spent('ride') ? duration(spent('ride')) : null),
        figure(`until the ${next}`, next && trip?.eta_sec ? duration(trip.eta_sec) : null),
        figure(trip?.distance_m ? 'driven' : 'expected distance', distance(metres)),
        figure(
            total === undefined || total === null ? 'expected price' : 'price',
            money(total ?? booking.estimated_fare_minor, booking.currency),
        ),
    ];
}

/**
 * Returns why this driver came: the drivers of each search.
 * @param {Booking} booking
 * @param {Explanation} explanation
 */
function reasons(booking, explanation) {
    const all = distinct(explanation);
    const offer = winner(booking);
    const main = all.findLast((search) => decided(search, offer)) ?? all.at(-1);
    return card(
        offer ? `Why ${nameOf(offer.driver_id) || 'this driver'}?` : 'Who was asked?',
        h('p', { class: 'lead' }, summary(booking, explanation, nameOf)),
        ...all.map((search, n) =>
            h(
                'details',
                { key: `search-${n}`, open: search === main },
                h(
                    'summary',
                    h('strong', `Search ${search.attempt_number}`),
                    search.times > 1 ? ` (${search.times} times)` : null,
                    ` within ${distance(search.search_radius_m)}, ${search.age_ms < 500 ? 'at once' : `after ${duration(search.age_ms / 1_000)}`}`,
                    h(
                        'span',
                        { class: 'faint' },
                        `${search.considered.length} could be asked, ${search.dropped.length}${search.more_dropped ? '+' : ''} could not`,
                    ),
                ),
                candidates(search, booking),
                h(
                    'p',
                    { class: 'faint' },
                    'Searched by ',
                    nodeLink(search.node),
                    ` among the cars of ${search.asked.map(({ node }) => node).join(', ') || 'no node'}.`,
                    search.waiting ? ` ${search.waiting} other bookings waited in the area.` : '',
                    search.partial ? ' A node did not respond in time.' : '',
                ),
            ),
        ),
        ...explanation.gone.map(({ node, why }) =>
            h('p', { class: 'note' }, `${node} searched too, but its details are missing: ${why}`),
        ),
    );
}

/**
 * @typedef {{ driver_id: string, distance_m: number, rank?: number, eta_sec?: number, cost_ms?:
 *     number, result: Child, won?: boolean, out?: boolean }} Candidate
 */

/** @param {Search} search @param {Booking} booking */
function candidates(search, booking) {
    const offer = winner(booking);
    const highest = Math.max(1, ...search.considered.map(({ cost_ms }) => cost_ms));
    /** @type {Candidate[]} */
    const rows = [
        ...search.considered.map((driver) => ({
            ...driver,
            won: offer !== undefined && driver.offer_id === offer.offer_id,
            result: h(
                'span',
                happened(driver, booking.offers),
                driver.other_booking_id
                    ? h('span', ' (', link(driver.other_booking_id, 'booking'), ')')
                    : null,
            ),
        })),
        ...search.dropped.map(({ filter, ...driver }) => ({
            ...driver,
            result: droppedText(filter),
            out: true,
        })),
    ];
    if (!rows.length) return h('p', { class: 'faint' }, 'No driver was in reach.');
    return table(
        'Drivers of the search',
        [
            { name: 'Rank', kind: 'number', cell: ({ rank }) => rank ?? '' },
            { name: 'Driver', kind: 'main', cell: ({ driver_id }) => link(driver_id, nameOf(driver_id)) },
            { name: 'Away', kind: 'number', cell: ({ distance_m }) => distance(distance_m) },
            {
                name: 'To pickup',
                kind: 'number',
                cell: ({ eta_sec }) => (eta_sec === undefined ? '' : duration(eta_sec)),
            },
            {
                name: 'Cost',
                cell: ({ cost_ms }) =>
                    cost_ms === undefined
                        ? ''
                        : h(
                              'span',
                              { class: 'cost', title: 'The lowest cost is the best.' },
                              h('i', { vars: { '--share': Math.max(0, cost_ms) / highest } }),
                              `${Math.round(cost_ms / 1_000)} s`,
                          ),
            },
            {
                name: 'What happened',
                kind: 'wide',
                cell: ({ result, won }) => (won ? h('strong', { class: 'won' }, result) : result),
            },
        ],
        rows,
        { key: ({ driver_id }) => driver_id, faint: ({ out }) => out === true },
    );
}

/** @param {Receipt} receipt @param {Payment | null} payment */
function bill(receipt, payment) {
    const { currency, payment_status, trip_summary } = receipt;
    const { driver_minor, platform_fee_minor } = receipt;
    return card(
        'Receipt',
        h(
            'div',
            { class: 'receipt' },
            h(
                'table',
                h(
                    'tbody',
                    ...fareRows(receipt),
                    amountRow('Billed', billedMinor(receipt), currency, 'total'),
                    includedTaxRow(receipt),
                    ...laterRows(receipt),
                    platform_fee_minor ? amountRow('Platform fee', platform_fee_minor, currency) : null,
                    driver_minor ? amountRow("Driver's part of the bill", driver_minor, currency) : null,
                ),
            ),
            facts([
                ['Quote', trip_summary && quotedText(trip_summary, currency)],
                ['Measured price', trip_summary && measuredText(trip_summary, currency)],
                ['Marked', reviewText((payment ?? trip_summary)?.review_reason)],
                ['Broken off', trip_summary?.broken_off && 'yes'],
                ['Payment', paymentText(payment ?? { status: payment_status })],
                ['Card', payment?.card ? `${payment.card.brand} ending in ${payment.card.last4}` : null],
                ['Reference', payment?.provider_reference],
                ['Driving time', trip_summary ? duration(trip_summary.duration_sec) : null],
                ['To print', h('a', { href: `#/reports/receipt/${receipt.trip_id}` }, 'Printable receipt')],
                ['Odometer', trip_summary?.odometer_doubted ? 'It differs from the recorded way.' : null],
            ]),
        ),
    );
}

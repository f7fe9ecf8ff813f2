// The screens of a booking: the search, the car on its way, the ride, and its end.

import { h } from '../dom.js';
import { duration, money } from '../format.js';
import { PAID } from '../paid.js';
import { pushRow } from '../phone/account.js';
import { isPending, send } from '../phone/commands.js';
import { patiently } from '../phone/network.js';
import {
    actions,
    avatar,
    button,
    dotted,
    firstName,
    icon,
    lead,
    lineUpTo,
    METHODS,
    minutes,
    nameOf,
    note,
    pinsOf,
    progress,
    rows,
    stars,
    stopList,
    total,
    when,
    who,
} from '../phone/parts.js';
import { openEmergency } from '../phone/safety.js';
import { ask, closePanel, complain, openWhenRead, say } from '../phone/shell.js';
import { distanceM } from '../route.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { local, offsetIfRepeated } from '../zones.js';
import { setDraft } from './draft.js';
import { openReceipt } from './history.js';
import { follow, isLost, isOpen, lateRide, update } from './journey.js';
import { editPlaces } from './places.js';
import { billNotes, hasManyRides, rider } from './rider.js';
import { askTip, lateTipButton } from './tip.js';

/** @import { Child } from '../dom.js' */
/** @import { Screen } from '../phone/shell.js' */
/** @import { Booking, SosCaller, Trip } from '../dev/types' */
/** @import { Journey } from './journey.js' */

/** The page shows the age of a position from this one on, in milliseconds. */
const OLD_MS = 30_000;
/** An older position gives no estimate. */
const SILENT_MS = 60_000;
/** A driver who is this late may be replaced, as in `domain::rides::trip::pickup`. */
const LATE_MS = 300_000;
/** A car beyond this distance does not wait at the pickup, in metres. */
const AWAY_M = 500;

/** @param {Journey} journey */
const positionAge = ({ car, seen }) => (car && seen ? Date.now() - seen.local_ms : 0);
/** @param {Trip} trip */
export const hasBegun = ({ status }) => status === 'IN_PROGRESS' || status === 'PAUSED';
/** @param {Trip} trip */
const stopsAhead = ({ stops = [] }) => stops.filter(({ status }) => status === 'AHEAD');
/** @param {Trip} trip */
export const carOf = ({ driver: { vehicle } }) =>
    [vehicle.color, vehicle.make, vehicle.model].filter(Boolean).join(' ');

/** Names the fee before it cancels, and accepts no higher one. @param {Journey} journey */
export async function cancel({ booking, trip, is_silent }) {
    const path =
        trip && url('/v1/policies/cancellation-fee', { trip_id: trip.trip_id, cancelled_by: 'RIDER' });
    const fee = path && (await patiently('GET', path));
    const max_fee_minor = fee?.fee_minor ?? 0;
    const amount = money(max_fee_minor, booking.currency);
    const cost = !max_fee_minor
        ? t('This is free of charge.')
        : is_silent && trip?.promised_at_ms
          ? t(
                'We cannot see the car. Cancelling costs {amount} now, and is free from {time} if that lasts.',
                {
                    amount,
                    // The page shows minutes, and must not promise too early a one.
                    time: when(trip.promised_at_ms + 59_999),
                },
            )
          : t('Your driver is on the way, so this costs {amount}.', { amount });
    const cancellation = url('/v1/bookings/{id}/cancel', { id: booking.booking_id });
    if (await ask(t('Cancel this booking?'), () => [h('p', cost)], t('Yes, cancel'), 'bad'))
        await send('cancel', 'POST', cancellation, { max_fee_minor });
}

/** @param {Booking} booking */
function share({ booking_id }) {
    const path = url('/v1/bookings/{id}/link', { id: booking_id });
    const copy = (/** @type {string} */ url) =>
        navigator.clipboard.writeText(url).then(() => say(t('The link is copied.')));
    const pass = (/** @type {string} */ url) =>
        ('share' in navigator ? navigator.share({ url }) : copy(url)).catch(() => {});
    openWhenRead(t('Share this ride'), patiently('POST', path), ({ url }) => [
        h('p', t('Anyone with this link sees the car and its plate until the ride is over.')),
        h('label', { class: 'entry' }, h('span', t('Link')), h('input', { readonly: true, value: url })),
        button([icon('share'), t('Send the link')], () => pass(url), 'main'),
        button(t('Stop sharing'), () => send('unshare', 'DELETE', path).then(closePanel), 'bad'),
    ]);
}

/** @param {Trip} trip */
function changeRoute(trip) {
    const { trip_id, stops_version = 0, pickup, destination, currency } = trip;
    const places = [pickup, ...stopsAhead(trip), destination.unknown ? null : destination];
    editPlaces({ places, change: { trip_id, stops_version, currency } });
}

/** @param {Journey} journey */
function priceLine({ booking, trip }) {
    const { currency, payment_method = '' } = booking;
    const isFixed = !!trip?.fixed_minor || booking.share || !!booking.delivery;
    const price =
        (trip ?? booking).destination.unknown && !trip?.fixed_minor
            ? t('By the tariff')
            : money(trip?.fixed_minor ?? (trip ?? booking).estimated_fare_minor, currency);
    const tip = !!trip?.tip_minor && t('{amount} tip', { amount: money(trip.tip_minor, currency) });
    const kind = trip?.fixed_minor
        ? t('Fixed price')
        : trip?.taximeter
          ? t('By taximeter')
          : booking.share && t('Shared');
    return h(
        'p',
        { class: 'price' },
        h('strong', isFixed ? price : t('About {amount}', { amount: price })),
        h('span', { class: 'muted' }, dotted(kind, METHODS[payment_method], tip)),
    );
}

const goHome = () => follow(null);

/** Returns true if the rider can book another ride beside this one. @param {Booking} booking */
const mayLeave = ({ status, delivery }) => status === 'SCHEDULED' || !!delivery || hasManyRides();

/** The buttons of a booking that is open. @param {Journey} journey */
function tools(journey) {
    const { booking, trip } = journey;
    const { name = '', phone } = trip?.driver ?? {};
    return h(
        'div',
        { class: 'tools' },
        mayLeave(booking) && button([icon('back'), t('Home')], goHome),
        phone &&
            h(
                'a',
                { class: 'btn', href: `tel:${phone}`, 'aria-label': t('Call {name}', { name }) },
                icon('phone'),
                t('Call'),
            ),
        booking.status !== 'SCHEDULED'
            ? button([icon('share'), t('Share')], () => share(booking))
            : // The office may have agreed a price, or booked for another person.
              !booking.by_staff &&
                  !booking.passenger &&
                  !booking.reference &&
                  typeof booking.agreed_minor !== 'number' &&
                  button([icon('clock'), t('Change')], () =>
                      setDraft({ ...draftOf(booking), replaces: booking.booking_id }),
                  ),
        trip &&
            hasBegun(trip) &&
            button([icon('cash'), t('Tip')], () => askTip(trip), '', { disabled: isPending('tip') }),
        trip && !trip.share && !trip.delivery && button([icon('pin'), t('Route')], () => changeRoute(trip)),
        !(trip && hasBegun(trip)) &&
            button([icon('close'), t('Cancel')], () => cancel(journey).catch(complain), 'bad', {
                disabled: isPending('cancel'),
            }),
    );
}

/** @param {string} label @param {string | null} [code] */
const codeNote = (label, code) => code && h('p', { class: 'note code' }, h('span', label), h('strong', code));

/** @param {Journey} journey @returns {Child[]} */
function waitingForCar({ booking, wait_max_s }) {
    const until = wait_max_s && when(booking.created_at_ms + wait_max_s * 1_000);
    const push = pushRow();
    return [
        lead(
            t('All cars are busy'),
            until
                ? t('We keep looking for a car that comes free near you, until {time}.', { time: until })
                : t('We keep looking for a car that comes free near you.'),
        ),
        progress(),
        note(t('Cancelling is free until you have a driver.')),
        push && rows(push),
    ];
}

/** @param {Journey} journey @returns {Child[]} */
function searching(journey) {
    const { status, pickup_at_ms, time_zone, delivery } = journey.booking;
    const at = pickup_at_ms && when(pickup_at_ms, time_zone);
    const head =
        status === 'SCHEDULED'
            ? [
                  lead(
                      t('Your ride is booked'),
                      t('{time}. Cancelling is free until you have a driver.', { time: at }),
                  ),
              ]
            : journey.all_busy && !at
              ? waitingForCar(journey)
              : [
                    lead(
                        t('Finding your driver'),
                        at ? t('For {time}', { time: at }) : t('This usually takes less than a minute.'),
                    ),
                    progress(),
                ];
    return [
        ...head,
        ...(lateRide?.(journey) ?? []),
        codeNote(t('Handover code'), delivery?.code),
        stopList(journey.booking),
        priceLine(journey),
        tools(journey),
    ];
}

/** @param {Journey} journey @param {Trip} trip */
function headline(journey, trip) {
    const { eta_sec, stops_before, is_silent } = journey;
    const name = firstName(trip.driver.name);
    const eta =
        typeof eta_sec === 'number' &&
        !is_silent &&
        positionAge(journey) < SILENT_MS &&
        !(trip.destination.unknown && trip.status !== 'DRIVER_ASSIGNED') &&
        minutes(eta_sec);
    const others =
        !!stops_before &&
        (stops_before === 1
            ? t('1 other stop first')
            : t('{count} other stops first', { count: stops_before }));
    const [stop] = stopsAhead(trip);
    if (trip.status === 'DRIVER_ASSIGNED')
        return lead(
            is_silent ? t('We cannot see {name}', { name }) : t('{name} is on the way', { name }),
            others || t('To {place}', { place: nameOf(trip.pickup) }),
            eta,
        );
    if (trip.status === 'DRIVER_ARRIVED')
        return lead(
            t('{name} is here', { name }),
            trip.wait_until_ms && t('Please be at the car by {time}.', { time: when(trip.wait_until_ms) }),
        );
    if (trip.delivery?.returned) return lead(t('Your parcel is coming back'), t('Nobody took it.'), eta);
    if (trip.status === 'PAUSED')
        return lead(
            t('{name} is waiting', { name }),
            trip.delivery && t('For {name}', { name: trip.delivery.recipient.name }),
        );
    return lead(
        trip.delivery ? t('Your parcel is on its way') : t('On your way'),
        others || t('To {place}', { place: nameOf(stop ?? trip.destination) }),
        eta,
    );
}

/**
 * Says what is known of a car that is silent or late. Only the rider knows whether they are in it, so they
 * decide whether another one comes.
 * @param {Journey} journey
 * @param {Trip} trip
 */
function carNote(journey, { trip_id, status, driver, pickup, promised_at_ms }) {
    const { car, is_silent } = journey;
    const name = firstName(driver.name);
    const age_ms = positionAge(journey);
    const late_ms = Date.now() - (promised_at_ms ?? Infinity);
    const facts = [
        is_silent && t('The phone of {name} is silent. It may only be showing another app.', { name }),
        age_ms >= OLD_MS &&
            t('The car was last seen {duration} ago.', { duration: duration(Math.round(age_ms / 1_000)) }),
    ].filter(Boolean);
    // A driver can press Arrive from anywhere.
    const isAway = status === 'DRIVER_ASSIGNED' || (!!car && distanceM(car, pickup) > AWAY_M);
    const isOverdue = is_silent ? late_ms >= 0 : isAway && late_ms > LATE_MS;
    if (!isOverdue) return facts.length > 0 && note(facts.join(' '));
    const replace = () => send('another-car', 'POST', url('/v1/trips/{id}/another-car', { id: trip_id }));
    return h(
        'div',
        { class: 'stack note bad' },
        h('p', facts.join(' ') || t('{name} is late.', { name })),
        h('p', h('strong', t('Not in the car? You can get another one, or cancel, free of charge.'))),
        button(t('Get another car'), replace, 'main', { disabled: isPending('another-car') }),
    );
}

/** @param {Trip} trip @param {() => SosCaller} caller */
function safetyQuestion({ trip_id }, caller) {
    const answer = (/** @type {boolean} */ safe) => {
        void update({ safety: 'answered' });
        void send('safety', 'POST', url('/v1/trips/{id}/safety-check', { id: trip_id }), { safe });
        if (!safe) openEmergency(caller);
    };
    return h(
        'div',
        { class: 'stack note bad', role: 'alert' },
        h('p', h('strong', t('Are you all right?'), ' '), t('This ride is not going as planned.')),
        actions(
            button(t('I am fine'), () => answer(true)),
            button(t('I need help'), () => answer(false), 'main bad'),
        ),
    );
}

/** @param {Journey} journey @param {Trip} trip @param {() => SosCaller} caller @returns {Child[]} */
function underWay(journey, trip, caller) {
    const { name, vehicle } = trip.driver;
    const routeChange = trip.delivery ? null : trip.transitions.findLast(({ from, to }) => from === to);
    return [
        h('div', { 'aria-live': 'polite' }, headline(journey, trip)),
        journey.safety === 'asked' && safetyQuestion(trip, caller),
        carNote(journey, trip),
        ...(lateRide?.(journey) ?? [
            !!trip.follows_lost_car &&
                !hasBegun(trip) &&
                note(t('Are you in the first car already? Then cancel this one, free of charge.')),
        ]),
        h(
            'div',
            { class: 'person' },
            avatar(name),
            who(name, carOf(trip)),
            vehicle.plate && h('span', { class: 'plate' }, vehicle.plate),
        ),
        codeNote(t('Tell your driver this code'), trip.otp),
        codeNote(t('Handover code'), journey.booking.delivery?.code),
        routeChange?.by === 'DRIVER' && note(t('Your driver has changed the destination.')),
        stopList(trip),
        priceLine(journey),
        tools(journey),
    ];
}

/** @param {Pick<Trip, 'payment_id' | 'payment_status' | 'payment_method'>} trip */
export function paymentText({ payment_id, payment_status, payment_method }) {
    if (payment_status === 'PROCESSING')
        return rider.debt?.payment_id === payment_id ? t('Not paid yet') : t('Charging your card…');
    if (payment_status === 'PENDING')
        return payment_method === 'CASH' ? t('Please pay your driver in cash') : '';
    if (payment_status === 'FAILED' || payment_status === 'WAITING') return t('Not paid yet');
    if (payment_status === 'WRITTEN_OFF') return t('You do not have to pay this bill.');
    return payment_status === 'PAID' ? (PAID[payment_method ?? ''] ?? t('Paid')) : '';
}

/** @param {Trip} trip @param {number} minor */
const amountDue = (trip, minor) => total(money(minor, trip.currency), paymentText(trip));

/** @param {Journey} journey @param {Trip} trip @returns {Child[]} */
function completed({ stars: given = 0, was_unpaid, payment }, trip) {
    const { trip_id, delivery, fare } = trip;
    const isBrokenOff = trip.trip_summary?.broken_off;
    const title = isBrokenOff
        ? t('The ride was broken off')
        : delivery
          ? delivery.returned
              ? t('Your parcel is back')
              : t('Your parcel is delivered')
          : t('You have arrived');
    const rate = (/** @type {number} */ count) => {
        void update({ stars: count });
        return send('rating', 'POST', url('/v1/trips/{id}/rating', { id: trip_id }), { stars: count });
    };
    return [
        lead(title, !isBrokenOff && nameOf(delivery?.returned ? trip.pickup : trip.destination)),
        amountDue(
            was_unpaid ? { ...trip, payment_method: payment?.card ? 'CARD' : payment?.payment_method } : trip,
            (payment ?? fare)?.total_minor ?? 0,
        ),
        billNotes(trip_id),
        !delivery && stars(t('How was {name}?', { name: firstName(trip.driver.name) }), given, rate),
        lateTipButton(trip, trip.transitions.at(-1)?.at_ms ?? 0),
        actions(
            button([icon('receipt'), t('Receipt')], () => openReceipt(trip_id)),
            button(t('Done'), goHome, 'main'),
        ),
    ];
}

/** Returns the draft for the same ride, with its time if that is still ahead. @param {Booking} booking */
function draftOf(booking) {
    const { pickup, stops = [], destination, share, seats, capabilities, vehicle_type, delivery } = booking;
    const goods = delivery && {
        recipient: delivery.recipient,
        boxes: delivery.boxes,
        note: delivery.note || null,
        proof: delivery.proof,
    };
    const [at, zone] = [booking.pickup_at_ms ?? 0, booking.time_zone ?? undefined];
    return /** @type {import('./draft.js').Draft} */ ({
        step: destination.unknown ? 'places' : 'prices',
        places: [pickup, ...stops, destination.unknown ? null : destination],
        vehicle_type,
        note: booking.note,
        method: booking.payment_method,
        pickup_at: at > Date.now() ? local(at, zone).replace(' ', 'T') + offsetIfRepeated(at, zone) : '',
        ...(goods
            ? { delivery: goods }
            : { seats, share, capabilities: capabilities.filter((it) => it !== 'shared') }),
    });
}

/** A booking that has ended without a ride. @param {Journey} journey @returns {Child[]} */
function failed(journey) {
    const { booking, trip } = journey;
    const again = () => follow(null).then(() => setDraft(draftOf(booking)));
    const isNoShow = [booking.cancellation_reason, trip?.transitions.at(-1)?.reason].includes('NO_SHOW');
    const head = isLost(journey)
        ? lead(t('We have lost this booking'), t('Our system had a failure. Please book again.'))
        : booking.status === 'REQUEST_EXPIRED'
          ? lead(t('No driver found'), t('No car could come in time. You have not been charged.'))
          : isNoShow
            ? lead(t('Your driver has left'), t('They waited at the pickup, and did not find you.'))
            : booking.cancellation_reason === 'IN_EARLIER_CAR'
              ? lead(
                    t('No other car is coming'),
                    t('Your first driver reports that they have picked you up. If not, please book again.'),
                )
              : lead(
                    t('Booking cancelled'),
                    booking.cancelled_by === 'RIDER'
                        ? ''
                        : trip
                          ? t('We have cancelled it. If you are in the car, your ride shows here later.')
                          : t('We could not serve this booking.'),
                );
    const late = lateRide?.(journey);
    const isLate = trip?.trip_id === journey.late?.trip.trip_id;
    const fee = trip && !isLate && (journey.payment?.total_minor ?? trip.cancellation_fee_minor);
    return [
        ...(late ?? [head]),
        trip &&
            !!fee &&
            note(
                h('strong', t('Cancellation fee: {amount}.', { amount: money(fee, trip.currency) }), ' '),
                paymentText(trip),
            ),
        !late && billNotes(),
        actions(button(t('Book again'), again), button(t('Done'), goHome, 'main')),
    ];
}

/** @param {Journey} journey @param {() => SosCaller} caller @returns {Screen} */
export function journeyScreen(journey, caller) {
    const { booking, trip, car } = journey;
    const line = journey.route?.line;
    const pins = pinsOf(trip ?? booking).filter(({ done }) => !done);
    const still = { scene: { pins }, frame: pins, back: goHome };
    if (trip?.status === 'COMPLETED') return { ...still, name: 'completed', sheet: completed(journey, trip) };
    if (!isOpen(booking) || isLost(journey)) return { ...still, name: 'failed', sheet: failed(journey) };
    const back = mayLeave(booking) ? goHome : undefined;
    if (!trip || trip.status === 'CANCELLED')
        return {
            name: 'searching',
            back,
            scene: { pins, route: line },
            frame: pins,
            sheet: searching(journey),
        };
    const isAboard = hasBegun(trip);
    return {
        name: isAboard ? 'aboard' : 'coming',
        back,
        scene: {
            pins: isAboard ? pins.slice(1) : pins,
            route: isAboard ? line : lineUpTo(trip.pickup, line),
            cars: car ? [{ id: trip.trip_id, lat: car.lat, lng: car.lng }] : [],
        },
        frame: isAboard ? [car ?? trip.pickup, ...pins.slice(1)] : [car, trip.pickup],
        sheet: underWay(journey, trip, caller),
    };
}

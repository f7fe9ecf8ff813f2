// A late ride: one that its driver reports although its trip is cancelled. The trip is that of the booking on
// the screen, or of one that this booking replaces. No stream brings a late ride, so the page asks for it.

import { h } from '../dom.js';
import { money } from '../format.js';
import { isPending } from '../phone/commands.js';
import { background, call, unlessRetryable } from '../phone/network.js';
import { button, firstName, icon, lead, note, total } from '../phone/parts.js';
import { complain } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { cancel, hasBegun, paymentText } from './following.js';
import { openReceipt } from './history.js';
import { isOpen, journey, update } from './journey.js';
import { billNotes, readRider, riderChanges } from './rider.js';

/** @import { Child } from '../dom.js' */
/** @import { Booking, Payment, Trip } from '../dev/types' */
/** @import { Journey } from './journey.js' */
/**
 * @typedef {object} LateRide
 * @property {Trip} trip the cancelled one
 * @property {Payment | null} bill the payment of the ride, from its end on
 * @property {Payment | null} fee the payment of the cancellation
 */

/** The pause between readings, in milliseconds. It is short after a change, because others follow it. */
const POLL_MS = 10_000;
const AFTER_CHANGE_MS = 2_000;
/** How long after its cancellation a trip can get a late ride, in milliseconds. */
const REPORTABLE_MS = 2 * 3_600_000;

/**
 * The journey that is being watched. `earlier` has the trips of the bookings that it replaces, and `closed`
 * the trips that can no longer get a late ride.
 * @type {{ own: Journey, earlier?: string[], closed: Set<string> } | undefined}
 */
let watched;
/** @type {ReturnType<typeof setTimeout> | undefined} */
let nextPoll;

/** @param {Payment | null} payment */
const isSettled = (payment) => payment?.status === 'PAID' || payment?.status === 'WRITTEN_OFF';
/** @param {Payment} fee */
const isRefunded = (fee) => fee.status === 'PAID' && fee.refunded_minor >= fee.total_minor;

/** Returns true if the bill is decided, and the fee has followed it. @param {LateRide} late */
function isFinal({ trip, bill, fee }) {
    if (!trip.late_ride?.payment_id) return trip.late_ride?.status === 'COMPLETED' && !fee;
    if (!fee || !isSettled(bill)) return isSettled(bill);
    return bill?.status === 'PAID' ? fee.status === 'WRITTEN_OFF' || isRefunded(fee) : isSettled(fee);
}

/** @param {Booking} booking */
async function earlierTrips({ replaces }) {
    /** @type {string[]} */
    const trips = [];
    while (replaces) {
        /** @type {Booking | null} */
        const earlier = await call('GET', url('/v1/bookings/{id}', { id: replaces })).catch(unlessRetryable);
        if (earlier?.trip_id) trips.push(earlier.trip_id);
        replaces = earlier?.replaces;
    }
    return trips;
}

/** @param {string | null | undefined} id @returns {Promise<Payment | null>} */
const readPayment = async (id) =>
    id ? call('GET', url('/v1/payments/{id}', { id })).catch(unlessRetryable) : null;

/** @param {NonNullable<typeof watched>} watch @returns {Promise<LateRide | undefined>} */
async function findLateRide(watch) {
    const { booking, trip: current } = watch.own;
    watch.earlier ??= await earlierTrips(booking);
    const ids = current?.status === 'CANCELLED' ? [current.trip_id, ...watch.earlier] : watch.earlier;
    for (const id of ids.filter((it) => !watch.closed.has(it))) {
        /** @type {Trip | null} */
        const trip = await call('GET', url('/v1/trips/{id}', { id })).catch(unlessRetryable);
        if (trip?.late_ride) {
            const [bill, fee] = await Promise.all([
                readPayment(trip.late_ride.payment_id),
                readPayment(trip.cancellation_fee_minor ? trip.payment_id : null),
            ]);
            return { trip, bill, fee };
        }
        if (trip && Date.now() - (trip.transitions.at(-1)?.at_ms ?? 0) > REPORTABLE_MS) watch.closed.add(id);
    }
    return undefined;
}

const read = background(async () => {
    clearTimeout(nextPoll);
    const watch = watched;
    if (watch?.own !== journey || document.hidden) return;
    const { trip, late: known } = watch.own;
    // The end of a ride in the second car shows any bill that waits.
    if (known ? isFinal(known) || trip?.status === 'COMPLETED' : trip?.started_at) return;
    const late = await findLateRide(watch);
    if (watch.own !== journey) return;
    const hasChanged = !!late && JSON.stringify(late) !== JSON.stringify(known);
    nextPoll = setTimeout(read, hasChanged ? AFTER_CHANGE_MS : POLL_MS);
    if (!hasChanged) return;
    readRider();
    await update({ late });
});

riderChanges.addEventListener('change', read);
document.addEventListener('visibilitychange', read);

/** @param {Payment} payment */
const stateOf = ({ payment_id, status, payment_method }) =>
    paymentText({ payment_id, payment_status: status, payment_method });

/** Says what has become of the fee for the cancellation. @param {LateRide} late */
function feeNote({ bill, fee }) {
    if (!fee) return null;
    // A fee that was dropped has a total of 0.
    const amount = money(fee.total_minor || (fee.billed_minor ?? 0), fee.currency);
    if (fee.status === 'WRITTEN_OFF')
        return note(t('You do not have to pay the cancellation fee of {amount}.', { amount }));
    if (isRefunded(fee)) return note(t('The cancellation fee of {amount} was refunded.', { amount }));
    if (bill?.status === 'PAID')
        return note(t('The cancellation fee of {amount} is being returned.', { amount }));
    if (bill?.status === 'WRITTEN_OFF')
        return note(h('strong', t('Cancellation fee: {amount}.', { amount }), ' '), stateOf(fee));
    return note(t('If you pay this ride, the cancellation fee of {amount} is returned.', { amount }));
}

/** The price of a late ride that has ended, and how it is paid. @param {LateRide} late */
function price({ trip, bill }) {
    const minor = (bill && bill.status !== 'WRITTEN_OFF' ? bill : trip.late_ride?.fare)?.total_minor;
    // Cash needs no consent, so the page does not state it as a fact.
    const isCash = bill?.status === 'PAID' && bill.payment_method === 'CASH';
    const state = isCash ? t('Reported as paid in cash') : bill ? stateOf(bill) : '';
    return typeof minor === 'number' && total(money(minor, trip.currency), state);
}

/**
 * Shows the late ride of a journey with its bills, or returns `undefined` while none is known. From the first
 * call on, the page looks for one.
 * @param {Journey} own
 * @returns {Child[] | undefined}
 */
export function lateRide(own) {
    if (watched?.own !== own) {
        watched = { own, closed: new Set() };
        read();
    }
    const { booking, trip: current, late } = own;
    if (!late) return undefined;
    const { trip_id, driver, late_ride } = late.trip;
    const name = firstName(driver.name);
    const hasEnded = late_ride?.status === 'COMPLETED';
    const report = hasEnded
        ? t('{name} reports that you rode with them.', { name })
        : t('{name} reports that you are in their car.', { name });
    const receipt =
        !!late.bill &&
        late.bill.status !== 'WRITTEN_OFF' &&
        button([icon('receipt'), t('Receipt')], () => openReceipt(trip_id));
    if (!isOpen(booking)) {
        const title = hasEnded ? t('Your ride has ended') : t('On your way');
        const why =
            trip_id === booking.trip_id ? t('The booking was cancelled.') : t('No other car is coming.');
        return [lead(title, `${report} ${why}`), price(late), feeNote(late), billNotes(), receipt];
    }
    // The report may be false, so the second car's plate and code must stay in sight.
    return [
        note(h('strong', t('Your first driver is back in touch.'), ' '), report),
        isSettled(late.bill) && price(late),
        billNotes(),
        !(current && hasBegun(current)) &&
            button(t('Cancel the second car'), () => cancel(own).catch(complain), 'bad', {
                disabled: isPending('cancel'),
            }),
    ];
}

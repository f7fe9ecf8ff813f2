// The screens of a trip. Each has one large button, for the next step.

import { h } from '../dom.js';
import { distance, minorOf, money, sentence, typed, words } from '../format.js';
import { newPlace } from '../geo.js';
import { isPending, pendingSteps, send, stalledSteps } from '../phone/commands.js';
import { patiently } from '../phone/network.js';
import {
    actions,
    avatar,
    boxCount,
    button,
    callButton,
    dotted,
    field,
    firstName,
    lead,
    lineUpTo,
    METHODS,
    minutes,
    nameOf,
    note,
    pinsOf,
    roundButton,
    row,
    rows,
    stars,
    total,
    warning,
    when,
    who,
} from '../phone/parts.js';
import { exactPlace, here, point } from '../phone/position.js';
import { ask, closePanel, openPanel, say } from '../phone/shell.js';
import { kept, placeInput } from '../place-input.js';
import { distanceM } from '../route.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { amountDue, fromPickup, isPredictable, LEFT_PICKUP_M, stepsOf } from './offline.js';
import {
    dismiss,
    hasBegun,
    isCashDue,
    isOver,
    jobOf,
    nextStop,
    readShift,
    save,
    secondsTo,
    shift,
    shownTrip,
    stopsAhead,
} from './shift.js';
import { navigateButton } from './tracker.js';
import { trailOf } from './trail.js';

/** @import { Child } from '../dom.js' */
/** @import { Screen } from '../phone/shell.js' */
/** @import { ItineraryStop, Place, Trip } from '../dev/types' */
/** @import { Job } from './shift.js' */
/**
 * What the driver does next. `other` is a second way out, such as giving up on a rider.
 * @typedef {{ title: string, place: Place, label: string, act: () => unknown, other?: Child }} Next
 */

/** How long a new destination is sent again without a connection, in milliseconds. */
const CHANGE_MS = 60_000;
/** A car within this distance is at the pickup, in metres. */
const AT_PICKUP_M = 100;
const AMOUNT = { inputmode: 'decimal', pattern: '[0-9]+([.,][0-9]+)?' };
const CODE = { inputmode: 'numeric', pattern: '[0-9]{4}', maxlength: 4, required: true };

/**
 * @param {Trip} trip
 * @param {'arrive' | 'start' | 'pause' | 'resume' | 'end' | 'cancel' | 'no-show' | 'undeliverable'} name
 * @param {object} [body]
 */
const step = ({ trip_id }, name, body) =>
    send('step', 'POST', url('/v1/trips/{id}', { id: trip_id }).join(`/${name}`), body);

/** Returns true while the next step must wait for the result of the last one. */
const isSending = () => pendingSteps().length > stalledSteps().filter(isPredictable).length;

/** @param {number} ms */
const countdown = (ms) =>
    `${Math.floor(ms / 60_000)}:${String(Math.floor(ms / 1_000) % 60).padStart(2, '0')}`;

/** @param {Trip} trip */
export async function start(trip) {
    const fields = () => [
        field(t('Ask {name} for their four digits', { name: firstName(trip.rider.name) }), 'otp', CODE),
    ];
    const answer = trip.otp_required ? await ask(t('The code'), fields, t('Start')) : {};
    if (answer) await step(trip, 'start', { ...answer, location: exactPlace() });
}

/**
 * Asks for all that `end` needs. It always asks, because a touch by mistake cannot be undone.
 * @param {Job} job
 */
async function end({ trip, extras = [] }, broken_off = false) {
    const { currency, taximeter, delivery } = trip;
    const proof = !delivery?.returned && delivery?.proof;
    const fields = () => [
        h(
            'p',
            broken_off
                ? t('The rider pays at most for the distance and time so far.')
                : nameOf(delivery?.returned ? trip.pickup : trip.destination),
        ),
        !!taximeter &&
            field(t('Taximeter ({currency})', { currency }), 'meter', { ...AMOUNT, required: true }),
        proof === 'CODE' && field(t("The recipient's code"), 'otp', CODE),
        proof === 'REFERENCE' &&
            field(t('Who took it, or where it is'), 'reference', { required: true, maxlength: 200 }),
        ...extras.map(({ name, max_minor }, n) =>
            field(
                t('{name}, up to {amount}', {
                    name: t(sentence(words(name))),
                    amount: money(max_minor, currency),
                }),
                `extra${n}`,
                { ...AMOUNT, placeholder: typed(0, currency) },
            ),
        ),
    ];
    const answer = await ask(
        broken_off
            ? t('Break off the ride')
            : delivery
              ? t('Hand over the parcel?')
              : t('End the ride here?'),
        fields,
        t('Confirm'),
    );
    if (!answer) return;
    const minor = (/** @type {string} */ name) =>
        answer[name] ? minorOf(answer[name], currency) : undefined;
    const charged = extras.map(({ name }, n) => ({ name, amount_minor: minor(`extra${n}`) }));
    if (minor('meter') === null || charged.some(({ amount_minor }) => amount_minor === null))
        return say(
            t('Write amounts as in {amount}. The ride has not ended.', { amount: typed(1_250, currency) }),
        );
    await step(trip, 'end', {
        dropoff: exactPlace(),
        broken_off,
        otp: answer.otp,
        reference: answer.reference,
        meter_minor: minor('meter'),
        extras: charged.filter(({ amount_minor }) => amount_minor),
    });
    const job = jobOf(trip.trip_id);
    if (!job) return;
    const steps = [...job.steps, ...stepsOf(trip, pendingSteps())].map((it) => fromPickup(job, it));
    job.due_minor = amountDue(job.trip, steps, await trailOf(trip.trip_id));
    await save();
}

/**
 * The button with which a driver stops waiting. It counts down until they may.
 * @param {Trip} trip
 * @param {string} label
 * @param {'no-show' | 'undeliverable'} name of the step
 * @param {string} effect
 */
function giveUp(trip, label, name, effect) {
    const left = (trip.wait_until_ms ?? 0) - Date.now();
    const confirm = async () =>
        (await ask(`${label}?`, () => [h('p', effect)], t('Confirm'), 'bad')) && step(trip, name);
    return button(
        left > 0 ? t('{action} in {time}', { action: label, time: countdown(left) }) : label,
        confirm,
        left > 0 ? '' : 'bad',
        { disabled: left > 0 || isPending('step') },
    );
}

/** @param {Job} job @returns {Next} */
function nextOf(job) {
    const { trip } = job;
    const { status, pickup, destination, delivery, stops = [], stops_version } = trip;
    const name = firstName(trip.rider.name);
    if (status === 'DRIVER_ASSIGNED')
        return {
            title: delivery ? t('Collect the parcel') : t('Pick up {name}', { name }),
            place: pickup,
            label: t('I have arrived'),
            act: () => step(trip, 'arrive'),
        };
    if (status === 'DRIVER_ARRIVED') {
        const other = giveUp(
            trip,
            t('No-show'),
            'no-show',
            trip.follows_lost_car
                ? t('The booking ends without a fee, because {name} may be in an earlier car.', { name })
                : t('The booking ends, and {name} pays the cancellation fee.', { name }),
        );
        return {
            title: t('Waiting for {name}', { name }),
            place: pickup,
            label: delivery ? t('I have the parcel') : t('Start the ride'),
            act: () => start(trip),
            other,
        };
    }
    if (delivery?.returned)
        return {
            title: t('Return the parcel'),
            place: pickup,
            label: t('Hand it back'),
            act: () => end(job),
        };
    if (delivery) {
        const other =
            status === 'PAUSED'
                ? giveUp(
                      trip,
                      t('Take it back'),
                      'undeliverable',
                      t('You bring the parcel back to its sender, who pays for both ways.'),
                  )
                : button(t('Nobody is here'), () => step(trip, 'pause'), '', { disabled: isPending('step') });
        return {
            title: t('Deliver to {name}', { name: firstName(delivery.recipient.name) }),
            place: destination,
            label: t('Hand it over'),
            act: () => end(job),
            other,
        };
    }
    const ahead = stops.findIndex((stop) => stop.status === 'AHEAD');
    const stop = stops[ahead];
    if (status === 'PAUSED')
        return {
            title: t('Waiting for {name}', { name }),
            place: stop ?? destination,
            label: t('Drive on'),
            act: () => step(trip, 'resume'),
        };
    if (!stop)
        return {
            title: t('Drop off {name}', { name }),
            place: destination,
            label: t('End the ride'),
            act: () => end(job),
        };
    return {
        title: t('Stop {number} of {count}', { number: ahead + 1, count: stops.length }),
        place: stop,
        label: t('I am at the stop'),
        act: () => step(trip, 'pause', { stop: ahead + 1, stops_version }),
    };
}

/** @param {Trip} trip */
async function changeDestination({ trip_id, pickup, stops = [], stops_version = 0 }) {
    const place = placeInput({
        label: t('Destination'),
        required: true,
        search: (body, signal) => patiently('POST', url('/v1/places/search'), { body, signal }),
        near: () => point(here.last ?? pickup),
    });
    const fields = () => [h('p', t('The price may change, and the rider is told.')), kept(place)];
    if (!(await ask(t('Change the destination'), fields, t('Confirm')))) return;
    const destination = await place.settled();
    if (!destination) return say(t('No place has this name.'));
    const ahead = stops.filter(({ status }) => status === 'AHEAD').map(newPlace);
    const body = { stops: ahead, destination, stops_version };
    await send('stops', 'PUT', url('/v1/trips/{id}/stops', { id: trip_id }), body, CHANGE_MS);
}

/** @param {Job} job */
function openMore(job) {
    const { trip } = job;
    const effect = () => [
        h('p', t('Another car is sent, and you get a strike.')),
        field(t('Reason'), 'reason', { maxlength: 100 }),
    ];
    const cancel = () =>
        ask(t('Cancel this ride?'), effect, t('Yes, cancel'), 'bad').then(
            (body) => body && step(trip, 'cancel', body),
        );
    const isPrivate = !trip.share && !trip.delivery;
    const mayWait = trip.status === 'IN_PROGRESS' && isPrivate;
    openPanel(t('This ride'), () => [
        rows(
            mayWait &&
                row({
                    icon: 'clock',
                    title: t('Wait here'),
                    detail: t('The rider pays for the time'),
                    onclick: () => step(trip, 'pause').then(closePanel),
                }),
            isPrivate &&
                row({
                    icon: 'search',
                    title: t('Change the destination'),
                    onclick: () => changeDestination(trip),
                }),
            hasBegun(trip)
                ? row({ icon: 'pin', title: t('End here'), onclick: () => end(job) })
                : row({ icon: 'close', title: t('Cancel the ride'), onclick: cancel }),
            hasBegun(trip) &&
                row({
                    icon: 'close',
                    title: t('Break off the ride'),
                    detail: t('For example, after a breakdown'),
                    onclick: () => end(job, true),
                }),
        ),
    ]);
}

/** @param {ItineraryStop} stop */
function stopTitle({ action, trip_id }) {
    const trip = jobOf(trip_id)?.trip;
    const whom = trip?.delivery ? t('a parcel') : firstName(trip?.rider.name ?? '');
    return {
        PICKUP: t('Pick up {name}', { name: whom }),
        STOP: t('Stop'),
        DROPOFF: t('Drop off {name}', { name: whom }),
        RETURN: t('Return {name}', { name: whom }),
    }[action];
}

/**
 * The remaining stops. The order is advice, so a tap on the stop of another trip turns to that one.
 * A late ride must end first.
 * @param {Trip} trip
 */
function itinerary({ trip_id: current, late_ride }) {
    const stops = stopsAhead();
    if (shift.jobs.length < 2 && !stops.some(({ action }) => action === 'STOP')) return null;
    const line = (/** @type {ItineraryStop} */ stop) => {
        const turn = () => {
            shift.chosen = stop.trip_id;
            readShift();
            return save();
        };
        const seconds = secondsTo(stop);
        const end = seconds !== null && minutes(seconds);
        return row({
            title: stopTitle(stop),
            detail: nameOf(stop.place),
            end,
            onclick: stop.trip_id === current || late_ride ? undefined : turn,
        });
    };
    return h('div', { class: 'plan' }, h('h2', t('Your stops')), rows(...stops.map(line)));
}

/**
 * Asks a driver who has left the pickup without Start, because their ride could not end.
 * @param {Trip} trip
 */
function startReminder(trip) {
    const [job, place] = [jobOf(trip.trip_id), exactPlace()];
    if (!job || !place || hasBegun(trip) || trip.pickup.approximate) return null;
    const away_m = distanceM(place, trip.pickup);
    if (away_m <= AT_PICKUP_M) job.at_pickup_ms = Date.now();
    if (!job.at_pickup_ms || away_m <= LEFT_PICKUP_M) return null;
    const question = trip.delivery
        ? t('Do you have the parcel?')
        : t('Is {name} in your car?', { name: firstName(trip.rider.name) });
    return h(
        'div',
        { class: 'note bad lead', role: 'alert' },
        h('p', h('strong', question, ' '), t('You have left the pickup, and the ride has not started.')),
        button(t('Start'), () => start(trip), 'chip', { disabled: isSending() }),
    );
}

/** @param {Trip} trip */
const lateNote = ({ late_ride, payment_method }) =>
    !!late_ride &&
    note(
        t('This ride was cancelled while you had no connection.'),
        ' ',
        payment_method === 'CASH'
            ? t('It counts all the same.')
            : t('You are paid when the rider or the office confirms it.'),
    );

/** @param {Job} job @param {Next} next @returns {Child[]} */
function underWay(job, { title, place, label, act, other }) {
    const { trip } = job;
    const { delivery, currency, fixed_minor, tip_minor, pickup_at_ms } = trip;
    const eta_sec = secondsTo(nextStop());
    const person = delivery && hasBegun(trip) && !delivery.returned ? delivery.recipient : trip.rider;
    const price = trip.taximeter
        ? t('Taximeter')
        : fixed_minor
          ? t('{amount} fixed', { amount: money(fixed_minor, currency) })
          : trip.destination.unknown
            ? t('By the tariff')
            : money(trip.estimated_fare_minor, currency);
    const load = delivery ? boxCount(delivery.boxes) : trip.share && t('Shared');
    const facts = dotted(
        METHODS[trip.payment_method ?? ''],
        price,
        !!tip_minor && t('{amount} tip', { amount: money(tip_minor, currency) }),
        load,
        trip.rider.quiet_ride && t('Quiet ride'),
    );
    const isDriving = trip.status === 'DRIVER_ASSIGNED' || trip.status === 'IN_PROGRESS';
    const leadsWithPlace = isDriving && !place.unknown;
    const where =
        trip.status === 'PAUSED' && !delivery ? t('Next: {place}', { place: nameOf(place) }) : nameOf(place);
    const remark = trip.note || delivery?.note;
    return [
        lead(
            leadsWithPlace ? where : title,
            leadsWithPlace ? title : where,
            isDriving && typeof eta_sec === 'number' && minutes(eta_sec),
        ),
        startReminder(trip),
        lateNote(trip),
        !!pickup_at_ms &&
            !hasBegun(trip) &&
            note(h('strong', t('Booked for {time}', { time: when(pickup_at_ms) }))),
        h(
            'div',
            { class: 'person' },
            avatar(person.name),
            who(person.name, facts),
            callButton(person.name, person.phone),
            roundButton('more', t('More'), () => openMore(job)),
        ),
        place.approximate && warning(t('The pin may be off. Go by the address.')),
        remark && note(`“${remark}”`),
        leadsWithPlace && navigateButton(place),
        itinerary(trip),
        h(
            'div',
            { key: 'foot', class: 'stack foot' },
            other,
            button(isSending() ? t('Sending…') : label, act, 'main go', { disabled: isSending() }),
        ),
    ];
}

/** @param {Trip} trip */
function fareLines({ fare, trip_summary, currency }) {
    const included = [
        fare?.waiting_minor && t('{amount} waiting', { amount: money(fare.waiting_minor, currency) }),
        fare?.extras_minor && t('{amount} extras', { amount: money(fare.extras_minor, currency) }),
        fare?.tip_minor && t('{amount} tip', { amount: money(fare.tip_minor, currency) }),
    ].filter(Boolean);
    return dotted(
        trip_summary && distance(Math.round(trip_summary.distance_km * 1_000)),
        included.length > 0 && t('with {amounts}', { amounts: included.join(', ') }),
    );
}

/** @param {Trip} trip */
const isCashReported = (trip) => stepsOf(trip, pendingSteps()).some(({ name }) => name === 'cash');

/** @param {Trip} trip @param {Child} amount @returns {Child[]} */
function cash(trip, amount = total(money(trip.fare?.total_minor ?? 0, trip.currency), fareLines(trip))) {
    const name = firstName(trip.rider.name);
    const report = (/** @type {boolean} */ paid, slip = {}) =>
        send('cash', 'POST', url('/v1/trips/{id}/cash', { id: trip.trip_id }), { paid, ...slip });
    const { currency } = trip;
    const slipFields = () => [
        field(t('Number on the slip'), 'terminal_slip', { required: true, maxlength: 24 }),
        field(t('Tip added at the terminal'), 'tip', { ...AMOUNT, placeholder: typed(0, currency) }),
    ];
    const byTerminal = async () => {
        const answer = await ask(t('Paid by terminal'), slipFields, t('Confirm'));
        if (!answer) return;
        const tip_minor = answer.tip ? minorOf(answer.tip, currency) : undefined;
        if (tip_minor === null)
            return say(
                t('Write amounts as in {amount}. Nothing was reported.', { amount: typed(1_250, currency) }),
            );
        await report(true, { terminal_slip: answer.terminal_slip, tip_minor });
    };
    const effect = () => [
        h(
            'p',
            trip.street_rider
                ? t('The office decides whether you get your share.')
                : t(
                      '{name} must pay by card or at the office before their next ride. You get your share then.',
                      { name },
                  ),
        ),
    ];
    const unpaid = async () => (await ask(t('Not paid?'), effect, t('Confirm'), 'bad')) && report(false);
    const waits = { disabled: isCashReported(trip) };
    return [
        lead(t('Collect cash from {name}', { name })),
        amount,
        actions(
            button(t('Not paid'), unpaid, 'bad', waits),
            button(t('Paid by terminal'), byTerminal, '', waits),
        ),
        button(t('Cash received'), () => report(true), 'main go', waits),
    ];
}

/** The end of a ride that the cluster has not received yet. @param {Job} job @returns {Child[]} */
function endedOffline(job) {
    const { trip, due_minor = trip.estimated_fare_minor } = job;
    const amount = total(
        money(due_minor, trip.currency),
        t('Calculated by this phone. The receipt may differ'),
    );
    if (trip.payment_method === 'CASH' && !isCashReported(trip)) return cash(trip, amount);
    const putAside = () => {
        [job.isPutAside, shift.chosen] = [true, null];
        return save();
    };
    return [
        lead(t('Ride ended'), t('It is sent when you have a connection again.')),
        amount,
        stopsAhead().length > 0 && button(t('Next stop'), putAside, 'main'),
    ];
}

/** A driver's pay is held until the fare is collected. @param {Trip} trip */
function shareText({ payment_method, payment_status }) {
    if (payment_method === 'TERMINAL') return t('Your share, once the office has confirmed the slip');
    return payment_method && payment_status !== 'PAID'
        ? t('Your share, once the bill is paid')
        : t('Your share');
}

/** @param {Job} job @returns {Child[]} */
function ended(job) {
    const { trip, earned_minor } = job;
    const name = firstName(trip.rider.name);
    const last = trip.transitions.at(-1);
    const rate = (/** @type {number} */ count) => {
        job.stars = count;
        void save();
        return send('rating', 'POST', url('/v1/trips/{id}/rating', { id: trip.trip_id }), { stars: count });
    };
    const share = !!earned_minor && total(money(earned_minor, trip.currency), shareText(trip));
    const done = button(t('Done'), () => dismiss(job), 'main');
    if (trip.status === 'CANCELLED') {
        const why =
            last?.reason === 'NO_SHOW'
                ? t('{name} did not come.', { name })
                : last?.reason === 'DRIVER_DELAYED'
                  ? t('Another car was sent, because yours was late or not seen.')
                  : last?.by === 'RIDER'
                    ? t('{name} has cancelled.', { name })
                    : last?.by === 'SYSTEM' && t('It was cancelled, or given to another car.');
        return [lead(t('Ride cancelled'), why), share, done];
    }
    const paid = dotted(
        money(trip.fare?.total_minor ?? 0, trip.currency),
        METHODS[trip.payment_method ?? ''],
        fareLines(trip),
    );
    return [
        lead(t('Ride complete'), paid),
        share,
        lateNote(trip) ||
            (!trip.street_rider &&
                !trip.delivery &&
                stars(t('How was {name}?', { name }), job.stars ?? 0, rate)),
        done,
    ];
}

/** @param {Job} job @returns {Screen} */
export function jobScreen(job) {
    const trip = shownTrip(job);
    if (isOver(trip) && !isOver(job.trip))
        return { name: `${trip.trip_id} offline`, frame: [here.last], sheet: endedOffline(job) };
    if (isOver(trip))
        return {
            name: `${trip.trip_id} ${isCashDue(trip)}`,
            frame: [here.last],
            sheet: isCashDue(trip) ? cash(trip) : ended(job),
        };
    const next = nextOf({ ...job, trip });
    const own = pinsOf(trip).filter(
        ({ done, kind }) => !done && (kind !== 'pickup' || !hasBegun(trip) || trip.delivery?.returned),
    );
    const others = stopsAhead().filter(({ trip_id }) => trip_id !== trip.trip_id);
    return {
        name: `${trip.trip_id} ${trip.status}`,
        scene: {
            route:
                next.place === trip.destination ? shift.route?.line : lineUpTo(next.place, shift.route?.line),
            pins: [...own, ...others.map(({ place }) => ({ ...place, kind: /** @type {const} */ ('stop') }))],
        },
        frame: [here.last, next.place.unknown ? null : next.place],
        sheet: underWay({ ...job, trip }, next),
    };
}

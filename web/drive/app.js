// The driver's page: its start, the screens without a trip, and what follows from each command.

import { h } from '../dom.js';
import { distance, duration, money } from '../format.js';
import { accountRows, emergencyContacts, me, readContacts, startAccount } from '../phone/account.js';
import { isPending, send, startCommands } from '../phone/commands.js';
import { codeOf, unlessRetryable } from '../phone/network.js';
import { office } from '../phone/office.js';
import {
    actions,
    boxCount,
    button,
    dotted,
    lead,
    METHODS,
    minutes,
    nameOf,
    note,
    pinsOf,
    progress,
    roundButton,
    row,
    rows,
    total,
    warning,
    when,
    who,
} from '../phone/parts.js';
import { here } from '../phone/position.js';
import { EMERGENCY, emergencyButton } from '../phone/safety.js';
import { closePanel, complain, mount, openPanel, panelTitle, render } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { currentAdvice } from './advice.js';
import { comingJobsRow } from './coming.js';
import { duty, startDuty, useThisDevice } from './duty.js';
import { continueHail, followHail, hailButton, isOwnOffer } from './hail.js';
import { busyAreas, busyAreasRow } from './hotspots.js';
import { jobScreen } from './job.js';
import { canRing } from './ringer.js';
import {
    applied,
    currentJob,
    hidesOffers,
    isOnDuty,
    offer,
    readShift,
    setOffer,
    settle,
    shift,
    startShift,
    takeLateStep,
} from './shift.js';
import { openStatement } from './statement.js';
import { openTrackerSetup, tracker } from './tracker.js';
import { upload } from './trail.js';
import { isAwake } from './wake-lock.js';

/** @import { Command } from '../phone/commands.js' */
/** @import { Screen } from '../phone/shell.js' */
/** @import { SosCaller } from '../dev/types' */

/** How long an answer to an offer and a change of duty are repeated, in milliseconds. */
const ANSWER_MS = 60_000;

/** The last offer that has closed the open panel. */
let announced = '';

/** @param {'online' | 'offline'} state */
const go = (state) => send('duty', 'POST', me.path.join(`/${state}`), {}, ANSWER_MS);

function carOf() {
    const { make, model, plate } = shift.driver?.vehicle ?? {};
    return dotted(`${make ?? ''} ${model ?? ''}`.trim(), plate);
}

/** @param {ReturnType<typeof currentAdvice>} advice @returns {Screen} */
function idleScreen(advice) {
    const waits = { disabled: isPending('duty') || !shift.driver };
    const lists = () =>
        rows(
            isOnDuty() && busyAreasRow(),
            comingJobsRow(),
            row({
                icon: 'receipt',
                title: t('Statement'),
                detail: t('Your rides, earnings and balance'),
                onclick: openStatement,
            }),
        );
    const sheet = isOnDuty()
        ? [
              lead(
                  t('You are online'),
                  tracker.age_ms === null
                      ? t('Keep this page on the screen. It rings when there is a ride.')
                      : t('Your position is also sent while the screen is locked.'),
              ),
              progress(),
              advice &&
                  note(
                      h(
                          'strong',
                          t('Cars are needed {duration} from here.', { duration: minutes(advice.eta_sec) }),
                          ' ',
                      ),
                      t('You may wait at the pin. You get offers on the way, too.'),
                  ),
              lists(),
              actions(
                  button(t('Go offline'), () => go('offline'), '', waits),
                  hailButton(),
              ),
          ]
        : [
              lead(t('You are offline'), carOf()),
              lists(),
              button(t('Go online'), () => go('online'), 'main go', waits),
          ];
    const pins = advice ? [{ ...advice.place, kind: /** @type {const} */ ('destination') }] : [];
    const areas = isOnDuty() ? busyAreas() : [];
    return {
        name: `idle ${isOnDuty()} ${advice?.until_ms}`,
        scene: { pins, areas },
        frame: [here.last, ...pins, ...areas.flatMap(({ extent }) => extent)],
        sheet,
    };
}

/** @param {NonNullable<typeof import('./shift.js').offer>} offer @returns {Screen} */
function offerScreen(offer) {
    const {
        offer_id,
        currency,
        estimated_driver_minor: share,
        estimated_fare_minor: fare,
        ride_distance_m,
        ride_duration_sec,
        boxes,
        stops = [],
    } = offer;
    if (announced !== offer_id && panelTitle() !== EMERGENCY) closePanel();
    announced = offer_id;
    const pickup = { ...offer.pickup, address: offer.pickup_address ?? '' };
    const destination = {
        ...offer.destination,
        address: offer.destination_address ?? '',
        unknown: !!offer.no_destination,
    };
    const pins = pinsOf({ pickup, destination, stops: stops.map((stop) => ({ ...stop, address: '' })) });
    const kind = boxes
        ? t('Parcel, {boxes}', { boxes: boxCount(boxes) })
        : offer.share
          ? t('Shared ride')
          : t('New ride');
    const left = Math.max(0, offer.until_ms - Date.now());
    const accept = () => send('accept', 'POST', url('/v1/trips/accept'), { offer_id }, ANSWER_MS);
    const decline = () =>
        send('decline', 'POST', url('/v1/offers/{id}/decline', { id: offer_id }), {}, ANSWER_MS);
    const waits = { disabled: isPending('accept', 'decline') };
    const ride = dotted(
        !!ride_duration_sec && t('{duration} ride', { duration: minutes(ride_duration_sec) }),
        !!ride_distance_m && distance(ride_distance_m),
        stops.length > 0 && (stops.length === 1 ? t('1 stop') : t('{count} stops', { count: stops.length })),
        offer.destination_approximate && t('pin may be off'),
    );
    return {
        name: offer_id,
        scene: { pins },
        frame: [here.last, ...pins],
        sheet: [
            lead(
                kind,
                dotted(
                    METHODS[offer.payment_method ?? ''],
                    !!fare && t('fare {amount}', { amount: money(fare, currency) }),
                    !!offer.adds_sec && t('adds {duration}', { duration: minutes(offer.adds_sec) }),
                ),
                `${Math.ceil(left / 1_000)} s`,
            ),
            h('div', { class: 'progress', vars: { '--left': left / (offer.until_ms - offer.from_ms) } }),
            !!share && total(money(share, currency), t('Your share')),
            !!offer.pickup_at_ms &&
                note(h('strong', t('Booked for {time}', { time: when(offer.pickup_at_ms) }))),
            h(
                'ol',
                { class: 'stops' },
                h(
                    'li',
                    { class: 'pickup' },
                    who(
                        nameOf(pickup),
                        dotted(
                            t('{duration} away', { duration: minutes(offer.eta_sec) }),
                            offer.pickup_approximate && t('pin may be off'),
                        ),
                    ),
                ),
                h('li', { class: 'destination' }, who(nameOf(destination), ride)),
            ),
            actions(button(t('Decline'), decline, '', waits), button(t('Accept'), accept, 'main go', waits)),
        ],
    };
}

/** Tells the driver whatever keeps offers from reaching them. */
function alerts() {
    if (here.isDenied)
        return warning(
            t(
                'This page may not use your position, so you get no offers. Allow it in the settings of your browser.',
            ),
        );
    if (!isOnDuty()) return null;
    if (duty.isElsewhere) {
        const text = h('p', t('Your position comes from another phone. Is this one in the car?'));
        const use = button(t('Use this phone'), () => go('online'), 'chip', { disabled: isPending('duty') });
        return h('div', { class: 'note bad lead', role: 'alert' }, text, use);
    }
    if (duty.gap_ms) {
        const seen = () => {
            duty.gap_ms = 0;
            render();
        };
        const text = h(
            'p',
            h(
                'strong',
                t('No position was sent for {duration}.', {
                    duration: duration(Math.round(duty.gap_ms / 1_000)),
                }),
                ' ',
            ),
            t(
                'Without it you get no offers, and riders cannot see you. Keep this page on the screen, or see “Work with a locked screen” in the menu.',
            ),
        );
        return h('div', { class: 'note bad lead', role: 'alert' }, text, button(t('OK'), seen, 'chip'));
    }
    if (!here.now) return warning(t('Waiting for your position. Until then, you get no offers.'));
    const lockNote =
        !isAwake &&
        tracker.age_ms === null &&
        note(
            t(
                'Touch the screen to keep it on. If this note stays, turn off the automatic lock of your phone.',
            ),
        );
    if (shift.jobs.length) return lockNote;
    if (Date.now() < (shift.driver?.asked_last_until_ms ?? 0)) {
        const text = h(
            'p',
            h('strong', t('You have missed an offer.'), ' '),
            t('For a few minutes, other drivers nearby are asked first.'),
        );
        const back = button(t('I am here'), () => go('online'), 'chip', { disabled: isPending('duty') });
        return h('div', { class: 'note lead', role: 'status' }, text, back);
    }
    if (!canRing()) return note(t('Touch the screen once, so that offers can ring.'));
    return lockNote;
}

/** @returns {Screen} */
function screen() {
    const job = currentJob();
    const advice = currentAdvice();
    followHail();
    const isOffered =
        offer && !isOwnOffer() && !hidesOffers() && (Date.now() < offer.until_ms || isPending('accept'));
    const shown = offer && isOffered ? offerScreen(offer) : job ? jobScreen(job) : idleScreen(advice);
    const cars = here.last ? [{ id: 'own', ...here.last }] : [];
    return {
        ...shown,
        scene: { ...shown.scene, cars },
        sheet: [h('div', { key: 'alerts', class: 'alerts' }, !isOffered && alerts()), ...shown.sheet],
    };
}

/** @returns {SosCaller} */
function caller() {
    const { name, phone, vehicle } = shift.driver ?? { name: me.name };
    const trip = currentJob()?.trip;
    const ride = trip && {
        trip_id: trip.trip_id,
        other_name: trip.rider.name,
        destination: trip.destination.address,
    };
    return {
        name,
        phone: phone ?? undefined,
        plate: vehicle?.plate,
        vehicle: carOf(),
        language: navigator.language,
        contacts: emergencyContacts(),
        ...ride,
    };
}

function openMenu() {
    // A driver who signed out on duty would get offers for some seconds, and leave their riders.
    openPanel(shift.driver?.name ?? me.name, () => [
        rows(
            comingJobsRow(),
            row({ icon: 'receipt', title: t('Statement'), onclick: openStatement }),
            row({ icon: 'pin', title: t('Work with a locked screen'), onclick: openTrackerSetup }),
            ...accountRows(!isOnDuty()),
        ),
    ]);
}

/** The fare follows the trail, so its last part goes ahead of `end`. @param {Command} command */
async function prepare({ path }) {
    await settle();
    const [, trip] = /^\/v1\/trips\/(\w+)\/end$/.exec(path) ?? [];
    if (trip) await upload(trip).catch(unlessRetryable);
}

/** @param {Command} command */
function answered({ name }) {
    if (name === 'accept' || name === 'decline') setOffer(null);
    if (name === 'contacts') readContacts();
}

await startAccount({ title: t('Hansom Driver') });
await startShift();
await startCommands({
    prepare,
    async applied(command, response) {
        answered(command);
        if (['duty', 'accept', 'step'].includes(command.name)) useThisDevice();
        await continueHail(command, response);
        return applied(command, response);
    },
    async refused(command, refusal) {
        answered(command);
        if (!(await takeLateStep(command, codeOf(refusal)))) complain(refusal);
        readShift();
    },
});
startDuty();
mount({
    screen,
    bar: () => [
        roundButton('menu', t('Menu'), openMenu),
        office(shift.driver?.city_id),
        emergencyButton(caller),
    ],
});

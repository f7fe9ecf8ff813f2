// The page of a tracking link. It shows a ride or an emergency to a person without an account, and stores
// nothing.

import { events, get, Refusal, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { duration, moment, setCountry } from '../format.js';
import { officeLink } from '../phone/parts.js';
import { advance } from '../route.js';
import { StreetMap } from '../street-map.js';
import { t } from '../texts.js';
import { url } from '../url.js';

/** @import { Child } from '../dom.js' */
/** @import { Tracking } from '../dev/types' */
/** @import { LatLng, Pin } from '../street-map.js' */

/**
 * The pause between two reads without a stream, in milliseconds: while something moves, and after the end.
 */
const POLL_MS = 3_000;
const ENDED_POLL_MS = 30_000;
/** The page says so if a position is older than this, in seconds. */
const OLD_S = 30;
/** A stream repeats the car's position every five seconds. After this time without one, a read says why. */
const POSITION_GAP_MS = 12_000;
/** @type {Record<string, Pin['kind']>} */
const KINDS = { PICKUP: 'pickup', STOP: 'stop', DROPOFF: 'destination' };
/** @type {Record<string, string>} */
const STOPS = { PICKUP: t('Pickup'), STOP: t('Stop'), DROPOFF: t('Destination') };

const map = new StreetMap({ label: t('Map of the ride'), signal: new AbortController().signal });
const sheet = h('section', { class: 'sheet', 'aria-label': t('Status') });
document.body.append(h('main', h('div', { class: 'stage' }, map.element), sheet));
let isFitted = false;

/** Returns the heading, and the line below it. @param {Tracking} ride @returns {[string, string]} */
function wording({ status, delivery, driver, pickup_at_ms, time_zone, position, car_silent, caller, stops }) {
    const who = driver ?? t('The driver');
    switch (status) {
        case 'SCHEDULED': {
            const timeZone = time_zone ?? undefined;
            const options = /** @type {const} */ ({ dateStyle: 'full', timeStyle: 'short', timeZone });
            return [
                t('The ride is booked'),
                t('Pickup: {time}, local time', { time: moment(pickup_at_ms ?? 0, options) }),
            ];
        }
        case 'SEARCHING':
            return [t('Looking for a car'), t('It appears here as soon as a driver accepts.')];
        case 'COMING':
            if (car_silent) return [t('We cannot see {name}', { name: who }), t('The ride is still booked.')];
            return [
                t('{name} is on the way', { name: who }),
                position ? t('to the pickup') : t('The map shows the car once this pickup is next.'),
            ];
        case 'ARRIVED':
            return [t('{name} has arrived', { name: who }), t('The car waits at the pickup.')];
        case 'RIDING':
            return [
                delivery ? t('The parcel is on its way') : t('The ride is under way'),
                stops.length > 1 ? t('to the next stop') : t('to the destination'),
            ];
        case 'COMPLETED':
            return [
                delivery ? t('The delivery has ended') : t('The ride has ended'),
                t('This link no longer shows the car.'),
            ];
        case 'CANCELLED':
            return [t('The ride was cancelled'), t('No car is coming.')];
        case 'EXPIRED':
            return [t('No car was found'), t('Please book again.')];
        case 'EMERGENCY':
            return [
                t('{name} needs help', { name: caller ?? t('A person') }),
                t('They have pressed the emergency button.'),
            ];
    }
}

/** @param {string} title @param {string} line @param {Child} [badge] @param {boolean} [isAlarm] */
function lead(title, line, badge, isAlarm = false) {
    document.title = title;
    const heading = h('h1', { class: isAlarm && 'bad' }, title);
    return h(
        'div',
        { class: 'lead' },
        h('div', { role: 'status' }, heading, h('p', { class: 'muted' }, line)),
        badge,
    );
}

/** @param {Tracking} ride */
function car({ driver, vehicle, plate }) {
    if (!vehicle && !plate) return null;
    return h(
        'div',
        { class: 'person' },
        driver && h('span', { class: 'avatar', 'aria-hidden': 'true' }, [...driver][0]),
        h('div', { class: 'who' }, h('strong', driver ?? t('Car')), h('span', { class: 'muted' }, vehicle)),
        plate && h('span', { class: 'plate' }, plate),
    );
}

/** Returns what to tell the police. @param {Tracking} emergency */
function whereabouts({ position, position_age_sec, position_accuracy_m, car }) {
    const line = (/** @type {string} */ label, /** @type {LatLng} */ { lat, lng }, accuracy_m = 0) =>
        h(
            'p',
            label,
            h('br'),
            h('strong', `${lat.toFixed(5)}, ${lng.toFixed(5)}`),
            accuracy_m > 0 && ` ±${accuracy_m} m`,
        );
    return h(
        'div',
        { class: 'note bad' },
        position
            ? line(
                  t('Their phone, {duration} ago:', { duration: duration(position_age_sec ?? 0) }),
                  position,
                  position_accuracy_m ?? 0,
              )
            : h('p', t('Their phone has sent no position yet.')),
        car &&
            line(t('The car, {duration} ago:', { duration: duration(car.position_age_sec) }), car.position),
        (position || car) &&
            t('If you call the emergency number, read it out. A call to their phone may endanger them.'),
    );
}

/** @param {Tracking} ride @returns {Child[]} */
function details(ride) {
    const { status, eta_sec, stops, position_age_sec: age } = ride;
    const isAlarm = status === 'EMERGENCY';
    const minutes =
        status !== 'ARRIVED' && typeof eta_sec === 'number' && Math.max(1, Math.round(eta_sec / 60));
    const stop = (/** @type {Tracking['stops'][number]} */ { action, address }) =>
        h('li', { class: KINDS[action] }, h('span', address || STOPS[action]));
    return [
        lead(
            ...wording(ride),
            minutes && h('span', { class: 'eta' }, t('{count} min', { count: minutes })),
            isAlarm,
        ),
        status === 'SEARCHING' && h('div', { class: 'progress' }),
        isAlarm && whereabouts(ride),
        !!ride.car_silent &&
            h(
                'p',
                { class: 'note' },
                t('The phone of {name} is silent. It may only be showing another app.', {
                    name: ride.driver ?? t('The driver'),
                }),
            ),
        !isAlarm && age && age > OLD_S
            ? h(
                  'p',
                  { class: 'note' },
                  t('The car was last seen {duration} ago.', { duration: duration(age) }),
              )
            : null,
        car(ride),
        stops.length > 0 && h('ol', { class: 'stops', 'aria-label': t('Stops') }, ...stops.map(stop)),
        officeLink(ride.seller),
    ];
}

function avoidSheet() {
    const { top, right } = sheet.getBoundingClientRect();
    map.inset(right < innerWidth - 1 ? { left: right } : { bottom: innerHeight - top });
}

/** @param {Tracking} ride */
function draw({ status, stops, position, route, trail, car }) {
    const carTrail = car ? [...car.trail, car.position] : [];
    const here = position ? [position] : [];
    /** @type {Pin[]} */
    const pins = stops.map(({ lat, lng, action }) => ({ lat, lng, kind: KINDS[action] ?? 'stop' }));
    if (status === 'EMERGENCY')
        map.show({
            pins: here.map((at) => ({ ...at, kind: 'alert' })),
            trail,
            route: carTrail,
            cars: car ? [{ ...car.position, id: 'car' }] : [],
        });
    else map.show({ pins, route, cars: here.map((at) => ({ ...at, id: 'car' })) });
    avoidSheet();
    // Until the pickup, the way to it matters more than the whole ride.
    const goals = position && status !== 'RIDING' ? pins.slice(0, 1) : pins;
    if (!map.wasMoved) map.fit([...here, ...goals, ...route, ...trail, ...carTrail], { fly: isFitted });
    isFitted = true;
}

const headers = { Authorization: `Bearer ${encodeURIComponent(location.hash.slice(1))}` };
/** @type {Tracking | null} */
let ride = null;
let readAt = 0;

/** @param {Tracking} next */
function setRide(next) {
    setCountry(next.country);
    show(sheet, ...details(next));
    draw(next);
    return (ride = next);
}

async function read() {
    readAt = Date.now();
    return setRide(await get(url('/v1/track'), { anonymous: true, headers, retry_timeout_ms: POLL_MS }));
}

/** Shows the events of one stream, until it ends. @param {Tracking} shown */
async function listen(shown) {
    const gap = new AbortController();
    const { signal } = gap;
    let timer = 0;
    let stops_before = 0;
    for await (const { event, data } of events(url('/v1/track/stream'), { headers, signal })) {
        clearTimeout(timer);
        if (event === 'position') timer = setTimeout(() => gap.abort(), POSITION_GAP_MS);
        if (event === 'changed') [shown, stops_before] = [await read(), 0];
        if (event === 'approach') {
            ({ stops_before } = data);
            const position = data.hidden ? null : shown.position;
            const route = position && !stops_before ? shown.route : [];
            shown = setRide({ ...shown, car_silent: false, eta_sec: data.eta_sec, position, route });
        }
        if (event === 'position') {
            const route = { line: shown.route, read_at_ms: readAt };
            const eta_sec = stops_before ? shown.eta_sec : data.eta_sec;
            const hasLeft = !stops_before && advance(route, data.position);
            shown = hasLeft
                ? await read()
                : setRide({ ...shown, ...data, car_silent: false, eta_sec, route: route.line });
        }
    }
}

/** Opens this link in the region to which its booking has moved. @param {number} region */
async function moveTo(region) {
    const { phones = [], nodes = [] } = (await get(url('/v1/regions'))).regions[region] ?? {};
    const address = phones[0] ?? nodes[0];
    if (!address) return;
    const origin = address.includes('://') ? address : `http://${address}`;
    location.replace(new URL(location.pathname + location.hash, origin));
}

async function follow() {
    show(sheet, lead(t('Follow the ride'), t('Loading…')));
    for (;;) {
        const began = Date.now();
        try {
            const shown = await read();
            if (['COMPLETED', 'CANCELLED', 'EXPIRED'].includes(shown.status)) await sleep(ENDED_POLL_MS);
            // The next read finds out why a stream has failed.
            else if (shown.status !== 'EMERGENCY') await listen(shown).catch(() => {});
        } catch (error) {
            if (!(error instanceof Refusal)) throw error;
            if (error.problem.status === 404) break;
            if (error.problem.region) await moveTo(error.problem.region).catch(() => {});
            const note = h(
                'p',
                { class: 'note bad', role: 'alert' },
                t('No connection. The page keeps trying.'),
            );
            show(sheet, ...(ride ? details(ride) : [lead(t('Follow the ride'), '')]), note);
        }
        await sleep(Math.min(POLL_MS, began + POLL_MS - Date.now()));
    }
    map.show({});
    show(sheet, lead(t('This link has ended'), t('The ride is over, or is no longer shared with you.')));
}

new ResizeObserver(avoidSheet).observe(sheet);
addEventListener('hashchange', () => location.reload());
await follow();

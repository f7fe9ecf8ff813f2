// The chosen job: its details, and what a dispatcher can do with it. Each change has a key.

/** @import { Booking, Itinerary, LiveJob, RouteLine, Trip } from '../dev/types' */
/** @import { Change } from '../pages/bill-actions.js' */
/** @import { Jobs } from './jobs.js' */

import { get, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { glyph } from '../icons.js';
import { duration, money, sentence, some, words } from '../format.js';
import { itineraryList } from '../itinerary.js';
import { labelOf, loadNames, nameOf, zoneOf } from '../names.js';
import { ask, changes } from '../pages/booking-actions.js';
import { reasonText } from '../reasons.js';
import { call, facts, failure, link } from '../ui.js';
import { url } from '../url.js';
import { addressOf, isLate, nameIn, STATUSES } from './jobs.js';
import { clock, dayAndTime } from './when.js';

/** A job is read once it has been chosen for this time, in milliseconds. A held arrow key reads none. */
const CHOSEN_MS = 80;

/**
 * @typedef {{ booking: Booking, trip: Trip | null, route: RouteLine['line'], stops: Itinerary['stops'] }}
 *     Details
 * @typedef {{ jobs: Jobs, mayBook: boolean, shown: (details: Details | null) => void,
 *     fill: (job: LiveJob, details: Details, edits: boolean) => void, changed: () => void }} Desk
 */

export class JobPanel {
    element = h('section', { class: 'chosen', 'aria-label': 'Chosen job', tabindex: 0 });
    /** @type {LiveJob | undefined} */
    #job;
    /** @type {Details | null} */
    #details = null;
    /** @type {unknown} */
    #failed = null;
    /** The running request; it never fails. @type {Promise<void> | null} */
    #reading = null;
    #chosen = new AbortController();
    #desk;
    #signal;

    /** @param {Desk} desk @param {AbortSignal} signal */
    constructor(desk, signal) {
        this.#desk = desk;
        this.#signal = signal;
    }

    /** The booking that is shown. */
    get id() {
        return this.#job?.booking_id;
    }

    /** Shows a job, or its newest state. @param {LiveJob | undefined} job */
    show(job) {
        const known = this.#job;
        this.#job = job;
        if (job?.booking_id !== known?.booking_id) this.#restart(null);
        else if (job?.status !== known?.status) this.#restart(this.#details);
        // Only a job that goes on can change without a new status.
        else if (job && STATUSES[job.status].group !== 'Ended') this.#reading ??= this.#read(job);
        this.#draw();
    }

    /** Begins the change with this key, if the job has one. @param {string} key */
    async press(key) {
        const id = this.#job?.booking_id;
        await this.#reading;
        const found = this.#changes().find((change) => change.key === key);
        if (found && id === this.#job?.booking_id && !document.querySelector('dialog[open]'))
            await this.#run(found);
    }

    /** @param {Details | null} details what is shown until the job has been read */
    #restart(details) {
        this.#chosen.abort();
        this.#chosen = new AbortController();
        this.#details = details;
        this.#failed = null;
        this.#desk.shown(details);
        this.#reading = this.#job ? this.#read(this.#job) : null;
    }

    /** @param {LiveJob} job */
    async #read(job) {
        const signal = AbortSignal.any([this.#signal, this.#chosen.signal]);
        try {
            await sleep(CHOSEN_MS, signal);
            this.#details = await details(job, signal);
            this.#failed = null;
        } catch (error) {
            if (signal.aborted) return;
            this.#failed = error;
        }
        this.#reading = null;
        this.#desk.shown(this.#details);
        // Another desk has edited it, and the stream does not tell that of a distant day.
        if (job.status === 'SCHEDULED' && this.#details?.booking.replaced_by) this.#desk.changed();
        this.#draw();
    }

    /** @param {Change} wanted */
    async #run(wanted) {
        if (!(await ask(wanted))) return;
        this.#restart(this.#details);
        this.#desk.changed();
    }

    /** @returns {Change[]} */
    #changes() {
        const [job, known] = [this.#job, this.#details];
        if (!job || !known) return [];
        const all = changes({ ...known, payment: null }, nameIn(job));
        if (!this.#desk.mayBook) return all;
        if (job.status === 'IN_PROGRESS' && (job.share || job.delivery)) return all;
        const { status, replaced_by } = known.booking;
        const isOpen = ['SCHEDULED', 'PENDING', 'ASSIGNED'].includes(status);
        const question = async () => {
            this.#desk.fill(job, known, isOpen);
            return null;
        };
        return replaced_by
            ? all
            : [...all, { key: 'R', label: isOpen ? 'Edit ride' : 'Book again', question }];
    }

    #draw() {
        const job = this.#job;
        this.element.hidden = !job;
        if (!job) return;
        const { now } = this.#desk.jobs;
        const { shape, text } = STATUSES[job.status];
        const button = (/** @type {Change} */ { label, key, look }) =>
            h(
                'button',
                {
                    type: 'button',
                    class: `small ${look ?? ''}`,
                    key,
                    'aria-keyshortcuts': key,
                    onclick: () => void this.press(key),
                },
                label,
                h('kbd', { 'aria-hidden': 'true' }, key),
            );
        const stops = this.#details?.stops ?? [];
        const passengerOf = (/** @type {string} */ id) => {
            const other = this.#desk.jobs.find(id);
            return other ? nameIn(other) : '';
        };
        show(
            this.element,
            h(
                'header',
                h('h2', nameIn(job)),
                h('span', { class: 'state' }, glyph(isLate(job, now) ? 'W' : shape), text),
                link(job.booking_id, 'History'),
            ),
            h('div', { class: 'actions' }, ...this.#changes().map(button)),
            h('div', this.#failed ? failure(this.#failed) : null),
            facts(rows(job, this.#details, now)),
            stops.length > 0 && itineraryList(stops, passengerOf),
        );
    }
}

/** Returns the drivers who hold an offer for a booking. @param {Booking} booking */
const askedBy = ({ offers }) => offers.filter(({ status }) => status === 'PENDING').map((it) => it.driver_id);

/** @param {LiveJob} job @param {AbortSignal} signal @returns {Promise<Details>} */
async function details({ booking_id, car, status }, signal) {
    const isDriven = car && ['ASSIGNED', 'ARRIVED', 'IN_PROGRESS'].includes(status);
    // The job can be handled without these two.
    const once = { signal, retry_timeout_ms: 0 };
    const [booking, trip, route, itinerary] = await Promise.all([
        get(url('/v1/bookings/{id}', { id: booking_id }), { signal }),
        car ? get(url('/v1/trips/{id}', { id: car.trip_id }), { signal }) : null,
        get(url('/v1/bookings/{id}/route', { id: booking_id }), once).catch(() => null),
        isDriven
            ? get(url('/v1/drivers/{id}/itinerary', { id: car.driver_id }), once).catch(() => null)
            : null,
    ]);
    await loadNames(askedBy(booking), signal);
    /** @type {Itinerary['stops']} */
    const stops = itinerary?.stops ?? [];
    const hasOthers = stops.some((stop) => stop.booking_id !== booking_id);
    return { booking, trip, route: route?.line ?? [], stops: hasOthers ? stops : [] };
}

/**
 * @param {LiveJob} job
 * @param {Details | null} known
 * @param {number} now
 * @returns {Parameters<typeof facts>[0]}
 */
function rows(job, known, now) {
    const { booking, trip } = known ?? {};
    const { pickup_at_ms, car, delivery } = job;
    const zone = zoneOf(job.city_id);
    const line = (/** @type {import('../dom.js').Child[]} */ ...parts) =>
        parts.some(Boolean) && h('span', { class: 'line' }, ...parts.map((part) => part && h('span', part)));
    const { make, model, color } = trip?.driver.vehicle ?? {};
    const age_s = car?.position_age_sec;
    const seen =
        typeof age_s === 'number' ? `${duration(age_s)} old` : car?.silent && 'none for over a minute';
    const eta = trip?.eta_sec && !car?.silent ? `in ${duration(Math.max(120, trip.eta_sec))}` : null;
    const wants = booking && [
        labelOf(booking.vehicle_type),
        job.share && 'shared',
        delivery ? some(booking.seats, 'box', 'boxes') : booking.seats > 1 && some(booking.seats, 'seat'),
        ...booking.capabilities.filter((name) => name !== 'shared').map(labelOf),
    ];
    const kind = typeof booking?.agreed_minor === 'number' ? 'agreed' : job.payment_status ? '' : 'expected';
    const price = job.price_minor > 0 && `${money(job.price_minor, job.currency)} ${kind}`;
    const recipient = booking?.delivery?.recipient;
    return [
        [
            'Phone',
            line(
                call(job.phone),
                job.passenger_name && h('span', 'booked by ', link(job.rider_id, job.rider_name)),
            ),
        ],
        ['When', pickup_at_ms ? sentence(dayAndTime(pickup_at_ms, now, zone)) : null],
        ['From', line(addressOf(job.pickup), job.status === 'ASSIGNED' && eta && h('strong', `car ${eta}`))],
        ['Via', booking?.stops?.map(addressOf).join(' → ')],
        ['To', line(addressOf(job.destination), job.status === 'IN_PROGRESS' && eta && h('strong', eta))],
        ['Recipient', line(recipient?.name, call(recipient?.phone))],
        ['Note', booking?.note || booking?.delivery?.note],
        ['Promised to', job.call_sign && job.promise_ended ? `${job.call_sign}, no longer` : job.call_sign],
        ['Offered to', booking && line(...askedBy(booking).map((id) => link(id, nameOf(id))))],
        ['Driver', car && line(link(car.driver_id, car.driver_name), call(trip?.driver.phone))],
        [
            'Car',
            car
                ? line(
                      car.call_sign && h('b', car.call_sign),
                      car.plate,
                      [color, make, model].join(' ').trim(),
                  )
                : wants?.filter(Boolean).join(', '),
        ],
        ['Position', seen],
        [
            'Waits until',
            job.status === 'ARRIVED' && trip?.wait_until_ms ? clock(trip.wait_until_ms, zone) : null,
        ],
        ['Price', line(price, price && words(job.payment_method), job.reference)],
        ['Reason', booking?.cancellation_reason && sentence(reasonText(booking.cancellation_reason))],
    ];
}

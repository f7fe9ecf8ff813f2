// The list of jobs. It is one stop for the Tab key, and the arrow keys choose a job. A row is written
// again only if it has changed, so that 500 jobs cost little.

/** @import { LiveJob } from '../dev/types' */

import { h, show } from '../dom.js';
import { glyph } from '../icons.js';
import { country, duration, money, number, sentence, words } from '../format.js';
import { emergencyNote } from '../incidents.js';
import { labelOf, zoneOf } from '../names.js';
import { empty } from '../ui.js';
import { addressOf, carNote, groupOf, isLate, kindsOf, nameIn, STATUSES, UNFINISHED } from './jobs.js';
import { clock, dayOf } from './when.js';

const GROUPS = [...new Set([UNFINISHED, ...Object.values(STATUSES).map(({ group }) => group)])];
/** How many rows each key moves. @type {Record<string, number>} */
const STEPS = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, End: Infinity, Home: -Infinity };
/** The statuses of payments that a dispatcher should know. @type {Record<string, string>} */
const PAYMENTS = {
    PAID: 'paid',
    PENDING: 'due',
    PROCESSING: 'charging',
    FAILED: 'not paid',
    WAITING: 'bill waits',
};

export class JobList {
    element = h('div', { class: 'jobs', role: 'listbox', tabindex: 0, 'aria-label': 'Jobs' });
    /** Stands in for the list while that is empty. */
    placeholder = h('div');
    /** The ids of the rows, from top to bottom. @type {string[]} */
    #order = [];
    /** @type {string | null} */
    #chosen = null;
    /** Each row, with what it was written from. @type {Map<string, { row: HTMLElement, source: string }>} */
    #rows = new Map();
    #groups = GROUPS.map((name) => {
        const count = h('span');
        const title = h('div', { class: 'group', 'aria-hidden': 'true' }, name, count);
        return { name, count, title, element: h('div', { role: 'group', 'aria-label': name }) };
    });
    #choose;

    /** @param {(id: string | null) => void} choose is called when the dispatcher chooses a job */
    constructor(choose) {
        this.#choose = choose;
        this.element.append(...this.#groups.map(({ element }) => element));
        this.element.addEventListener('keydown', (event) => {
            const step = STEPS[event.key];
            if (step === undefined) return;
            event.preventDefault();
            this.#move(step);
        });
        this.element.addEventListener('click', ({ target }) => {
            const row = target instanceof Element && target.closest('[role=option]');
            if (row) choose(row.id);
        });
    }

    /** Takes the focus, and chooses the most urgent job unless one in the list is chosen. */
    focus() {
        this.element.focus();
        this.#move(0);
    }

    /** @param {number} step in rows */
    #move(step) {
        const from = this.#order.indexOf(this.#chosen ?? '');
        const to = Math.max(0, Math.min(this.#order.length - 1, from + step));
        this.#choose(this.#order[to] ?? null);
    }

    /** Marks a job, and scrolls to it. @param {string | null} id */
    mark(id) {
        if (id === this.#chosen) return;
        this.#rows.get(this.#chosen ?? '')?.row.setAttribute('aria-selected', 'false');
        this.#chosen = id;
        this.#marked()?.scrollIntoView({ block: 'nearest' });
    }

    #marked() {
        const row = this.#rows.get(this.#chosen ?? '')?.row;
        row?.setAttribute('aria-selected', 'true');
        if (row) this.element.setAttribute('aria-activedescendant', row.id);
        else this.element.removeAttribute('aria-activedescendant');
        return row;
    }

    /**
     * @param {LiveJob[]} shown
     * @param {{ now: number, filter: string, day: string }} view
     * @param {(id: string) => string} reason why a late job has no car
     */
    draw(shown, { now, filter, day }, reason) {
        // Each row is a grid of its own, so all are told the length of the highest price.
        const [dearest] = shown.toSorted((a, b) => b.price_minor - a.price_minor);
        const length = dearest ? money(dearest.price_minor, dearest.currency).length : 0;
        this.element.style.setProperty('--price', `${length}ch`);
        this.element.classList.toggle('am-pm', country?.clock_hours === 12);
        const rows = new Map();
        const rowOf = (/** @type {LiveJob} */ job) => {
            const { booking_id: id } = job;
            const lack = job.car ? 'The car is late. Call the driver.' : reason(id) || 'No car yet.';
            const emergency = emergencyNote(job);
            const isUrgent = isLate(job, now) || !!job.unbilled_ride || !!job.car?.left_without_start;
            const why = emergency || (isUrgent ? carNote(job) || lack : '');
            const source = JSON.stringify([job, why, age(job, now), zoneOf(job.city_id)]);
            const known = this.#rows.get(id);
            const row = known?.row ?? h('div', { id, key: id, role: 'option', 'aria-selected': 'false' });
            if (known?.source !== source) {
                row.className = `job${emergency ? ' emergency' : why ? ' late' : ''}`;
                show(row, ...cells(job, now, why));
            }
            rows.set(id, { row, source });
            return row;
        };
        for (const { name, count, title, element } of this.#groups) {
            const own = shown.filter((job) => groupOf(job, now) === name).map(rowOf);
            element.hidden = own.length === 0;
            show(count, number(own.length));
            arrange(element, [title, ...own]);
        }
        this.#rows = rows;
        this.#order = [...rows.keys()];
        this.#marked();
        const none = filter
            ? empty('No job matches.')
            : day
              ? empty('No ride is booked for this day.')
              : empty('There are no jobs.', 'Bookings by phone and from the app appear here at once.');
        show(this.placeholder, shown.length ? null : none);
    }
}

/**
 * Makes these the children of an element. Those that are in their order already do not move, so the
 * browser need not lay them out again.
 * @param {Element} parent
 * @param {Element[]} children
 */
function arrange(parent, children) {
    const wanted = new Set(children);
    for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
    let next = parent.firstElementChild;
    for (const child of children) {
        if (child === next) next = child.nextElementSibling;
        else parent.insertBefore(child, next);
    }
}

/**
 * Returns how long a job has had its status, or how long until it is due.
 * @param {LiveJob} job
 * @param {number} now
 */
function age({ status, since_ms, pickup_at_ms, city_id }, now) {
    const isAhead = status === 'SCHEDULED' && pickup_at_ms;
    const s = Math.max(0, Math.floor((isAhead ? pickup_at_ms - now : now - since_ms) / 1_000));
    const minutes = s < 3_600 ? `${Math.floor(s / 60)} min` : duration(s);
    // A bare "2 min" beside "On the way" would read as an estimate.
    const elapsed = STATUSES[status].group === 'Ended' ? `${minutes} ago` : `for ${minutes}`;
    if (!isAhead) return s >= 60 ? elapsed : status === 'SEARCHING' ? `for ${s} s` : 'now';
    const day = dayOf(pickup_at_ms, now, zoneOf(city_id), 'short');
    return day === 'today' ? `In ${minutes}` : sentence(day);
}

/** @param {LiveJob} job @param {number} now @param {string} why it needs attention */
function cells(job, now, why) {
    const { status, car, passenger_name, rider_name, payment_status, price_minor } = job;
    const { group, shape, text } = STATUSES[status];
    const offered = status === 'SEARCHING' && job.offers > 0;
    const isWaiting = ['Needs a car', 'Car is coming', 'Later'].includes(group);
    const isUnpromised = job.promise_ended && status === 'SCHEDULED';
    const note = [
        why || carNote(job),
        isUnpromised && `Car ${job.call_sign} will not come. Any car may get this ride.`,
        job.sms_failed && isWaiting && 'Our SMS has failed. Call them.',
    ]
        .filter(Boolean)
        .join(' ');
    const paid = PAYMENTS[payment_status ?? ''];
    const cell = (/** @type {string} */ name, /** @type {import('../dom.js').Child[][]} */ ...lines) =>
        h('div', { class: name }, ...lines.map((line) => h('div', ...line)));
    return [
        h(
            job.pickup_at_ms ? 'strong' : 'span',
            clock(job.pickup_at_ms ?? job.created_at_ms, zoneOf(job.city_id)),
        ),
        cell('who', [nameIn(job)], [passenger_name ? rider_name : job.phone]),
        cell(
            'where',
            [addressOf(job.pickup)],
            [...kindsOf(job).map((kind) => h('em', kind)), `→ ${addressOf(job.destination)}`],
        ),
        cell(
            'status',
            status === 'SCHEDULED'
                ? [glyph(shape), age(job, now)]
                : [glyph(why ? 'W' : shape), offered ? 'Offered' : text, h('small', age(job, now))],
            car
                ? [h('b', car.call_sign || car.plate), car.driver_name]
                : job.call_sign
                  ? [h('b', job.call_sign), job.promise_ended ? 'promise ended' : 'promised']
                  : [labelOf(job.vehicle_type)],
        ),
        cell(
            payment_status === 'FAILED' ? 'price bad' : 'price',
            [price_minor ? money(price_minor, job.currency) : '–'],
            [price_minor ? (paid ?? words(job.payment_method)) : ''],
        ),
        note && h('div', { class: 'why' }, note),
    ];
}

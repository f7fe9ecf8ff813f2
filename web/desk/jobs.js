// The jobs that the desk knows, and the words for them.

/** @import { LiveJob, LiveJobs } from '../dev/types' */

import { some } from '../format.js';
import { unbilledText } from '../reasons.js';
import { DAY_MS } from '../zones.js';
import { dateOf } from './when.js';

/** How long a job stays while its partition does not respond, in milliseconds. */
const KEPT_MS = 60_000;

/**
 * For each status: its group in the list, its shape as on the map, and its name.
 * @type {Record<LiveJob['status'], { group: string, shape: string, text: string }>}
 */
export const STATUSES = {
    SEARCHING: { group: 'Needs a car', shape: 'O', text: 'Searching' },
    EXPIRED: { group: 'Needs a car', shape: 'W', text: 'Search ended' },
    ASSIGNED: { group: 'Car is coming', shape: 'P', text: 'On the way' },
    ARRIVED: { group: 'Car is coming', shape: 'P', text: 'At the pickup' },
    IN_PROGRESS: { group: 'On board', shape: 'R', text: 'On board' },
    SCHEDULED: { group: 'Later', shape: 'off', text: 'For later' },
    COMPLETED: { group: 'Ended', shape: 'done', text: 'Completed' },
    CANCELLED: { group: 'Ended', shape: 'off', text: 'Cancelled' },
};

/** The group of ended jobs that a driver has driven without a bill. */
export const UNFINISHED = 'Waiting for the driver';

export class Jobs {
    /** The most urgent first. @type {LiveJob[]} */
    all = [];
    /** The rides for later of all days, as they were last read. @type {LiveJob[]} */
    later = [];
    /** What the nodes have found for the filter while the stream had too many jobs. @type {LiveJob[]} */
    found = [];
    /** The node's time of the last event. The browser's clock may be wrong. */
    now = 0;
    partial = false;
    more = false;
    /** When each job was last in an event. @type {Map<string, number>} */
    #heard = new Map();

    /**
     * Takes an event. While a partition has no leader, its jobs stay where they were, so that none seems
     * to be done.
     * @param {LiveJobs} event
     */
    take({ at_ms, partial, more, jobs }) {
        const heard = new Map(jobs.map(({ booking_id }) => [booking_id, at_ms]));
        const replaced = new Set(jobs.map(({ replaces }) => replaces));
        const all = [...jobs];
        for (const [place, job] of partial ? this.all.entries() : []) {
            const { booking_id: id } = job;
            const last = this.#heard.get(id) ?? 0;
            if (heard.has(id) || replaced.has(id) || at_ms - last > KEPT_MS) continue;
            heard.set(id, last);
            all.splice(place, 0, job);
        }
        this.#heard = heard;
        Object.assign(this, { all, now: at_ms, partial, more });
    }

    /** Returns a job, or the one that has replaced it. @param {string | null} id */
    find(id) {
        const all = id ? this.#withLater() : [];
        return all.find((job) => job.booking_id === id) ?? all.find((job) => job.replaces === id);
    }

    /**
     * Returns the jobs for the list. A filter searches all days. A day replaces the next 24 hours under
     * Later, and hides no other job.
     * @param {{ filter: string, day: string, zone: string | undefined }} view
     */
    listed({ filter, day, zone }) {
        if (filter) return this.#withLater().filter((job) => matches(job, filter));
        if (!day) return this.all;
        return this.#withLater().filter(
            (job) => groupOf(job, this.now) !== 'Later' || dateOf(job.pickup_at_ms ?? 0, zone) === day,
        );
    }

    /** Adds the rides that the stream leaves out. About all others, the stream knows better. */
    #withLater() {
        const live = new Set(this.all.flatMap(({ booking_id, replaces }) => [booking_id, replaces]));
        const found = this.more ? this.found.filter((job) => !live.has(job.booking_id)) : [];
        for (const job of found) live.add(job.booking_id);
        const from = this.now + (this.more ? 0 : DAY_MS);
        const others = this.later.filter(
            (job) => !live.has(job.booking_id) && (job.pickup_at_ms ?? 0) > from,
        );
        return [...this.all, ...found, ...others];
    }
}

/**
 * Returns true if a job has waited too long for a car, or for its car to arrive.
 * @param {LiveJob} job
 * @param {number} now
 */
export const isLate = ({ status, late_at_ms }, now) =>
    status === 'EXPIRED' || now >= (late_at_ms ?? Infinity);

/** @param {LiveJob} job */
const isCashDue = ({ payment_method, payment_status }) =>
    payment_method === 'CASH' && payment_status === 'PENDING';
/** Most drivers report within two minutes. @param {LiveJob} job @param {number} now */
const isCashOverdue = (job, now) => isCashDue(job) && now - job.since_ms > 120_000;

/** Returns a job's group in the list. @param {LiveJob} job @param {number} now */
export function groupOf(job, now) {
    const { group } = STATUSES[isLate(job, now) ? 'SEARCHING' : job.status];
    return group === 'Ended' && (job.unbilled_ride || isCashOverdue(job, now)) ? UNFINISHED : group;
}

/** Returns what a dispatcher must know about a job's car. Empty if it is as expected. @param {LiveJob} job */
export function carNote(job) {
    const { car, unbilled_ride } = job;
    if (unbilled_ride) return unbilledText(unbilled_ride);
    if (isCashDue(job)) return 'The car gets no offers until its driver or you report the cash.';
    if (car?.left_without_start)
        return 'The car has left the pickup without Start. The passenger may be in it.';
    if (!car?.silent) return '';
    const minutes = Math.floor((car.position_age_sec ?? 0) / 60);
    return `The driver's phone has been silent for ${minutes > 1 ? `${minutes} minutes` : 'over a minute'}.`;
}

/** Returns the name of the person who rides. @param {LiveJob} job */
export const nameIn = ({ passenger_name, rider_name }) => passenger_name || rider_name || 'Erased rider';

/**
 * Returns what tells a ride from a plain one.
 * @param {{ hail?: boolean, share?: boolean, delivery?: unknown, stops: number }} ride
 */
export const kindsOf = ({ hail, share, delivery, stops }) =>
    [
        hail ? 'hail' : '',
        share ? 'shared' : '',
        delivery ? 'parcel' : '',
        stops ? some(stops, 'stop') : '',
    ].filter(Boolean);

/**
 * Returns a place as text.
 * @param {{ lat: number, lng: number, address?: string | null, unknown?: boolean }} place
 */
export const addressOf = ({ lat, lng, address, unknown }) =>
    unknown ? 'No destination' : address || `${lat.toFixed(4)}, ${lng.toFixed(4)}`;

/**
 * Returns true if a job has all words of a filter. Phone numbers match however they are spaced. The nodes
 * apply the same rule, in `domain/src/admin/desk.rs`.
 * @param {LiveJob} job
 * @param {string} filter
 */
export function matches(job, filter) {
    if (!filter) return true;
    const { rider_name, passenger_name, phone, reference, pickup, destination, car } = job;
    const people = [rider_name, passenger_name, phone?.replace(/\D/g, ''), phone, reference];
    const cars = [job.call_sign, car?.call_sign, car?.plate, car?.driver_name];
    const text = folded([...people, pickup.address, destination.address, ...cars].join(' '));
    return folded(filter)
        .split(/\s+/)
        .every((word) => text.includes(word.replace(/^0+(?=\d+$)/, '')));
}

/** Returns a text in lower case and without accents. @param {string} text */
const folded = (text) => text.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase();

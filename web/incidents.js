// Emergencies that are not closed. Every page shows how many there are, so the tab always reads them.

/** @import { Incident, IncidentDetails, LiveJob } from './dev/types' */

import { config, get, Refusal, sleep } from './api.js';
import { sentence, words } from './format.js';
import { url } from './url.js';

/** How often the tab reads them, in milliseconds. The request is short, so it keeps no connection. */
const AGAIN_MS = 1_000;
const AFTER_FAILURE_MS = 3_000;
/** How long a node may take to respond, in milliseconds. It has the emergencies in memory. */
export const RESPONSE_TIMEOUT_MS = 5_000;
/** The order in which people read them. @type {Record<string, number>} */
const ORDER = { OPEN: 0, ACKNOWLEDGED: 1 };

/** @type {Incident[]} */
let known = [];
/** Why the last request had no response. @type {unknown} */
let failed = null;
/** @type {Set<() => void>} */
const listeners = new Set();

/**
 * Returns those that nobody has taken over first. A stranger can fill the list without a token, so
 * callers who are signed in come before the others.
 * @param {Incident[]} incidents
 */
export const byUrgency = (incidents) =>
    [...incidents].sort(
        (a, b) =>
            (ORDER[a.state] ?? 2) - (ORDER[b.state] ?? 2) ||
            Number(b.verified) - Number(a.verified) ||
            b.raised_at_ms - a.raised_at_ms,
    );

/** Returns the emergencies, and why they may be old. */
export const openIncidents = () => ({ incidents: known, failed });

/** Returns those that need a banner and a mark on the map. The demo's run resolves its own. */
export const alarmingIncidents = () => (config.demo && !config.visitor ? [] : known);

/**
 * Calls a function now, and after each change.
 * @param {AbortSignal} signal ends the calls
 * @param {() => void} changed
 */
export function onIncidents(signal, changed) {
    listeners.add(changed);
    signal.addEventListener('abort', () => listeners.delete(changed));
    changed();
}

/** Reads the emergencies for as long as the tab is open. */
export async function watchIncidents() {
    for (;;) {
        try {
            /** @type {Incident[]} */
            const incidents = (
                await get(url('/v1/sos'), { retry_timeout_ms: 0, response_timeout_ms: RESPONSE_TIMEOUT_MS })
            ).incidents;
            known = byUrgency(incidents);
            failed = null;
        } catch (error) {
            // This role sees no emergencies.
            if (error instanceof Refusal && error.problem.status === 403) return;
            failed = error;
        }
        for (const changed of listeners) changed();
        await sleep(failed ? AFTER_FAILURE_MS : AGAIN_MS);
    }
}

/** Returns what the desk says about a job whose rider or driver has called. @param {LiveJob} job */
export function emergencyNote({ car, rider_id, status }) {
    // The emergency may follow a car that this job has lost, so its rider counts too.
    const isUnderWay = ['SEARCHING', 'ASSIGNED', 'ARRIVED', 'IN_PROGRESS'].includes(status);
    const calls = known.filter(
        (call) =>
            (call.trip_id && call.trip_id === car?.trip_id) || (isUnderWay && call.rider_id === rider_id),
    );
    if (calls.some(({ driver_id }) => !driver_id))
        return 'Emergency: the rider may be in danger. Do not tell the driver.';
    return calls.length ? 'Emergency: the driver has pressed the button.' : '';
}

/** Returns the name of the caller, or what is known instead. @param {Incident} incident */
export const callerOf = ({ name, rider_id, driver_id }) =>
    name || (rider_id ? 'A rider' : driver_id ? 'A driver' : 'Unknown caller');

/** Returns the place in words. @param {Incident['address']} address */
export function placeOf(address) {
    if (!address) return 'unknown';
    const { street, between = [], town, plus_code } = address;
    const near = street && between.length > 0 && `near ${between.join(' and ')}`;
    return [street ?? plus_code, near, town].filter(Boolean).join(', ');
}

/** Whom the cluster informs. @type {Record<string, string>} */
const INFORMED = {
    INFORM_CENTRE: 'dispatch centre',
    INFORM_CONTACT: 'emergency contact',
    INFORM_SUPPORT: 'support contact',
};
/** What only a person can do. @type {Record<string, string>} */
const TASKS = {
    CHECK_CALLER: 'find out whether the caller needs help',
    FIND_CALLER: 'find the caller, whose phone is silent',
    CALL_CENTRE: 'call the emergency number',
    CALL_CONTACTS: 'call the emergency contacts who got no SMS',
};

/**
 * Returns what became of a message or of a task, and who did it. A task that waits must not look like
 * a call that was made.
 * @param {IncidentDetails['deliveries'][number]} delivery
 * @returns {{ by: string, text: string }}
 */
export function delivered({ node, action, recipient, outcome, detail, update }) {
    const task = TASKS[action];
    if (task) {
        const isDone = outcome === 'CONFIRMED';
        return { by: (isDone && detail) || node, text: `${isDone ? 'Done' : 'To do'}: ${task}.` };
    }
    const whom = `${INFORMED[action] ?? words(action)} ${recipient}`.trim();
    /** @type {Record<string, string>} */
    const texts = {
        FAILED: `The ${update ? 'latest update' : 'message'} to ${whom} failed${detail ? `: ${detail}` : ''}.`,
        SENT: `Message sent to ${whom}.`,
        CONFIRMED: `${sentence(whom)} has confirmed${update ? ' the latest update' : ''}.`,
    };
    return { by: node, text: texts[outcome] ?? `${sentence(whom)}: ${words(outcome)}.` };
}

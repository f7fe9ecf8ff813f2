// What a dispatcher has begun, or has not got to yet: the input of the form, earlier input that an edit has
// pushed aside, and the calls that wait. All of it outlasts a reload.

/** @import { Booking, Trip } from '../dev/types' */
/** @import { Draft } from './draft.js' */

import { tabValue } from '../tab-store.js';

/**
 * The booking that the form changes. `before` is the first input, without stops and destination.
 * @typedef {{ booking: Booking, trip: Trip | null, before?: string, isChanged?: boolean }} Edited
 */
/**
 * All input of the form. `texts` has what was typed for places that are not chosen yet.
 * @typedef {{ draft: Draft, caller: string, rider?: string | undefined, edited?: Edited | null,
 *     texts?: string[] }} Start
 */

/** The most calls that wait. Whoever called before those has hung up. */
const CALLS_MAX = 5;

const stored = tabValue('desk', {
    current: /** @type {Start | null} */ (null),
    aside: /** @type {Start[]} */ ([]),
    calls: /** @type {string[]} */ ([]),
});

/** Sends `change` when calls or drafts come or go, and `open` when the form is to show another draft. */
export const drafts = new EventTarget();

/** @param {string} event */
function save(event) {
    stored.save();
    drafts.dispatchEvent(new Event(event));
}

export const currentDraft = () => stored.value.current;
export const draftsAside = () => stored.value.aside.length;
/** Returns the numbers that wait, the oldest first. */
export const waitingCalls = () => stored.value.calls;

/** @param {Start | null} start `null` if the form is empty, or its input has been sent */
export function keepDraft(start) {
    stored.value.current = start;
    stored.save();
}

/**
 * Deletes a draft that is being sent, also if another one has pushed it aside.
 * @param {Start | null} start
 */
export function dropDraft(start) {
    const { value } = stored;
    if (value.current === start) value.current = null;
    value.aside = value.aside.filter((other) => other !== start);
    stored.save();
}

/** Makes room for a draft that was refused, which the form still has. @param {Start | null} refused */
export function setAside(refused) {
    dropDraft(refused);
    const { current, aside } = stored.value;
    if (current) aside.push(current);
    keepDraft(null);
}

/**
 * Puts a draft into the form. What was there returns afterwards, unless it is an edit of the same booking, or
 * one in which nothing has changed.
 * @param {Start} start
 */
export function openDraft(start) {
    const { current, aside } = stored.value;
    const { edited } = current ?? {};
    const isOutdated = edited && edited.booking.booking_id === start.edited?.booking.booking_id;
    if (current && !isOutdated && (!edited || edited.isChanged)) aside.push(current);
    stored.value.current = start;
    save('open');
}

/**
 * Returns what the form has next: a draft that was pushed aside, or else the caller who has waited longest.
 */
export function nextDraft() {
    const { aside, calls } = stored.value;
    const draft = { places: [null, null], values: {} };
    const isAny = aside.length + calls.length > 0;
    const next = aside.pop() ?? { draft, caller: calls.shift() ?? '' };
    stored.value.current = isAny ? next : null;
    save('change');
    return next;
}

/**
 * Notes the call in an address such as `#/desk?caller=NUMBER`, which a softphone opens. Returns false if the
 * address is no call.
 * @param {string} hash
 */
export function noteCall(hash) {
    const [page, search] = hash.split('?');
    // An unescaped plus sign arrives as a space.
    const number = new URLSearchParams(search).get('caller')?.replace(/^ /, '+');
    if (page !== '#/desk' || !number) return false;
    const { calls } = stored.value;
    if (!calls.includes(number)) calls.push(number);
    calls.splice(0, calls.length - CALLS_MAX);
    save('change');
    return true;
}

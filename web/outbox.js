// Bookings on their way to the cluster. Each is stored with its idempotency key before it is sent, and is
// repeated with that key until the cluster decides, also on another page and after a reload. So it is applied
// once, and a dispatcher can take the next call meanwhile.

/** @import { Start } from './desk/drafts.js' */

import { Refusal, request, sleep } from './api.js';
import { tabValue } from './tab-store.js';
import { Url } from './url.js';

/**
 * One request. If it is refused, the form takes `when` for the rides that are left.
 * @typedef {{ method: string, path: string, body: unknown, headers: Record<string, string>, key: string,
 *     when?: string }} Step
 */
/**
 * @typedef {object} Order what one press of Book or Save sends
 * @property {string} what names it in a sentence
 * @property {Step[]} steps
 * @property {number} done how many steps have succeeded
 * @property {Start} start the input of the form
 * @property {number} until_ms from then on, only a person sends it again, because a car would be a surprise
 * @property {string} [refusal] why the cluster has refused it
 */

/** How long an order is repeated without being asked for, in milliseconds. */
export const REPEAT_MS = 600_000;
/** How long a try waits for a node, and the pause before the next one. An election takes a second. */
const TRY_MS = 3_000;

const stored = tabValue('outbox', /** @type {Order[]} */ ([]));
/** The orders that their form still waits for. @type {Set<Order>} */
const awaited = new Set();
/** The orders that are being repeated, each with what ends its pause. @type {Map<Order, AbortController>} */
const repeated = new Map();

/** Sends `change` when {@link unconfirmed} has changed, and `booked` with the order as its `detail`. */
export const outbox = new EventTarget();

/** Returns the orders that no form waits for, and that have not succeeded. */
export const unconfirmed = () => stored.value.filter((order) => !awaited.has(order));

function save() {
    stored.save();
    outbox.dispatchEvent(new Event('change'));
}

/** @param {unknown} error */
const isUndecided = (error) => error instanceof Refusal && error.problem.retryable === true;

/** @param {Order} order */
export function forget(order) {
    if (stored.value.includes(order)) stored.value.splice(stored.value.indexOf(order), 1);
    save();
}

/** Sends the steps that are left, and returns the last response. @param {Order} order */
async function tryOnce(order) {
    let response;
    for (const { method, path, body, headers, key } of order.steps.slice(order.done)) {
        response = await request(method, new Url(path), { body, headers, key, retry_timeout_ms: TRY_MS });
        order.done += 1;
        stored.save();
    }
    return response;
}

/**
 * Stores an order and sends it. Returns the last response, or throws the refusal. If no node decides at once,
 * it returns `undefined`, and the order is repeated.
 * @param {Order} order
 * @param {AbortSignal} visit ends when the form is gone. A refusal then stays among the unconfirmed orders
 * @returns {Promise<any>}
 */
export async function submit(order, visit) {
    stored.value.push(order);
    awaited.add(order);
    save();
    try {
        const response = await tryOnce(order);
        forget(order);
        return response;
    } catch (error) {
        if (isUndecided(error) || visit.aborted) return void repeat(order);
        forget(order);
        throw error;
    } finally {
        awaited.delete(order);
        save();
    }
}

/** @param {Order} order */
async function repeat(order) {
    const isWanted = () => stored.value.includes(order) && !order.refusal && Date.now() < order.until_ms;
    for (let pause_ms = awaited.has(order) ? TRY_MS : 0; isWanted(); pause_ms = TRY_MS) {
        const hurry = new AbortController();
        repeated.set(order, hurry);
        await sleep(pause_ms, hurry.signal).catch(() => {});
        try {
            await tryOnce(order);
            forget(order);
            outbox.dispatchEvent(new CustomEvent('booked', { detail: order }));
        } catch (error) {
            if (!isUndecided(error)) order.refusal = error instanceof Error ? error.message : String(error);
        }
    }
    repeated.delete(order);
    save();
}

/** Sends an order again now. @param {Order} order */
export function sendAgain(order) {
    order.until_ms = Date.now() + REPEAT_MS;
    if (repeated.has(order)) repeated.get(order)?.abort();
    else void repeat(order);
    save();
}

/** Continues the orders that an earlier page has left. */
export function resumeOutbox() {
    for (const order of unconfirmed()) if (!repeated.has(order)) void repeat(order);
    save();
}

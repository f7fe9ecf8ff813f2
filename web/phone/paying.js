// Paying by card, with the bank's confirmation (3-D Secure) on the bank's own page. A page calls
// `payWithBank` when the payer taps, and `lookUpOnReturn` when it starts again. It needs no login, and stores
// nothing. Paying is no stored command, because its repeat after a reload would send the payer straight back
// to the bank.

import { newKey, sleep } from '../api.js';
import { isRetryable } from './network.js';

/** @typedef {{ status: string, client_secret?: string | null, redirect_url?: string | null }} Attempt */
/**
 * Sends a request about one payment.
 * @template T
 * @typedef {(action: 'pay' | 'look-up', options: { body: object, key?: string }) => Promise<T>} Post
 */

/** The backoff between look-ups, in milliseconds. A rider may send twelve a minute. */
const DELAY_MIN_MS = 2_000;
const DELAY_MAX_MS = 60_000;

/**
 * Returns the address of this page for the payment service. It lacks the fragment, which may hold a token.
 */
export const returnUrl = () => location.origin + location.pathname;

/** Leaves for a page of the payment service or the bank. @param {string} address */
export function leaveFor(address) {
    // After the button "Back", a browser shows this page again without starting it.
    addEventListener('pageshow', () => location.reload());
    location.assign(address);
}

/**
 * Charges the saved card, and returns the payment. It is `PROCESSING` only if the bank waits for the payer,
 * and the browser then leaves for the bank's page.
 * @template {Attempt} T
 * @param {Post<T>} post
 */
export async function payWithBank(post) {
    const begun = await post('pay', { body: { return_url: returnUrl() }, key: newKey() });
    const payment = hasResult(begun) ? begun : await pollResult(post);
    if (payment.redirect_url) leaveFor(payment.redirect_url);
    return payment;
}

/**
 * Returns the payment after a visit to the bank. It is `PROCESSING` only if the payer has given no answer
 * there.
 * @template {Attempt} T
 * @param {Post<T>} post
 */
export function lookUpOnReturn(post) {
    // Stripe puts the payment's secret into the query.
    history.replaceState(history.state, '', location.pathname + location.hash);
    return pollResult(post);
}

/** Returns true if the attempt has ended, or only the payer can continue it. @param {Attempt} payment */
const hasResult = ({ status, client_secret, redirect_url }) =>
    status !== 'PROCESSING' || !!client_secret || !!redirect_url;

/**
 * @template {Attempt} T
 * @param {Post<T>} post
 */
async function pollResult(post) {
    for (let delayMs = DELAY_MIN_MS; ; delayMs = Math.min(2 * delayMs, DELAY_MAX_MS)) {
        try {
            const payment = await post('look-up', { body: {} });
            if (hasResult(payment)) return payment;
        } catch (error) {
            if (!isRetryable(error)) throw error;
        }
        await sleep(delayMs);
    }
}

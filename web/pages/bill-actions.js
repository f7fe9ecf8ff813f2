// What staff can do with the bill of a ride: settle, collect, refund or raise it.

/** @import { Payment, Receipt, Trip } from '../dev/types' */
/** @import { change } from '../ui.js' */
/** What {@link change} asks. @typedef {Parameters<typeof change>[0]} Question */
/**
 * Something that staff can do now. `key` is its letter at the desk. `question` returns what to ask before,
 * or `null` if it has done all by itself.
 * @typedef {{ label: string, key: string, look?: string,
 *     question: () => Question | Promise<Question | null> }} Change
 */

import { get, Refusal, request } from '../api.js';
import { distance, minorOf, money, typed } from '../format.js';
import { reviewText } from '../reasons.js';
import { leftMinor } from '../receipt.js';
import { hasRole } from '../role.js';
import { REASON } from '../ui.js';
import { url } from '../url.js';

/** @type {(label: string, key: string, question: Change['question'], look?: string) => Change} */
export const button = (label, key, question, look = '') => ({ label, key, question, look });

/** Returns the field for the part of an amount that is for extras. @param {string} hint */
const extrasField = (hint) => ({ name: 'extras', label: 'Of that, tolls and extras', optional: true, hint });

/**
 * Returns what staff can do with a paid bill, with its raises, and with a tip after the ride.
 * @param {Payment} payment
 * @param {string} name of the rider
 * @param {Trip | null} trip
 * @param {Receipt | null} [receipt]
 * @returns {Change[]}
 */
export function paidChanges(payment, name, trip, receipt) {
    if (!hasRole('support')) return [];
    const possible = [];
    if (payment.processing_refund) possible.push(button('Give up the refund', 'G', () => abandonOf(payment)));
    else if (leftMinor(payment.total_minor, payment) > 0)
        possible.push(button('Refund', 'U', () => refundOf(payment, name, trip)));
    possible.push(...raiseChanges(payment, name, receipt));
    const tip = receipt?.late_tip;
    for (const added of [...(receipt?.raises ?? []), ...(tip ? [tip] : [])]) {
        if (added.status !== 'PAID' || leftMinor(added.amount_minor, added) <= 0) continue;
        const what = added === tip ? 'later tip' : 'raise';
        const label = `Refund the ${what} of ${money(added.amount_minor, payment.currency)}`;
        possible.push(button(label, '', async () => refundOf(await paymentOf(added), name, trip)));
    }
    return possible;
}

/** @type {(added: { payment_id: string }) => Promise<Payment>} */
const paymentOf = ({ payment_id: id }) => get(url('/v1/payments/{id}', { id }));

/**
 * Returns the raise of a paid bill, and the withdrawal of each raise that is not paid.
 * @param {Payment} payment
 * @param {string} name of the rider
 * @param {Receipt | null} [receipt]
 * @returns {Change[]}
 */
export function raiseChanges(payment, name, receipt) {
    if (!hasRole('support', 'accountant')) return [];
    const unpaid = (receipt?.raises ?? []).filter(({ status }) => status !== 'PAID');
    const withdrawals = unpaid.map((raise) => {
        const label = `Withdraw the raise of ${money(raise.amount_minor, payment.currency)}`;
        return button(label, '', async () => writeOff(await paymentOf(raise), name));
    });
    return [button('Raise the bill', 'I', () => raiseOf(payment, name)), ...withdrawals];
}

/**
 * Returns the refund of a sponsor's share, if a ride has one.
 * @param {Trip | null} trip
 * @param {Receipt | null} [receipt]
 * @returns {Change[]}
 */
export function shareChanges(trip, receipt) {
    const id = receipt?.sponsor_payment_id;
    if (!id || !hasRole('support')) return [];
    const question = async () => {
        const share = await get(url('/v1/payments/{id}', { id }));
        if (share.status === 'PAID') return refundOf(share, 'the sponsor', trip);
        throw new Refusal({ detail: 'The share is not paid. If it waits, settle it under Unpaid.' });
    };
    return [button("Refund the sponsor's share", '', question)];
}

/**
 * Returns what staff can do with an unpaid bill.
 * @param {Payment} payment
 * @param {string} name of the rider
 * @returns {Change[]}
 */
export function billChanges(payment, name) {
    const settle = button('Settle', 'S', () => settlementOf(payment, name));
    if (payment.sponsor)
        return hasRole('support', 'accountant') && payment.status === 'WAITING' ? [settle] : [];
    const cash = button('Paid in cash', 'P', () => recordCash(payment, name));
    const giveUp = button(payment.raise ? 'Withdraw' : 'Write off', 'W', () => writeOff(payment, name));
    const mayObject = ['WAITING', 'FAILED'].includes(payment.status) && !payment.objected;
    const object = mayObject ? [button('Record objection', 'O', () => objectionOf(payment, name))] : [];
    /** @type {Record<string, Change[]>} */
    const byStatus = {
        WAITING: [settle, cash, ...object],
        FAILED: [settle, cash, giveUp, ...object],
        PROCESSING: [cash, giveUp],
    };
    if (!hasRole('support', 'accountant')) return object;
    const possible = byStatus[payment.status] ?? [];
    // Only its payer can accept a raise.
    return payment.raise && possible.length ? [cash, giveUp] : possible;
}

/** @param {Payment} payment @param {string} name of the rider @returns {Question} */
function objectionOf({ payment_id, status, total_minor, currency }, name) {
    return {
        title: `Does ${name} object to ${money(total_minor, currency)}?`,
        text:
            status === 'FAILED'
                ? 'The bill then leads the list of unpaid ones. It remains a debt until they pay it, or the office settles it.'
                : 'Nothing is then charged until they pay the bill, or the office settles it.',
        button: 'Record the objection',
        fields: [{ ...REASON, max: 280 }],
        run: ({ reason }) =>
            request('POST', url('/v1/payments/{id}/objection', { id: payment_id }), { body: { reason } }),
    };
}

/**
 * Returns the question what a payer is to pay, with the facts that the user may read.
 * @param {Payment} payment
 * @param {string} name
 * @returns {Promise<Question>}
 */
async function settlementOf(payment, name) {
    const { payment_id, trip_id, status, total_minor, currency } = payment;
    /** @type {Receipt | null} */
    const receipt = await get(url('/v1/trips/{id}/receipt', { id: trip_id })).catch(() => null);
    const summary = receipt?.trip_summary;
    const facts = [
        reviewText(payment.review_reason),
        summary && `Quote: ${quotedText(summary, currency)}.`,
        summary && `Measured price: ${measuredText(summary, currency)}.`,
    ];
    const effect = status === 'WAITING' ? 'It is charged at once' : 'The rider then owes it';
    const hint = `The new total, from 0 to ${money(total_minor, currency)}. ${effect}, and tax and the driver's held share fall in proportion.`;
    const tolls_minor = receipt?.fare?.extras_minor ?? 0;
    const tollsHint = `The ride has ${money(tolls_minor, currency)}. Leave what you remove out of the amount above, too. It comes off the driver's share alone.`;
    const extras = tolls_minor ? [{ ...extrasField(tollsHint), label: 'Tolls and extras to remove' }] : [];
    return {
        title: `Settle the bill of ${name}?`,
        text: facts.filter(Boolean).join(' '),
        button: 'Settle the bill',
        fields: [{ name: 'amount', label: `Amount in ${currency}`, hint }, ...extras, REASON],
        run: async ({ amount, extras, reason }, key) => {
            const extras_minor = amountOf(extras, currency) ?? undefined;
            const body = { amount_minor: amountOf(amount, currency), extras_minor, reason };
            if (body.amount_minor === null || body.amount_minor > total_minor)
                throw new Refusal({ detail: `Enter an amount from 0 to ${typed(total_minor, currency)}.` });
            if (extras_minor) {
                const most_minor = Math.min(tolls_minor, total_minor);
                const rest_minor = total_minor - extras_minor;
                if (extras_minor > most_minor)
                    throw new Refusal({
                        detail: `You can remove at most ${money(most_minor, currency)} of tolls and extras.`,
                    });
                if (body.amount_minor > rest_minor)
                    throw new Refusal({
                        detail: `The amount is the new total. Without ${money(extras_minor, currency)} of tolls and extras, it is at most ${money(rest_minor, currency)}.`,
                    });
            }
            await request('POST', url('/v1/payments/{id}/settlement', { id: payment_id }), { body, key });
        },
    };
}

/**
 * Describes the quote that a bill was compared with.
 * @param {NonNullable<Trip['trip_summary']>} summary
 * @param {string} currency
 */
export const quotedText = ({ quoted_minor, quoted_m }, currency) =>
    typeof quoted_minor === 'number'
        ? money(quoted_minor, currency) + (quoted_m ? ` for ${distance(quoted_m)}` : '')
        : 'none';

/** @param {NonNullable<Trip['trip_summary']>} summary @param {string} currency */
export const measuredText = ({ measured_minor = 0, distance_km, assumed_m }, currency) =>
    `${money(measured_minor, currency)} for ${distance(distance_km * 1_000)}` +
    (assumed_m ? `, of which ${distance(assumed_m)} are assumed` : '');

/** @param {Payment} payment @param {string} name of the rider @returns {Question} */
function recordCash({ payment_id, total_minor, currency }, name) {
    return {
        title: `Has ${name} paid ${money(total_minor, currency)} in cash?`,
        text: 'The driver then gets their share, and no card is charged. Cash that the driver has is taken from their balance.',
        button: 'Record the payment',
        fields: [
            {
                name: 'received_by',
                label: 'Who has the money',
                value: 'OFFICE',
                options: [
                    ['OFFICE', 'The office'],
                    ['DRIVER', 'The driver'],
                ],
            },
        ],
        run: ({ received_by }) =>
            request('POST', url('/v1/payments/{id}/cash', { id: payment_id }), { body: { received_by } }),
    };
}

/** @param {Payment} payment @param {string} name of the rider @returns {Question} */
function writeOff({ payment_id, raise, total_minor, currency }, name) {
    return {
        title: raise ? 'Withdraw this raise?' : 'Write this payment off?',
        text: `${name} ${raise ? 'is no longer asked for' : 'no longer owes'} ${money(total_minor, currency)}. The card will not be charged.`,
        button: raise ? 'Withdraw the raise' : 'Write off',
        danger: true,
        run: () => request('POST', url('/v1/payments/{id}/write-off', { id: payment_id }), { body: {} }),
    };
}

/**
 * Returns the question before a refund, of all that is left or of a part. The driver can be debited with it.
 * @param {Payment} payment
 * @param {string} name of the rider
 * @param {Trip | null} [trip]
 * @returns {Question}
 */
export function refundOf(payment, name, trip) {
    const { payment_id, booking_id, rider_id, currency, card, payment_method, raise, tip } = payment;
    const left = leftMinor(payment.total_minor, payment);
    if (left <= 0) throw new Refusal({ detail: 'Nothing is left to refund.' });
    /** @type {Record<string, string>} */
    const ways = {
        ACCOUNT: "The account's bill falls by",
        WALLET: 'The wallet gets back',
        PROMOTION: 'The cost of the promotion falls by',
    };
    const withoutCard = ways[payment_method || (trip?.payment_method ?? '')] ?? 'You hand back';
    const debitField = { name: 'debit', label: 'Charge to the driver', optional: true };
    // Support may refund, but not change a balance.
    const mayDebit = trip && hasRole('accountant');
    /** What the refund has led to, while the debit is still to be made. It must not be made twice. */
    let said = '';
    let refund_minor = 0;
    /** @type {(values: Record<string, string>, key: string) => Promise<string>} */
    const refund = async ({ amount = '', extras, reason }, key) => {
        const amount_minor = minorOf(amount, currency);
        if (amount_minor === null)
            throw new Refusal({ detail: `Enter an amount such as ${typed(left, currency)}.` });
        const body = { amount_minor, extras_minor: amountOf(extras, currency) ?? undefined, reason };
        const { status } = await request('POST', url('/v1/payments/{id}/refunds', { id: payment_id }), {
            body,
            key,
        });
        const what = `The refund of ${money(amount_minor, currency)}`;
        if (status === 'REFUSED')
            throw new Refusal({ detail: `${what} was refused by the payment service.` });
        const result = `${what} is ${status !== 'REFUNDED' ? 'under way' : card ? 'done' : 'recorded'}.`;
        if (!reason) return result;
        const note = { body: { text: `${what}: ${reason}`, booking_id }, key: `${key}-note` };
        return request('POST', url('/v1/riders/{id}/notes', { id: rider_id }), note).then(
            () => result,
            () => `${result} Its reason could not be saved as a note.`,
        );
    };
    return {
        title: `Refund ${name}?`,
        text: `${card ? 'The card gets back' : withoutCard} this amount, at most ${money(left, currency)}.`,
        button: 'Refund',
        danger: true,
        fields: [
            { name: 'amount', label: `Amount in ${currency}`, value: typed(left, currency) },
            ...(raise || (!tip && trip?.fare?.extras_minor)
                ? [extrasField('This part takes back no tax.')]
                : []),
            ...(mayDebit
                ? [
                      {
                          ...debitField,
                          hint: 'At most the refund. Without an amount, the driver keeps the earnings.',
                      },
                  ]
                : []),
            { ...REASON, hint: 'It becomes a note about the rider.' },
        ],
        run: async (values, key) => {
            const amount_minor = amountOf(values.debit, currency);
            if (!said) refund_minor = minorOf(values.amount ?? '', currency) ?? Infinity;
            if (amount_minor && amount_minor > refund_minor) {
                const detail = `Charge the driver at most the refund of ${money(refund_minor, currency)}.`;
                throw new Refusal({ detail: `${said || 'Nothing was refunded.'} ${detail}` });
            }
            const result = said || (await refund(values, key));
            if (!trip || !amount_minor) return result;
            said = result;
            const body = {
                kind: 'DEBIT',
                amount_minor,
                currency,
                // The driver's statement outlasts the rider's erasure, so it must not have the reason.
                reason: `Refund of ${trip.trip_id}`,
            };
            const options = { body, key: `${key}-debit` };
            await request('POST', url('/v1/drivers/{id}/adjustments', { id: trip.driver_id }), options).catch(
                (error) => {
                    const detail = `${said} The charge to the driver has failed: ${error.message}`;
                    throw new Refusal({ ...error.problem, detail });
                },
            );
            return `${said} ${trip.driver.name} is charged ${money(amount_minor, currency)}.`;
        },
    };
}

/**
 * Returns an amount that was typed, in minor units; `null` for an empty field. Throws if it is no amount.
 * @param {string | undefined} text
 * @param {string} currency
 */
export function amountOf(text, currency) {
    const minor = text ? minorOf(text, currency) : null;
    if (text && minor === null)
        throw new Refusal({ detail: `Enter an amount such as ${typed(1_250, currency)}.` });
    return minor;
}

/** @param {Payment} payment @param {string} name of the rider @returns {Question} */
function raiseOf({ payment_id, currency }, name) {
    return {
        title: `Ask ${name} to pay more?`,
        text: 'They get a message. Nothing is charged unless they agree within 30 days.',
        button: 'Send the request',
        fields: [
            { name: 'amount', label: `Amount on top, in ${currency}`, hint: 'It includes its tax.' },
            extrasField('The driver gets all of this part, and it has no tax.'),
            { name: 'reason', label: 'Reason', hint: `${name} reads it.` },
        ],
        run: async ({ amount, extras, reason }, key) => {
            const [amount_minor, extras_minor] = [amount, extras].map((it) => amountOf(it, currency) ?? 0);
            const body = { amount_minor, extras_minor, reason };
            await request('POST', url('/v1/payments/{id}/raises', { id: payment_id }), { body, key });
            return `${name} is asked for ${money(amount_minor ?? 0, currency)}.`;
        },
    };
}

/** @param {Payment} payment @returns {Question} */
function abandonOf({ payment_id, processing_refund: refund }) {
    return {
        title: 'Give up the refund that is under way?',
        text: 'Do this only if the payment service has told you that it will not make it. Otherwise a second refund could pay the rider twice.',
        button: 'Give it up',
        danger: true,
        run: () =>
            request('POST', url('/v1/payments/{id}/abandon-refund', { id: payment_id }), {
                body: { refund },
            }),
    };
}

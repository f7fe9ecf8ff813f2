// Why a bill is not paid yet, in words for its payer. The rider's page and the page of a payment link share
// them.

import { h } from '../dom.js';
import { t } from '../texts.js';
import { field, when } from './parts.js';

/** @import { LinkedBill, Payment } from '../dev/types' */

/** @type {Record<string, string>} */
const REVIEWS = {
    ABOVE_QUOTE: t('It is more than twice the expected price.'),
    UNPROVEN: t('We could not confirm that the ride went as booked.'),
    ALLOWANCE: t('It is more than we charge in one day without asking you.'),
    LATE_RIDE: t(
        'The ride was cancelled, but its driver reports that you rode. If you did not, or paid in the car, object.',
    ),
};

/** @type {Record<string, string>} */
const FAILURES = {
    CARD_MISSING: t('You have no card.'),
    CARD_DECLINED: t('Your card was declined.'),
    CASH_NOT_PAID: t('The driver reports that they got no cash.'),
    AUTHENTICATION_REQUIRED: t('Your bank wants you to confirm the payment.'),
};

/** Returns true if the payer can object to a bill. @param {Payment | LinkedBill} bill */
export const mayObject = ({ status, objected }) => ['WAITING', 'FAILED'].includes(status) && !objected;

/** Says what an objection does. A failed bill remains a debt. @param {string} status of the bill */
const objectionEffect = (status) =>
    status === 'WAITING'
        ? t('Nothing is charged until the office has checked this bill.')
        : t('The office will check this bill. Until then, call the office to book a ride.');

/** The form of an objection. @param {string} status of the bill */
export const objectionFields = (status) => [
    h('p', objectionEffect(status)),
    field(t('What is wrong?'), 'reason', { maxlength: 280 }),
];

/**
 * Explains a bill that waits, has failed, or lacks the bank's confirmation.
 * @param {Payment | LinkedBill} bill
 */
export function unpaidText({ status, reason, review_reason, charge_at_ms, objected, raise_reason }) {
    if (raise_reason && status === 'WAITING') {
        const asked = t('The office asks you to pay this on top of a ride: “{reason}”.', {
            reason: raise_reason,
        });
        return `${asked} ${objected ? t('You have objected.') : ''} ${t('Nothing is charged unless you pay it.')}`;
    }
    if (objected && status !== 'PROCESSING') return `${t('You have objected.')} ${objectionEffect(status)}`;
    if (status === 'FAILED') return FAILURES[reason ?? ''] ?? t('The payment has failed.');
    if (status !== 'WAITING') return t('The payment is not confirmed yet.');
    const next = charge_at_ms
        ? t('Unless you object, we charge it at this time: {time}.', { time: when(charge_at_ms) })
        : t('Unless you pay it, the office will check it.');
    return `${REVIEWS[review_reason ?? ''] ?? ''} ${next}`;
}

// The printable receipt of a trip, for the console and the rider's page. `receipt.css` has its styles.

/** @import { Child } from './dom.js' */
/** @import { Receipt, Seller } from './dev/types' */
/** What has gone back to a payer. @typedef {{ refunded_minor?: number, disputed_minor?: number }} Returns */

import { h } from './dom.js';
import { dateAndTime, duration, lengthOfRide, money } from './format.js';
import { PAID } from './paid.js';
import { locale, t } from './texts.js';

/**
 * Returns the top of a printed page: what it is, and the firm.
 * @param {string} title
 * @param {Child} below
 * @param {Seller | null | undefined} seller
 */
export function letterhead(title, below, seller) {
    return h(
        'div',
        { class: 'letterhead' },
        h('div', h('h2', title), h('p', below)),
        seller
            ? h(
                  'p',
                  { class: 'seller' },
                  h('strong', seller.name),
                  seller.address ? h('span', seller.address) : null,
                  seller.tax_number
                      ? h('span', t('Tax number {number}', { number: seller.tax_number }))
                      : null,
              )
            : null,
    );
}

/**
 * Returns a row with a name and an amount.
 * @param {string} name
 * @param {number} minor
 * @param {string} currency
 * @param {string} [kind] its class
 */
export const amountRow = (name, minor, currency, kind) =>
    h('tr', { class: kind }, h('td', name), h('td', { class: 'number' }, money(minor, currency)));

/**
 * Returns the rows that add up to the total of a receipt. Those of 0 are left out.
 * @param {Receipt} receipt
 */
export function fareRows({ fare, cancellation_fee_minor, tax_bp = 0, currency }) {
    /** @type {[string, number | null | undefined][]} */
    const lines = fare
        ? [
              [t('Fare'), fare.agreed_minor],
              [t('Base fare'), fare.base_minor],
              [t('Distance'), fare.distance_minor],
              [t('Time'), fare.time_minor],
              [t('Pauses'), fare.paused_minor],
              [t('Surge'), fare.surge_minor],
              [t('Discount for sharing'), -(fare.discount_minor ?? 0)],
              [t('Up to the minimum fare'), fare.minimum_minor],
              [t('Waiting'), fare.waiting_minor],
              [t('Rounding'), fare.rounding_minor],
              [taxName(tax_bp), fare.tax_included ? 0 : fare.tax_minor],
              [t('Extras'), fare.extras_minor],
              [t('Tip'), fare.tip_minor],
              [t('Paid by a sponsor'), -(fare.sponsor_minor ?? 0)],
          ]
        : [[t('Cancellation fee'), cancellation_fee_minor]];
    return lines.flatMap(([name, minor]) => (minor ? [amountRow(name, minor, currency)] : []));
}

/** Returns the total of a bill before any reduction. @param {Receipt} receipt */
export const billedMinor = ({ fare, cancellation_fee_minor }) =>
    fare?.total_minor ?? cancellation_fee_minor ?? 0;

/** Returns true if the customer pays less than was billed. @param {Receipt} receipt */
const isCorrected = ({ fare, settled_minor, refunded_minor, disputed_minor, payment_status, tax_minor }) =>
    typeof settled_minor === 'number' ||
    !!refunded_minor ||
    !!disputed_minor ||
    payment_status === 'WRITTEN_OFF' ||
    (!!fare && tax_minor !== undefined && tax_minor !== fare.tax_minor);

/** Returns the row for the tax that a bill includes, unless a later row has it. @param {Receipt} receipt */
export function includedTaxRow(receipt) {
    const { fare, tax_minor, tax_bp = 0, currency } = receipt;
    const minor = fare ? fare.tax_included && fare.tax_minor : tax_minor;
    const name = t('{name}, included', { name: taxName(tax_bp) });
    return minor && !isCorrected(receipt) ? amountRow(name, minor, currency, 'aside') : null;
}

/**
 * Returns what is left of an amount. It is negative if a bank has taken back what was refunded already.
 * @param {number} minor
 * @param {Returns} returns
 */
export const leftMinor = (minor, { refunded_minor = 0, disputed_minor = 0 }) =>
    minor - refunded_minor - disputed_minor;

/**
 * Returns the rows for what has gone back of an amount, and for what is left.
 * @param {number} minor
 * @param {Returns} returns
 * @param {string} currency
 */
function returnRows(minor, returns, currency) {
    const { refunded_minor, disputed_minor } = returns;
    if (!refunded_minor && !disputed_minor) return [];
    const left = disputed_minor ? t('Paid in the end') : t('After the refund');
    return [
        !!refunded_minor && amountRow(t('Refunded'), -refunded_minor, currency),
        !!disputed_minor && amountRow(t('Taken back by the bank'), -disputed_minor, currency),
        amountRow(left, leftMinor(minor, returns), currency, 'total'),
    ];
}

/**
 * Returns the sum of a closed bill and of what was paid on top; `null` if nothing was.
 * @param {Receipt} receipt
 */
function paidInAllRow(receipt) {
    const { payment_status, total_minor, raises = [], late_tip, currency } = receipt;
    const added = [...raises, ...(late_tip ? [late_tip] : [])].filter(({ status }) => status === 'PAID');
    if (!added.length || !['PAID', 'WRITTEN_OFF'].includes(payment_status ?? '')) return null;
    const bill_minor = payment_status === 'PAID' ? leftMinor(total_minor, receipt) : 0;
    const minor = added.reduce((sum, it) => sum + leftMinor(it.amount_minor, it), bill_minor);
    return amountRow(t('Paid with all additions'), minor, currency, 'total');
}

/**
 * Returns the rows for what has changed since the bill: a settlement, a write-off, refunds, disputes, raises
 * and a tip. Each row for tax follows the amount that includes it.
 * @param {Receipt} receipt
 */
export function laterRows(receipt) {
    const { total_minor, settled_minor, tax_minor = 0, tax_bp = 0, late_tip, currency } = receipt;
    const isReduced = typeof settled_minor === 'number';
    const isWaived = receipt.payment_status === 'WRITTEN_OFF' && total_minor > 0;
    const tip = late_tip?.status === 'PAID' ? t('Tip after the ride') : t('Tip after the ride, not paid');
    const taxRow = (/** @type {number} */ minor) =>
        tax_bp > 0 && amountRow(t('{name}, included', { name: taxName(tax_bp) }), minor, currency, 'aside');
    const raises = (receipt.raises ?? []).flatMap((raise) => {
        const { status, reason, amount_minor, tax_minor } = raise;
        const name = status === 'PAID' ? t('Added later') : t('Added later, not paid');
        return [
            amountRow(reason ? `${name}: ${reason}` : name, amount_minor, currency),
            ...returnRows(amount_minor, raise, currency),
            tax_minor > 0 && taxRow(tax_minor),
        ];
    });
    return [
        isReduced && amountRow(t('Reduced by the office'), total_minor - billedMinor(receipt), currency),
        isReduced && amountRow(t('After the reduction'), total_minor, currency, 'total'),
        isWaived && amountRow(t('Waived'), -total_minor, currency),
        isWaived && amountRow(t('Paid in the end'), 0, currency, 'total'),
        ...returnRows(total_minor, receipt, currency),
        isCorrected(receipt) && taxRow(tax_minor),
        ...raises,
        late_tip && late_tip.status !== 'WRITTEN_OFF' && amountRow(tip, late_tip.amount_minor, currency),
        ...(late_tip ? returnRows(late_tip.amount_minor, late_tip, currency) : []),
        paidInAllRow(receipt),
    ];
}

/** @param {number} bp the rate in basis points */
const taxName = (bp) => t('Tax {rate} %', { rate: (bp / 100).toLocaleString(locale) });

/**
 * Returns a receipt as a sheet of paper. `window.print()` prints it without the page around it.
 * @param {Receipt} receipt
 */
export function receiptView(receipt) {
    const { currency, trip_summary: summary, country = null } = receipt;
    const when = dateAndTime(receipt.started_at_ms ?? receipt.ended_at_ms, receipt.time_zone, country);
    const isPaid = receipt.payment_status === 'PAID';
    const how = receipt.disputed_minor
        ? t('Paid by card, then disputed')
        : PAID[receipt.payment_method ?? ''];
    const paid = isPaid ? (how ?? t('Paid')) : t('Not paid yet');
    const isCollected = receipt.payment_method && billedMinor(receipt) > 0;
    /** @type {[string, Child][]} */
    const facts = [
        [t('Customer'), receipt.rider],
        [t('Reference'), receipt.reference],
        [t('From'), receipt.pickup.address],
        [t('To'), receipt.destination.address],
        [
            t('Ride'),
            summary &&
                `${lengthOfRide(summary.distance_km * 1_000, country)}, ${duration(summary.duration_sec)}`,
        ],
        [t('Driver'), [receipt.driver, receipt.plate].filter(Boolean).join(', ')],
        [t('Payment'), isCollected && (receipt.payment_status === 'WRITTEN_OFF' ? t('Waived') : paid)],
        [t('Number on the slip'), receipt.terminal_slip],
    ];
    return h(
        'article',
        { class: 'receipt paper' },
        letterhead(t('Receipt'), when, receipt.seller),
        h('dl', ...facts.flatMap(([name, value]) => (value ? [h('dt', name), h('dd', value)] : []))),
        h(
            'table',
            h(
                'tbody',
                ...fareRows(receipt),
                amountRow(t('Total'), billedMinor(receipt), currency, 'total'),
                includedTaxRow(receipt),
                ...laterRows(receipt),
            ),
        ),
        h(
            'p',
            { class: 'small-print' },
            t('Trip {id}. This receipt is not a fiscal invoice.', { id: receipt.trip_id }),
        ),
    );
}

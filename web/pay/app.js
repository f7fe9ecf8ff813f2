// The page of a payment link. It shows one bill to its payer, who can pay it or object without signing in.

import { Refusal, request } from '../api.js';
import { h, show } from '../dom.js';
import { distance, duration, money } from '../format.js';
import { mayObject, objectionFields, unpaidText } from '../phone/bill.js';
import {
    actions,
    button,
    city,
    dotted,
    lead,
    note,
    officeLink,
    progress,
    total,
    warning,
    when,
} from '../phone/parts.js';
import { leaveFor, lookUpOnReturn, payWithBank, returnUrl } from '../phone/paying.js';
import { t } from '../texts.js';
import { url } from '../url.js';

/** @import { Child } from '../dom.js' */
/** @import { LinkedBill } from '../dev/types' */

/** The bank must not learn the token, so the address to which it returns has none, and this tab keeps it. */
const TOKEN = 'hansom.pay.token';
/** The provider's reference of the card that the payer has left to enter. */
const SETUP = 'hansom.pay.setup';
const token = location.hash.slice(1) || (sessionStorage.getItem(TOKEN) ?? '');
sessionStorage.setItem(TOKEN, token);
history.replaceState(null, '', `${location.pathname}#${token}`);

const access = { anonymous: true, headers: { Authorization: `Bearer ${encodeURIComponent(token)}` } };
const sheet = h('section', { class: 'sheet', 'aria-live': 'polite' });
/** @type {LinkedBill | undefined} */
let shown;

/**
 * @param {'pay' | 'look-up' | 'objection'} action
 * @param {{ body: object }} options
 * @returns {Promise<LinkedBill>}
 */
const post = (action, options) =>
    request('POST', url(`/v1/payment-link/${action}`), { ...options, ...access });

/** Reads the bill, and waits for the result of a charge that is under way. */
async function read() {
    shown = /** @type {LinkedBill} */ (await request('GET', url('/v1/payment-link'), access));
    if (shown.status !== 'PROCESSING') return shown;
    draw(note(t('Paying…')));
    return lookUpOnReturn(post);
}

/** Leaves for the provider's page, on which the payer enters a card for this bill. */
async function enterCard() {
    const body = { return_url: returnUrl() };
    const checkout = await request('POST', url('/v1/payment-link/checkout'), { body, ...access });
    sessionStorage.setItem(SETUP, checkout.setup);
    leaveFor(checkout.url);
    return read();
}

/** Pays with the card that the payer has just entered, if they have. */
async function begin() {
    const setup = sessionStorage.getItem(SETUP);
    sessionStorage.removeItem(SETUP);
    const bill = await read();
    if (!setup) return bill;
    return payWithBank((action, { body, ...rest }) =>
        post(action, { ...rest, body: action === 'pay' ? { ...body, setup } : body }),
    );
}

/** @param {LinkedBill} bill @returns {Child[]} */
function details(bill) {
    const { total_minor, billed_minor, quoted_minor, extras_minor, tip_minor, distance_m, duration_sec } =
        bill;
    city.time_zone = bill.time_zone;
    const amount = (/** @type {number} */ minor) => ({ amount: money(minor, bill.currency) });
    const parts = dotted(
        bill.is_fee ? t('Cancellation fee') : !!quoted_minor && t('{amount} expected', amount(quoted_minor)),
        !!extras_minor && t('{amount} extras', amount(extras_minor)),
        !!tip_minor && t('{amount} tip', amount(tip_minor)),
        total_minor < billed_minor && t('reduced from {amount}', amount(billed_minor)),
    );
    const ride = dotted(
        when(bill.ended_at_ms),
        !!distance_m && distance(distance_m),
        !!duration_sec && duration(duration_sec),
    );
    return [
        lead(t('Your bill'), ride),
        h(
            'ol',
            { class: 'stops' },
            bill.pickup_address && h('li', { class: 'pickup' }, bill.pickup_address),
            bill.destination_address && h('li', { class: 'destination' }, bill.destination_address),
        ),
        total(money(total_minor, bill.currency), parts),
    ];
}

/** Returns the state of the bill, and what its payer can do. @param {LinkedBill} bill @returns {Child[]} */
function choices(bill) {
    const { status, payment_method } = bill;
    if (status === 'PAID') return [note(t('This bill is paid. Thank you.'))];
    if (status === 'WRITTEN_OFF') return [note(t('You do not have to pay this bill.'))];
    const label = { WALLET: t('Pay from your wallet'), ACCOUNT: t('Charge it to the account') }[
        payment_method
    ];
    const object = () => draw(objectionForm(bill));
    return [
        (status === 'FAILED' ? warning : note)(unpaidText(bill)),
        actions(
            mayObject(bill) && button(t('Object'), object),
            button(label ?? t('Pay by card'), () => run(() => payWithBank(post)), 'main'),
        ),
        !label && !!bill.card && button(t('Use another card'), () => run(enterCard)),
    ];
}

/** @param {LinkedBill} bill */
function objectionForm(bill) {
    const onsubmit = (/** @type {SubmitEvent} */ event) => {
        event.preventDefault();
        const reason = new FormData(/** @type {HTMLFormElement} */ (event.target)).get('reason');
        void run(() => post('objection', { body: { reason } }));
    };
    return h(
        'form',
        { class: 'stack', onsubmit },
        ...objectionFields(bill.status),
        actions(
            button(t('Back'), () => draw(...choices(bill))),
            button(t('Yes, object'), () => {}, 'main', { type: 'submit' }),
        ),
    );
}

/** @param {Child[]} state */
function draw(...state) {
    show(sheet, ...(shown ? details(shown) : [lead(t('Your bill'))]), ...state, officeLink(shown?.seller));
}

/**
 * Shows the bill after a step, or why that has failed.
 * @param {() => Promise<LinkedBill>} step
 * @returns {Promise<void>}
 */
async function run(step) {
    draw(progress());
    try {
        shown = await step();
        draw(...choices(shown));
    } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        const { code, status } = error.problem;
        // The last one means that the payer has left the provider's page without a card.
        if (['BILL_DECIDED', 'PAYMENT_SETTLED', 'CARD_NOT_READY'].includes(code ?? '')) return run(read);
        if (code === 'CARD_MISSING') return run(enterCard);
        if (status === 404) return show(sheet, lead(t('This link has ended')));
        const why = code
            ? t('That did not work. Try again, or call the office.')
            : t('There is no connection. Try again.');
        draw(
            warning(why),
            button(t('OK'), () => run(read)),
        );
    }
}

document.title = t('Your bill');
document.body.append(h('main', sheet));
addEventListener('hashchange', () => location.reload());
await run(begin);

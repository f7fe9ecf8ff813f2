// What the page knows of its rider: their record, their last bookings, and what they pay with.

import { h } from '../dom.js';
import { money, sentence } from '../format.js';
import { me } from '../phone/account.js';
import { isPending, send } from '../phone/commands.js';
import { background, call, patiently } from '../phone/network.js';
import { actions, button, note, row, rows, warning } from '../phone/parts.js';
import { leaveFor, lookUpOnReturn, payWithBank, returnUrl } from '../phone/paying.js';
import { complain, openPanel, render, say } from '../phone/shell.js';
import { recall, remember } from '../phone/store.js';
import { t } from '../texts.js';
import { url } from '../url.js';

/** @import { Booking, CardCheckout, Payment, Rider } from '../dev/types' */

/** How many bookings the first screen looks at. A sender can have 50 open ones. */
const BOOKINGS = 50;
/** How long the page tries to reach the payment service, in milliseconds. */
const PAYMENT_MS = 60_000;

/** The backoff between reads of a payment that is under way, in milliseconds. Its service may be down for hours. */
const POLL_DELAY_MIN_MS = 3_000;
const POLL_DELAY_MAX_MS = 60_000;

/** @type {ReturnType<typeof setTimeout> | undefined} */
let nextPoll;
let pollDelayMs = POLL_DELAY_MIN_MS;

/** The payment that the rider last tried to pay on this phone, and whether the page waits for the result. */
const attempt = { id: '', isRunning: false };

/** Returns true if a payment has failed, or the rider's own attempt is unfinished. @param {Payment} payment */
const isDebt = ({ payment_id, status }) =>
    status === 'FAILED' || (status === 'PROCESSING' && payment_id === attempt.id);

/** `debt` blocks the next booking. @type {{ record?: Rider, bookings: Booking[], debt?: Payment }} */
export const rider = { bookings: [] };

/** Returns true if the rider has an account, or staff have booked them a second car. */
export const hasManyRides = () =>
    !!rider.record?.account ||
    rider.bookings.filter((it) => !it.delivery && ['PENDING', 'ASSIGNED'].includes(it.status)).length > 1;

/** Sends `change` after each reading. */
export const riderChanges = new EventTarget();

/** Reads all of `rider` again. */
export const readRider = background(async () => {
    const [record, { bookings }] = await Promise.all([
        call('GET', me.path),
        call('GET', url`${me.path}/bookings?limit=${BOOKINGS}`),
    ]);
    /** @type {Payment[]} */
    const unpaid = await Promise.all(
        (record.unpaid_payment_ids ?? []).map((/** @type {string} */ id) =>
            call('GET', url`/v1/payments/${id}`),
        ),
    );
    Object.assign(rider, { record, bookings, debt: unpaid.find(isDebt) });
    // A charge may still fail after the rider has left the screen of its ride.
    clearTimeout(nextPoll);
    const isCharging = unpaid.some(({ status }) => status === 'PROCESSING');
    if (isCharging) nextPoll = setTimeout(readRider, pollDelayMs);
    pollDelayMs = isCharging ? Math.min(2 * pollDelayMs, POLL_DELAY_MAX_MS) : POLL_DELAY_MIN_MS;
    void remember('rider', rider);
    riderChanges.dispatchEvent(new Event('change'));
    render();
}, complain);

/** Shows what an earlier page knew. If the rider is back from saving a card or from their bank, it gets the result. */
export async function startRider() {
    Object.assign(rider, await recall('rider'));
    const setup = await recall('checkout');
    if (setup) await send('card', 'PUT', url`${me.path}/card`, { setup }, PAYMENT_MS);
    await remember('checkout', null);
    const paying = await recall('paying');
    if (paying) void runAttempt(paying, lookUpOnReturn);
    readRider();
}

/** Pays one of the rider's payments with their saved card. The page may leave for the bank. @param {string} id */
export const pay = (id) => runAttempt(id, payWithBank);

/** Shows an attempt and its result. Until there is one, a later page continues it. @param {string} id @param {typeof payWithBank} step */
async function runAttempt(id, step) {
    if (attempt.isRunning) return;
    Object.assign(attempt, { id, isRunning: true });
    render();
    await remember('paying', id);
    const payment = await step((action, options) =>
        patiently('POST', url`/v1/payments/${id}/${action}`, options),
    ).catch(complain);
    if (payment?.status !== 'PROCESSING') await remember('paying', null);
    if (payment?.status === 'FAILED') say(t('The payment has failed.'));
    if (payment && rider.debt?.payment_id === id) rider.debt = isDebt(payment) ? payment : undefined;
    attempt.isRunning = false;
    render();
    readRider();
}

/** Leaves for Stripe Checkout. So this page loads no foreign script, and never sees a card's number. */
export async function addCard() {
    const body = { return_url: returnUrl() };
    /** @type {CardCheckout | void} */
    const checkout = await patiently('POST', url`${me.path}/card/checkout`, { body }).catch(complain);
    if (!checkout) return;
    await remember('checkout', checkout.setup);
    leaveFor(checkout.url);
}

/** Returns the saved card as people recognise it. */
export function cardName() {
    const card = rider.record?.card;
    return card ? `${sentence(card.brand)} ${card.last4}` : null;
}

export function openWallet() {
    openPanel(t('Payment'), () => {
        const card = cardName();
        const remove = () =>
            button(t('Remove'), () => send('card', 'DELETE', url`${me.path}/card`), 'bad', {
                disabled: isPending('card'),
            });
        return [
            debtNote(),
            rows(
                card && row({ icon: 'card', title: card, end: remove() }),
                ...(rider.record?.balances ?? []).map(({ balance_minor, currency }) =>
                    row({
                        icon: 'receipt',
                        title: t('Wallet: {amount}', { amount: money(balance_minor, currency) }),
                        detail:
                            balance_minor < 0
                                ? t('Top it up with us before your next ride')
                                : t('We top it up for you'),
                    }),
                ),
                !!rider.record?.account &&
                    row({ icon: 'receipt', title: t('On account'), detail: t('You get a bill later') }),
                row({
                    icon: 'plus',
                    title: card ? t('Use another card') : t('Add a card'),
                    detail: t('On the page of our payment service'),
                    onclick: addCard,
                }),
            ),
        ];
    });
}

/** @type {Record<string, string>} */
const FAILURES = {
    CARD_MISSING: t('You have no card.'),
    CARD_DECLINED: t('Your card was declined.'),
    CASH_NOT_PAID: t('The driver got no cash.'),
    AUTHENTICATION_REQUIRED: t('Your bank wants you to confirm the payment.'),
};

/** Asks for an unpaid ride, if there is one. */
export function debtNote() {
    const { debt } = rider;
    if (!debt) return null;
    if (attempt.isRunning) return note(t('Waiting for your bank…'));
    const card = cardName();
    return h(
        'div',
        { class: 'stack' },
        warning(
            h('strong', t('{amount} is unpaid.', { amount: money(debt.total_minor, debt.currency) }), ' '),
            debt.status === 'FAILED'
                ? (FAILURES[debt.reason ?? ''] ?? t('The payment has failed.'))
                : t('The payment is not confirmed yet.'),
        ),
        actions(
            card &&
                button(t('Pay with {card}', { card }), () => pay(debt.payment_id), '', {
                    disabled: isPending('card'),
                }),
            button(card ? t('Use another card') : t('Add a card'), addCard),
        ),
    );
}

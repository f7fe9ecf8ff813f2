// What the page knows of its rider: their record, their last bookings, and what they pay with.

import { sleep } from '../api.js';
import { h } from '../dom.js';
import { money, sentence } from '../format.js';
import { me } from '../phone/account.js';
import { mayObject, objectionFields, unpaidText } from '../phone/bill.js';
import { isPending, send } from '../phone/commands.js';
import { background, call, isRetryable, patiently, unlessRetryable } from '../phone/network.js';
import { actions, button, city, note, row, rows, warning, when } from '../phone/parts.js';
import { leaveFor, lookUpOnReturn, payWithBank, returnUrl } from '../phone/paying.js';
import { ask, complain, openPanel, render, say } from '../phone/shell.js';
import { recall, remember } from '../phone/store.js';
import { t } from '../texts.js';
import { url } from '../url.js';

/** @import { Child } from '../dom.js' */
/** @import { Post } from '../phone/paying.js' */
/** @import { Booking, CardCheckout, Payment, Rider } from '../dev/types' */

/** How many bookings the first screen looks at. A sender can have 50 open ones. */
const BOOKINGS = 50;
/** How long the page tries to reach the payment service, in milliseconds. */
const PAYMENT_MS = 60_000;

/**
 * The backoff between reads of a payment that is under way, in milliseconds. Its service may be down for
 * hours.
 */
const POLL_DELAY_MIN_MS = 3_000;
const POLL_DELAY_MAX_MS = 60_000;

/** @type {ReturnType<typeof setTimeout> | undefined} */
let nextPoll;
let pollDelayMs = POLL_DELAY_MIN_MS;

/** The payment that the rider last tried to pay on this phone, and whether the page waits for the result. */
const attempt = { id: '', isRunning: false };

/**
 * Returns true if a payment has failed, or the rider's own attempt is unfinished.
 * @param {Payment} payment
 */
const needsPayer = ({ payment_id, status }) =>
    status === 'FAILED' || (status === 'PROCESSING' && payment_id === attempt.id);

/**
 * `debt` blocks the next booking. The rider can pay the `waiting` bills, or object. `tip` is their last one
 * after a ride.
 * @type {{ record?: Rider, bookings: Booking[], debt?: Payment, waiting: Payment[], tip?: Payment | null }}
 */
export const rider = { bookings: [], waiting: [] };

/** @param {string} id @returns {Promise<Payment>} */
const readPayment = (id) => call('GET', url('/v1/payments/{id}', { id }));

/** @param {Payment[]} unpaid */
function setBills(unpaid) {
    rider.debt = unpaid.find(needsPayer);
    rider.waiting = unpaid.filter(({ status }) => status === 'WAITING');
}

/** Takes the new state of a bill or a tip. @param {Payment} payment */
export async function takePayment(payment) {
    const known = rider.debt ? [rider.debt, ...rider.waiting] : rider.waiting;
    if (payment.tip) await setTip(payment);
    else setBills(known.map((bill) => (bill.payment_id === payment.payment_id ? payment : bill)));
}

/** Returns true if the rider has an account, or staff have booked them a second car. */
export const hasManyRides = () =>
    !!rider.record?.account ||
    rider.bookings.filter((it) => !it.delivery && ['PENDING', 'ASSIGNED'].includes(it.status)).length > 1;

/** Sends `change` after each reading. */
export const riderChanges = new EventTarget();

/** The bookings of the last reading, which never waits for the archive database. @type {Booking[]} */
let recentBookings = [];
/** `isMissing` is true while the older bookings cannot be read. */
export const olderBookings = { isRequested: false, isMissing: false };

/**
 * Returns the recent bookings and the ended ones of another list, newest first.
 * @param {Booking[]} others
 */
function withRecent(others) {
    const ids = new Set(recentBookings.map(({ booking_id }) => booking_id));
    // An open booking is always among the recent ones, so any other has ended since it was read.
    const ended = others.filter(
        ({ booking_id, status }) =>
            !ids.has(booking_id) && !['SCHEDULED', 'PENDING', 'ASSIGNED'].includes(status),
    );
    const all = [...recentBookings, ...ended];
    return all.sort((a, b) => b.created_at_ms - a.created_at_ms).slice(0, BOOKINGS);
}

/** Adds the older bookings, for their places and their payment method. Nothing waits for them. */
const readOlder = background(
    async () => {
        const { bookings } = await call(
            'GET',
            url('/v1/riders/{id}/bookings', { id: me.id, limit: BOOKINGS }),
        );
        rider.bookings = withRecent(bookings);
        olderBookings.isMissing = false;
        void remember('rider', rider);
        render();
    },
    undefined,
    (failures) => {
        olderBookings.isMissing = true;
        render();
        return sleep(Math.min(POLL_DELAY_MIN_MS * 2 ** failures, POLL_DELAY_MAX_MS));
    },
);

/** Reads all of `rider` again. */
export const readRider = background(async () => {
    const [record, { bookings }] = await Promise.all([
        call('GET', url('/v1/riders/{id}', { id: me.id })),
        call('GET', url('/v1/riders/{id}/bookings', { id: me.id, limit: BOOKINGS, recent: true })),
    ]);
    const ids = [...(record.unpaid_payment_ids ?? []), ...(record.waiting_payment_ids ?? [])];
    const unpaid = await Promise.all(ids.map(readPayment));
    const { tip } = rider;
    if (tip && !tip.settled_at_ms) {
        // A tip that an earlier page has left may be in the archive database, and must block no ride.
        const current = await readPayment(tip.payment_id).catch((error) =>
            isRetryable(error) ? tip : unlessRetryable(error),
        );
        if (rider.tip === tip) rider.tip = current;
    }
    recentBookings = bookings;
    Object.assign(rider, { record, bookings: withRecent(rider.bookings) });
    if (!olderBookings.isRequested && bookings.length < BOOKINGS) readOlder();
    olderBookings.isRequested = true;
    setBills(unpaid);
    // A charge may still fail after the rider has left the screen of its ride.
    clearTimeout(nextPoll);
    const isCharging = [...unpaid, rider.tip].some((payment) => payment?.status === 'PROCESSING');
    if (isCharging) nextPoll = setTimeout(readRider, pollDelayMs);
    pollDelayMs = isCharging ? Math.min(2 * pollDelayMs, POLL_DELAY_MAX_MS) : POLL_DELAY_MIN_MS;
    void remember('rider', rider);
    riderChanges.dispatchEvent(new Event('change'));
    render();
}, complain);

/**
 * Shows what an earlier page knew. If the rider is back from saving a card or from their bank, it gets the
 * result.
 */
export async function startRider() {
    Object.assign(rider, await recall('rider'));
    const setup = await recall('checkout');
    if (setup) await send('card', 'PUT', me.path.join('/card'), { setup }, PAYMENT_MS);
    await remember('checkout', null);
    const paying = await recall('paying');
    if (paying) void runAttempt(paying, lookUpOnReturn);
    readRider();
}

/**
 * Pays one of the rider's payments, by card or from the wallet. The page may leave for the bank.
 * @param {string} id
 */
export const pay = (id) => runAttempt(id, payWithBank);

/**
 * Shows an attempt and its result. Until there is one, a later page continues it.
 * @param {string} id
 * @param {typeof payWithBank} step
 */
async function runAttempt(id, step) {
    if (attempt.isRunning) return;
    Object.assign(attempt, { id, isRunning: true });
    render();
    await remember('paying', id);
    /** @type {Post<Payment>} */
    const post = (action, options) =>
        patiently('POST', url('/v1/payments/{id}', { id }).join(`/${action}`), options);
    const payment = await step(post).catch(complain);
    if (payment?.status !== 'PROCESSING') await remember('paying', null);
    if (payment?.status === 'FAILED') say(t('The payment has failed.'));
    if (payment) await takePayment(payment);
    attempt.isRunning = false;
    render();
    readRider();
}

/** Leaves for Stripe Checkout. So this page loads no foreign script, and never sees a card's number. */
export async function addCard() {
    const body = { return_url: returnUrl() };
    /** @type {CardCheckout | void} */
    const checkout = await patiently('POST', me.path.join('/card/checkout'), { body }).catch(complain);
    if (!checkout) return;
    await remember('checkout', checkout.setup);
    leaveFor(checkout.url);
}

/** The firm's terms and privacy notice, for the screens that save a card. */
export function legalLinks() {
    const { terms_url, privacy_url } = city.seller ?? {};
    const links = [
        terms_url && h('a', { href: terms_url, target: '_blank' }, t('Terms')),
        terms_url && privacy_url && ' · ',
        privacy_url && h('a', { href: privacy_url, target: '_blank' }, t('Privacy notice')),
    ];
    return !!(terms_url || privacy_url) && h('p', { class: 'muted' }, ...links);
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
            button(t('Remove'), () => send('card', 'DELETE', me.path.join('/card')), 'bad', {
                disabled: isPending('card'),
            });
        return [
            billNotes(),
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
            legalLinks(),
        ];
    });
}

/** @param {Payment} payment */
const amountOf = ({ total_minor, currency }) => ({ amount: money(total_minor, currency) });

/** @param {Payment} bill */
async function object({ payment_id, status }) {
    const answer = await ask(t('Object to this bill?'), () => objectionFields(status), t('Yes, object'));
    if (answer)
        await send('objection', 'POST', url('/v1/payments/{id}/objection', { id: payment_id }), answer);
}

/** Follows a tip after the ride, or with `null` none. @param {Payment | null} tip */
function setTip(tip) {
    rider.tip = tip;
    render();
    return remember('rider', rider);
}

/**
 * Asks the rider to pay.
 * @param {Payment} payment
 * @param {string} title
 * @param {Child} [refuse] the other answer
 */
function paymentRequest(payment, title, refuse) {
    const { payment_id, status, payment_method } = payment;
    if (attempt.isRunning && attempt.id === payment_id) return note(t('Paying…'));
    const card = cardName();
    const label =
        { WALLET: t('Pay from your wallet'), ACCOUNT: t('Charge it to the account') }[payment_method ?? ''] ??
        (card && t('Pay with {card}', { card }));
    const waits = { disabled: attempt.isRunning || isPending('card') };
    return h(
        'div',
        { key: payment_id, class: 'stack' },
        (status === 'WAITING' ? note : warning)(h('strong', title, ' '), unpaidText(payment)),
        actions(
            label ? button(label, () => pay(payment_id), '', waits) : button(t('Add a card'), addCard),
            card && status !== 'WAITING' && button(t('Use another card'), addCard),
            refuse,
        ),
    );
}

/** @param {Payment} bill */
function waitingNote(bill) {
    const title = t('Your bill of {amount} ({time}) is waiting.', {
        ...amountOf(bill),
        time: when(bill.opened_at_ms),
    });
    return paymentRequest(bill, title, objectButton(bill));
}

/** @param {Payment} bill */
const objectButton = (bill) =>
    mayObject(bill) && button(t('Object'), () => object(bill), '', { disabled: isPending('objection') });

/** @param {Payment} tip @param {string} [trip_id] */
function tipNote(tip, trip_id) {
    const forget = button(t('No tip'), () => setTip(null));
    if (needsPayer(tip))
        return paymentRequest(tip, t('Your tip of {amount} is not paid.', amountOf(tip)), forget);
    if (tip.status === 'PROCESSING') return note(t('Charging your tip of {amount}…', amountOf(tip)));
    const isShown = tip.status === 'PAID' && tip.trip_id === trip_id;
    return isShown && note(t('Your tip of {amount} is paid. Thank you.', amountOf(tip)));
}

/**
 * Shows a debt, the waiting bills, and the state of a late tip.
 * @param {string} [trip_id] the ride on the screen
 */
export function billNotes(trip_id) {
    const { debt, waiting, tip } = rider;
    const notes = [
        debt && paymentRequest(debt, t('{amount} is unpaid.', amountOf(debt)), objectButton(debt)),
        ...waiting.map(waitingNote),
        tip && tipNote(tip, trip_id),
    ];
    return notes.some(Boolean) && h('div', { class: 'stack' }, ...notes);
}

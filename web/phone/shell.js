// The frame of a page: the map, the sheet over it, a panel for all else, and messages. A page has one
// function from its state to a `Screen`, and calls `render` after each change of that state.

import { Refusal } from '../api.js';
import { h, show } from '../dom.js';
import { sentence } from '../format.js';
import { StreetMap } from '../street-map.js';
import { locale, t } from '../texts.js';
import { isSilent, network, patiently } from './network.js';
import { button, progress, roundButton, warning } from './parts.js';

/** @import { Url } from '../url.js' */
/** @import { Child } from '../dom.js' */
/** @typedef {{ lat: number, lng: number }} Point */
/**
 * @typedef {object} Screen
 * @property {string} name a new one empties the sheet's fields, moves the focus and fits the map
 * @property {Child[]} sheet
 * @property {Parameters<StreetMap['show']>[0]} [scene]
 * @property {(Point | null | undefined)[]} [frame] what the map keeps in view, until the person moves it
 * @property {boolean} [tall] true if the sheet covers the map
 * @property {() => unknown} [back] what the browser's Back button does on the rider's page
 */

/** How long a message is shown, in milliseconds. */
const MESSAGE_MS = 8_000;
/** From this width on, the sheet is a card beside the map. It is the same in `phone.css`. */
const WIDE = matchMedia('(min-width: 720px)');

export const map = new StreetMap({ label: t('Map'), signal: new AbortController().signal });
const bar = h('div', { class: 'bar' });
const notices = h('div', { class: 'notices', role: 'status' });
const sheet = h('section', { class: 'sheet' });
const dialog = h('dialog', { class: 'panel', 'aria-labelledby': 'panel-title' });

/** @typedef {{ screen: () => Screen, bar: () => Child[] }} Views */
/** @type {Views | undefined} */
let page;
/** @type {Screen | undefined} */
let screen;
/** @type {{ title: string, view: () => Child[], closed?: () => void } | null} */
let panel = null;
let message = '';
let messageTimer = 0;
let framed = '';
let isDue = false;

/** The keys of the pending commands that a reload would lose. @type {Set<string>} */
export const unstored = new Set();

/** Shows the page. @param {Views} views */
export function mount(views) {
    page = views;
    document.body.append(h('main', h('div', { class: 'stage' }, map.element), bar, notices, sheet), dialog);
    dialog.addEventListener('close', () => dialog.open || closePanel());
    dialog.addEventListener('click', ({ target }) => target === dialog && closePanel());
    network.addEventListener('change', render);
    addEventListener('resize', render);
    render();
}

/** Brings the page up to date, once for all calls of this turn of the event loop. */
export function render() {
    if (!isDue) queueMicrotask(draw);
    isDue = true;
}

function draw() {
    isDue = false;
    if (!page) return;
    const before = screen?.name;
    screen = page.screen();
    const toast = message && h('p', { class: 'toast' }, message);
    const trouble = unstored.size
        ? t('Keep this page open. Your last step has not arrived yet, and this phone cannot save it.')
        : isSilent() && t('No connection. What you do is saved, and sent later.');
    show(bar, ...page.bar());
    show(notices, trouble && h('p', { class: 'toast bad' }, trouble), !panel && toast);
    show(sheet, h('div', { key: screen.name, class: screen.tall ? 'stack tall' : 'stack' }, ...screen.sheet));
    if (panel) {
        const head = h(
            'div',
            { class: 'lead' },
            h('h2', { id: 'panel-title' }, panel.title),
            roundButton('close', t('Close'), closePanel),
        );
        const said = message && h('p', { key: 'said', class: 'toast', role: 'alert' }, message);
        show(dialog, h('div', { key: panel.title, class: 'stack' }, head, ...panel.view(), said));
        if (!dialog.open) dialog.showModal();
    }
    if (screen.name !== before) {
        sheet.scrollTop = 0;
        /** @type {HTMLElement | null} */ (
            sheet.querySelector('[autofocus]') ?? sheet.querySelector('h1')
        )?.focus();
    }
    drawMap(screen, screen.name !== before);
}

/** @param {Screen} screen @param {boolean} isNew */
function drawMap({ scene = {}, frame = [], tall }, isNew) {
    map.show(scene);
    if (tall) return;
    const points = frame.filter((point) => !!point);
    const inset = {
        top: bar.offsetHeight,
        bottom: WIDE.matches ? 0 : sheet.offsetHeight,
        left: WIDE.matches ? sheet.offsetWidth : 0,
    };
    // The map follows in steps of about 100 m, so that it does not tremble with each position.
    const wanted = JSON.stringify([inset, points.map(({ lat, lng }) => lat.toFixed(3) + lng.toFixed(3))]);
    if (wanted === framed && !isNew) return;
    map.inset(inset);
    sheet.style.setProperty('--middle-x', `${(innerWidth + inset.left) / 2}px`);
    sheet.style.setProperty('--middle-y', `${(innerHeight + inset.top - inset.bottom) / 2}px`);
    if (points.length && (isNew || !map.wasMoved)) map.fit(points, { fly: framed !== '', metres: 2 });
    framed = wanted;
}

/** Shows a message for some seconds. @param {string} text */
export function say(text) {
    clearTimeout(messageTimer);
    message = text;
    if (text) messageTimer = setTimeout(() => say(''), MESSAGE_MS);
    render();
}

/**
 * Refusals in the words of riders and drivers. Others are shown as the node words them.
 * @type {Record<string, string>}
 */
const REFUSALS = {
    NOT_SERVED: t('We do not drive there. Choose another place.'),
    PRICE_CHANGED: t('The price has changed. Check the new one, and book again.'),
    CARD_MISSING: t('Add a card first.'),
    CARD_NOT_READY: t('No card was saved.'),
    PAYMENT_DUE: t('Pay for your last ride first.'),
    BILLS_WAITING: t('Pay one of your waiting bills first, or pay for this ride in cash.'),
    BILL_DECIDED: t('This bill no longer waits. If it is wrong, call the office.'),
    TIP_CLOSED: t('You can no longer add a tip to this ride.'),
    STOPS_FIXED: t('You cannot change the route of this ride. Call the office.'),
    WALLET_TOO_LOW: t('Your wallet has too little for this ride. Top it up, or pay in another way.'),
    OFFER_EXPIRED: t('This ride is no longer on offer.'),
    OFFER_TAKEN: t('This ride is no longer on offer.'),
    INVALID_OTP: t('That code is wrong. Ask for it again.'),
    KYC_REQUIRED: t('The office must check your documents before you can go online.'),
    STOPS_CHANGED: t('The stops have just changed. Check them, and try again.'),
};

/**
 * The node words its refusals in English, and for programmers. These stand in for them.
 * @type {Record<string, string>}
 */
const TRANSLATED_REFUSALS = {
    BAD_REQUEST: t('That was not accepted. Check what you have entered.'),
    INVALID_TIP: t('That was not accepted. Check what you have entered.'),
    INVALID_METER_READING: t('That was not accepted. Check what you have entered.'),
    PROOF_REQUIRED: t('That was not accepted. Check what you have entered.'),
    RATE_LIMITED: t('There were too many requests. Wait a moment, and try again.'),
    RIDE_TOO_LONG: t('This ride is too long. Call the office.'),
    CITY_CLOSED: t('We take no bookings just now.'),
    RIDER_HAS_ACTIVE_BOOKING: t('You have a ride already.'),
    DRIVER_BUSY: t('You have a ride already.'),
    TOO_MANY_BOOKINGS: t('You have too many bookings. Cancel one, or call the office.'),
    RIDER_BANNED: t('Your account is blocked. Call the office.'),
    DRIVER_BANNED: t('Your account is blocked. Call the office.'),
    TRIP_CANCELLED: t('The ride was cancelled'),
    CANNOT_CANCEL_IN_PROGRESS: t('The ride has begun, so it cannot be cancelled.'),
    OTP_TRIES_EXCEEDED: t('There were too many wrong codes. Call the office.'),
    EARLIER_TRIP_OPEN: t('End your current ride first.'),
    WAIT_LONGER: t('You must wait a little longer.'),
    NOT_AT_PLACE: t('You are not at the place yet.'),
};

/** Returns why a request failed. Other errors are bugs, and are thrown again. @param {unknown} error */
export function reasonOf(error) {
    if (!(error instanceof Refusal)) throw error;
    const { code, status } = error.problem;
    if (!code && !status && error.problem.retryable) return t('There is no connection. Try again.');
    const known = REFUSALS[code ?? ''];
    // Some refusals name a field or a request of the API.
    const isReadable = (!locale && !/[_`/]/.test(error.message)) || !(code || status);
    if (known || isReadable) return known ?? sentence(error.message).replace(/\.?$/, '.');
    return TRANSLATED_REFUSALS[code ?? ''] ?? t('That did not work. Try again, or call the office.');
}

/** @param {unknown} error */
export const complain = (error) => say(reasonOf(error));

/**
 * Shows a panel over the page, in place of the one that is open.
 * @param {string} title
 * @param {() => Child[]} view is called for each `render`
 * @param {() => void} [closed]
 */
export function openPanel(title, view, closed) {
    panel?.closed?.();
    dialog.close();
    panel = { title, view, ...(closed && { closed }) };
    say('');
}

export function closePanel() {
    panel?.closed?.();
    panel = null;
    dialog.close();
    show(dialog);
    render();
}

/** Returns the title of the open panel. */
export const panelTitle = () => panel?.title;

/**
 * Opens a panel that shows something once it has been read.
 * @template T
 * @param {string} title
 * @param {Promise<T>} reading
 * @param {(value: T) => Child[]} view
 */
export function openWhenRead(title, reading, view) {
    /** @type {() => Child[]} */
    let current = () => [progress()];
    openPanel(title, () => current());
    void reading
        .then((value) => (current = () => view(value)))
        .catch((error) => (current = () => [warning(reasonOf(error))]))
        .finally(render);
}

/**
 * Opens a panel that shows a list of the API, and reads a further page when the person asks for it.
 * @param {string} title
 * @param {Url} path
 * @param {(pages: any[]) => Child[]} view
 */
export function openPages(title, path, view) {
    const read = (cursor = '') => patiently('GET', path.after(cursor));
    openWhenRead(title, Promise.all([read()]), (/** @type {any[]} */ pages) => {
        const { length } = pages;
        const cursor = pages.at(-1).next_cursor;
        const more = () =>
            read(cursor)
                .then((page) => (pages[length] = page), complain)
                .finally(render);
        return [...view(pages), cursor && button(t('Show more'), more)];
    });
}

/**
 * Asks in a panel. Returns the values of its fields by name, or `null` if the person closes it.
 * @param {string} title
 * @param {() => Child[]} fields
 * @param {string} confirm the label of the button
 * @param {string} [look] of the button
 * @returns {Promise<Record<string, string> | null>}
 */
export function ask(title, fields, confirm, look = '') {
    return new Promise((resolve) => {
        const onsubmit = (/** @type {SubmitEvent} */ event) => {
            event.preventDefault();
            const entries = [...new FormData(/** @type {HTMLFormElement} */ (event.target))];
            resolve(Object.fromEntries(entries.map(([name, value]) => [name, String(value).trim()])));
            closePanel();
        };
        const submit = () => button(confirm, () => {}, `main ${look}`, { type: 'submit' });
        openPanel(
            title,
            () => [h('form', { class: 'stack', onsubmit }, ...fields(), submit())],
            () => resolve(null),
        );
    });
}

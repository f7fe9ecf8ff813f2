// Sign-in by invitation or sign-up, for the console and the pages of riders and drivers. The browser redeems the code
// of a link with a secret of its own, keeps that secret, and exchanges it for the tokens that `api.js` sends.

import {
    authorization,
    config,
    get,
    newKey,
    readConfig,
    Refusal,
    request,
    session,
    setToken,
    sleep,
} from './api.js';
import { h, mark } from './dom.js';
import { t } from './texts.js';
import { personUrl, url } from './url.js';

/** @import { Child } from './dom.js' */
/** @import { SignUpInfo } from './dev/types' */

/** `code` is that of its invitation, and `join` that of its sign-up. @typedef {{ person: string, secret: string, code?: string, join?: string }} Device */
/**
 * Who is signed in. It has no secret in a cluster without tokens, where a page only names its person.
 * @typedef {Partial<Device> & { person: string, role: string, name: string, token?: string | null }} Login
 */

/** Each page has its own login, so that one phone can serve a driver who also rides. */
const LOGIN = `hansom.login.${location.pathname.split('/')[1]}`;
/** The device whose invitation may have been redeemed without a response. */
const PENDING = `${LOGIN}.pending`;
const FIRM_CITY = `${LOGIN}.city`;
/** The headers that name a person in a cluster without tokens. @type {Record<string, string>} */
const HEADERS = { rider: 'X-User-ID', driver: 'X-Driver-ID' };
/** How old a token gets before it is renewed, in milliseconds. Those of staff last only 15 minutes. */
const RENEW_MS = { party: 60 * 60_000, staff: 5 * 60_000 };
/** How often the page looks whether that is due, in milliseconds. Timers stop while a phone sleeps. */
const LOOK_MS = 30_000;
/** The shortest time between two renewals after refusals, in milliseconds. */
const PAUSE_MS = 1_000;
/** The pause before a stranger's page asks again whether it can sign up, in milliseconds. */
const RETRY_FIRM_MS = 5_000;

/** @type {Login | null} */
let login = null;
let renewedAt = 0;
/** @type {Promise<void> | null} */
let renewing = null;

/** The headers of the last token before a lock-out. @type {Record<string, string> | null} */
let lockedOut = null;

export const currentLogin = () => login;

/** Returns the headers that name the caller of an emergency. A revoked token still does that. */
export const emergencyAuthorization = () => lockedOut ?? authorization();

/** @param {string} key @returns {any} */
function stored(key) {
    try {
        return JSON.parse(localStorage.getItem(key) ?? 'null');
    } catch {
        return null;
    }
}

/** Signs a person in, or out. @param {Login | null} next */
function keep(next) {
    // Another tab may have signed in since.
    if (next) localStorage.setItem(LOGIN, JSON.stringify(next));
    else if (stored(LOGIN)?.secret === login?.secret) localStorage.removeItem(LOGIN);
    login = next;
    const header = next && !next.token ? HEADERS[next.role] : undefined;
    session.device = next && { token: next.token ?? null, headers: header ? { [header]: next.person } : {} };
}

/** Gets a token, and keeps it. Throws a refusal with status 401 for an unknown device. @param {Device} device */
async function exchange(device) {
    const { person, role, name, token } = await request('POST', url('/v1/tokens'), {
        body: { person: device.person, secret: device.secret, code: device.code },
        anonymous: true,
    });
    renewedAt = Date.now();
    keep({ ...device, person, role, name, token: token ?? null });
}

/** @param {unknown} error @param {number} status */
const has = (error, status) => error instanceof Refusal && error.problem.status === status;

/** Gets a new token. It signs a removed device out, and throws if no node responds. */
export function renewToken() {
    const run = async () => {
        const { person, secret, code, join, role } = login ?? {};
        if (!person || !secret) return;
        // Signing out in one tab also ends the others.
        if (stored(LOGIN)?.secret !== secret) return location.reload();
        if (Math.abs(Date.now() - renewedAt) < PAUSE_MS) await sleep(PAUSE_MS);
        await exchange({ person, secret, code, join }).catch((error) => {
            if (!has(error, 401)) throw error;
            lockedOut = authorization();
            keep(null);
        });
        if (login && login.role !== role) location.reload();
    };
    return (renewing ??= run().finally(() => (renewing = null)));
}

function renewIfDue() {
    const limit = login && login.role in HEADERS ? RENEW_MS.party : RENEW_MS.staff;
    if (Math.abs(Date.now() - renewedAt) > limit) renewToken().catch(() => {});
}

/** Removes this device, and loads the page again. Without a network, only its secret is deleted. */
export async function signOut() {
    const body = { person: login?.person, secret: login?.secret };
    keep(null);
    setToken(null);
    const options = { body, anonymous: true, retry_timeout_ms: 0, response_timeout_ms: 3_000 };
    if (body.secret) await request('POST', url('/v1/tokens/revoke'), options).catch(() => {});
    location.replace(location.pathname);
}

/** The end of a link that signs a device in. @typedef {{ person?: string, code?: string, join?: string }} Link */

/** Returns the invitation or the sign-up in a link. @param {string} link @returns {Link | null} */
export function parseLink(link) {
    const [, person, code, join] = /#(?:invite=([\w.-]+)\.([\w-]+)|join=([\w.-]+))$/.exec(link.trim()) ?? [];
    return join ? { join } : code ? { person, code } : null;
}

/** @param {Link | null} a @param {Link | null} b */
const isSameLink = (a, b) => a?.code === b?.code && a?.join === b?.join;

/** Covers the page with a form that Escape does not close. @param {string} title @param {() => void} submit @param {Child[]} children */
function cover(title, submit, ...children) {
    const onsubmit = (/** @type {Event} */ event) => {
        event.preventDefault();
        submit();
    };
    const heading = h('h1', { id: 'session-title' }, title);
    const form = h('form', { onsubmit }, mark(), heading, ...children);
    const dialog = h('dialog', { class: 'session', 'aria-labelledby': heading.id }, form);
    dialog.addEventListener('close', () => dialog.isConnected && dialog.showModal());
    document.body.append(dialog);
    dialog.showModal();
    return dialog;
}

/**
 * Signs this device in with a link. Returns true if a sign-up has left an earlier record of the rider closed.
 * @param {Link} link
 * @param {string} name of the person who signs up
 */
async function redeem(link, name) {
    const pending = stored(PENDING);
    const secret = isSameLink(pending, link) ? pending.secret : newKey();
    localStorage.setItem(PENDING, JSON.stringify({ ...link, secret }));
    const options = { body: { code: link.join, secret, name }, anonymous: true };
    const joined = link.join ? await request('POST', url('/v1/sign-up/redeem'), options) : null;
    await exchange({ ...link, person: joined?.person ?? link.person ?? '', secret });
    localStorage.removeItem(PENDING);
    // The desk may have registered them as "Caller 0199". They can ride under that name too.
    if (joined && login?.name !== name)
        await request('PATCH', personUrl(joined.person), { body: { name }, retry_timeout_ms: 0 }).catch(
            () => {},
        );
    return !!joined?.has_earlier_record;
}

/** @param {unknown} error @param {Link} link */
function whyNotRedeemed(error, link) {
    if (has(error, 401))
        return t('This link has expired, or was used on another device. Please ask for a new one.');
    if (link.join && has(error, 403)) return t('This number cannot sign up here. Please call the office.');
    if (link.join && has(error, 400)) return t('Check your name, and try again.');
    return t('Signing in has failed. Check your connection, and try again.');
}

/**
 * Redeems a link at the press of a button. Messengers open links for a preview, and would use it up.
 * @param {string} title
 * @param {Link} link
 * @param {Login | null} before who is signed in on this device
 * @returns {Promise<void>}
 */
function offer(title, link, before) {
    return new Promise((resolve) => {
        const name = h('input', { required: true, maxlength: 64, autocomplete: 'name' });
        const welcome = link.join
            ? h('label', t('Your name, for the driver'), name)
            : h('p', t('You are invited. The link works once, so sign in on the device that you will use.'));
        const problem = h('p', { class: 'bad', role: 'alert' });
        const button = h('button', { type: 'submit' }, t('Sign in'));
        const close = () => {
            dialog.remove();
            resolve();
        };
        const back = h(
            'button',
            { type: 'button', hidden: !before, onclick: close },
            before ? t('Stay signed in as {name}', { name: before.name }) : t('Back'),
        );
        const submit = async () => {
            button.disabled = true;
            try {
                const hasEarlierRecord = await redeem(link, name.value.trim());
                const body = { person: before?.person, secret: before?.secret };
                if (body.secret)
                    request('POST', url('/v1/tokens/revoke'), { body, anonymous: true }).catch(() => {});
                dialog.remove();
                if (hasEarlierRecord) await mentionEarlierRecord(title);
                resolve();
            } catch (error) {
                welcome.hidden = button.hidden = has(error, 401) || has(error, 403);
                if (link.join && button.hidden) back.hidden = false;
                problem.textContent = whyNotRedeemed(error, link);
            }
            button.disabled = false;
        };
        const dialog = cover(title, () => void submit(), welcome, problem, button, back);
    });
}

/** @param {string} title @returns {Promise<void>} */
const mentionEarlierRecord = (title) =>
    new Promise((resolve) => {
        const dialog = cover(
            title,
            () => resolve(dialog.remove()),
            h(
                'p',
                t(
                    'You can book now. If you have ridden with us before, the office can send you a link to your earlier rides and payment methods.',
                ),
            ),
            h('button', { type: 'submit' }, t('Continue')),
        );
    });

/** Returns what ends each form for a stranger. @param {SignUpInfo | null} firm */
function waysOut(firm) {
    const { phone } = firm?.seller ?? {};
    // The form covers the emergency button of a page whose person has just been locked out.
    const sos = () => /** @type {HTMLElement | null} */ (document.querySelector('button.sos'));
    return [
        phone &&
            h('a', { href: `tel:${phone.replace(/[^+\d]/g, '')}` }, t('Call {number}', { number: phone })),
        sos() && h('button', { type: 'button', onclick: () => sos()?.click() }, t('Emergency')),
    ];
}

/**
 * Asks for a link. An app on the home screen does not get those that are tapped in messages.
 * @param {string} title
 * @param {SignUpInfo | null} firm
 * @param {string} text says where the link comes from
 * @param {() => void} [back]
 */
function askForLink(title, firm, text, back) {
    const input = h('input', {
        required: true,
        autocomplete: 'off',
        oninput: () => input.setCustomValidity(''),
    });
    const open = () => {
        if (parseLink(input.value)) location.hash = input.value.trim().replace(/.*#/, '');
        else input.setCustomValidity(t('This is not the link of an invitation.'));
        input.reportValidity();
    };
    return cover(
        title,
        open,
        h('p', text),
        h('label', t('Or paste the link here'), input),
        h('button', { type: 'submit' }, t('Continue')),
        back && h('button', { type: 'button', onclick: back }, t('Back')),
        ...waysOut(firm),
    );
}

/** @param {unknown} error */
function whyNotSent(error) {
    if (has(error, 400))
        return t('We cannot send a text message to this number. Check it, or call the office.');
    if (has(error, 429) || has(error, 403))
        return t('We cannot send a link just now. Try again later, or call the office.');
    return t('Signing in has failed. Check your connection, and try again.');
}

/**
 * Returns the city in an address such as `/ride/?city=2`, which names the firm in a cluster with tenants. The browser
 * keeps it, because links and icons lead to the page without it.
 */
function firmCity() {
    const named = new URLSearchParams(location.search).get('city');
    if (named) localStorage.setItem(FIRM_CITY, named);
    return Number(localStorage.getItem(FIRM_CITY)) || null;
}

/** Asks for a mobile number, which gets a link. @param {string} title @param {SignUpInfo} firm */
function askForNumber(title, firm, number = '') {
    const input = h('input', {
        type: 'tel',
        required: true,
        maxlength: 32,
        autocomplete: 'tel',
        value: number,
    });
    const problem = h('p', { class: 'bad', role: 'alert' });
    const button = h('button', { type: 'submit' }, t('Send me a link'));
    const waitForLink = (/** @type {string} */ text) => {
        dialog.remove();
        const next = askForLink(title, firm, text, () => {
            next.remove();
            askForNumber(title, firm, input.value);
        });
    };
    const submit = async () => {
        const phone = input.value.trim();
        [button.disabled, problem.textContent] = [true, ''];
        // Each try may cost an SMS, so only the person repeats it.
        const options = { body: { phone, city_id: firmCity() }, anonymous: true, retry_timeout_ms: 0 };
        await request('POST', url('/v1/sign-up'), options).then(
            () => waitForLink(t('We have sent a link to {phone}. Open it within 15 minutes.', { phone })),
            (error) => (problem.textContent = whyNotSent(error)),
        );
        button.disabled = false;
    };
    const dialog = cover(
        title,
        () => void submit(),
        h('p', t('To book a ride, enter your mobile number. You get a link that signs you in.')),
        h('label', t('Mobile number'), input),
        problem,
        button,
        h(
            'button',
            { type: 'button', onclick: () => waitForLink(t('Open the link in your text message.')) },
            t('I have a link'),
        ),
        ...waysOut(firm),
    );
}

/** Returns what a stranger may know of the firm; `null` without a connection. */
function readFirm() {
    const options = { anonymous: true, retry_timeout_ms: 2_000, response_timeout_ms: 4_000 };
    return get(url('/v1/sign-up', { city_id: firmCity() }), options).catch(() => null);
}

/** Covers the page until a link loads it again. @param {string} title @param {boolean} signsUp @returns {Promise<never>} */
async function welcomeStranger(title, signsUp) {
    const text = t('To sign in, open the link of your invitation. The taxi firm sends it to your phone.');
    let firm = await readFirm();
    if (!firm) {
        const waiting = askForLink(title, null, text);
        for (; !firm; firm = await readFirm()) await sleep(RETRY_FIRM_MS);
        waiting.remove();
    }
    const name = firm.seller?.name ?? title;
    if (signsUp && firm.is_open) askForNumber(name, firm);
    else askForLink(name, firm, text);
    return new Promise(() => {});
}

/**
 * Redeems the link in the address, or else continues the login of this device, which needs no network.
 * From then on, the token is renewed.
 * @param {string} title the name of the page
 * @param {(why: string) => Promise<void>} ask called after a refusal, if the device is not signed in
 */
export async function resumeSession(title, ask) {
    const link = parseLink(location.hash);
    /** @type {Login | null} */
    const known = stored(LOGIN);
    // People return to a page by the link in their messages.
    if (link && !isSameLink(link, known)) {
        const firm = link.join ? await readFirm() : null;
        await offer(firm?.seller?.name ?? title, link, known);
    }
    if (link) history.replaceState(null, '', location.pathname);
    if (login) setToken(null);
    else keep(known);
    session.signIn = async (why) => {
        if (login?.secret) await renewToken();
        else keep(null);
        if (!login) await ask(why);
    };
    setInterval(renewIfDue, LOOK_MS);
    renewIfDue();
    return login;
}

/** Acts as a rider or driver in a cluster without tokens, if they exist. @param {string} person */
async function actAs(person) {
    const role = person.startsWith('drv_') ? 'driver' : 'rider';
    try {
        keep({ person, role, name: (await get(personUrl(person))).name });
    } catch (error) {
        // Each run of the demo begins with no people.
        if (has(error, 404) || has(error, 400)) keep(null);
    }
}

/**
 * Returns who is signed in on the page of a rider or driver, and covers the page until then. In a cluster
 * without tokens, `#as=ID` names the person, or else `guest` does. With `signsUp`, strangers can sign up if the
 * firm allows it.
 * @param {{ title: string, signsUp?: boolean, guest?: (() => Promise<string>) | undefined }} options
 * @returns {Promise<Login>}
 */
export async function startSession({ title, signsUp = false, guest }) {
    /** @type {Promise<never> | undefined} */
    let asking;
    const ask = () => (asking ??= welcomeStranger(title, signsUp));
    await resumeSession(title, ask);
    const named = /^#as=(\w+)$/.exec(location.hash)?.[1];
    if (login?.secret && !named) return login;
    const isOpen = await readConfig().then(
        () => !config.tokens,
        () => false,
    );
    if (named) history.replaceState(null, '', location.pathname);
    const person = named ?? login?.person;
    if (isOpen && person) await actAs(person);
    if (isOpen && !login && guest) await actAs(await guest());
    return login ?? ask();
}

// A link to the page that is open changes only the fragment.
addEventListener('hashchange', () => /^#(invite|join|as)=/.test(location.hash) && location.reload());

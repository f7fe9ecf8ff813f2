// Sign-in by invitation or sign-up, for the console and the pages of riders and drivers. The browser redeems
// the code of a link with a secret of its own, keeps that secret, and exchanges it for the tokens that
// `api.js` sends.

import {
    authorization,
    config,
    decoded,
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

/**
 * `code` is that of its invitation, and `join` that of its sign-up.
 * @typedef {{ person: string, secret: string, code?: string, join?: string }} Device
 */
/**
 * Who is signed in. It has no secret in a cluster without tokens, where a page only names its person.
 * @typedef {Partial<Device> & { person: string, role: string, name: string, token?: string | null }} Login
 */

/** Each page has its own login, so that one phone can serve a driver who also rides. */
const PAGE = location.pathname.split('/')[1] ?? '';
const LOGIN = `hansom.login.${PAGE}`;
/** The device whose invitation may have been redeemed without a response. */
const PENDING = `${LOGIN}.pending`;
const FIRM_CITY = `${LOGIN}.city`;
/** The role whose cookie this page restores. The console has none. */
const COOKIE_ROLE = { ride: 'rider', drive: 'driver' }[PAGE];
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

/**
 * Returns the login in the cookie that a node sets with each token. Safari deletes `localStorage`
 * after a week without a visit, and would also delete a cookie that a script has written.
 * @param {string | undefined} role
 * @returns {(Login & Device) | null}
 */
function loginInCookie(role) {
    const pattern = new RegExp(`(?:^|; )__Host-hansom-${role}=(\\w+)\\.([^;]+)`);
    const [, person, encoded = ''] = pattern.exec(document.cookie) ?? [];
    const secret = decoded(encoded);
    return role && person && secret ? { person, secret, role, name: '' } : null;
}

/** Restores the login from the cookie. Without a network, it gets its token and name later. */
async function restoreLogin() {
    const backup = loginInCookie(COOKIE_ROLE);
    if (!backup) return null;
    keep(backup);
    await renewToken().catch(() => {});
    return login;
}

/** Signs a person in, or out. @param {Login | null} next */
function keep(next) {
    // Another tab may have signed in since.
    if (next) localStorage.setItem(LOGIN, JSON.stringify(next));
    else if (stored(LOGIN)?.secret === login?.secret) localStorage.removeItem(LOGIN);
    if (!next && login?.secret && loginInCookie(login.role)?.secret === login.secret)
        document.cookie = `__Host-hansom-${login.role}=; Secure; Path=/; Max-Age=0`;
    login = next;
    const header = next && !next.token ? HEADERS[next.role] : undefined;
    session.device = next && { token: next.token ?? null, headers: header ? { [header]: next.person } : {} };
}

/**
 * Gets a token, and keeps it. Throws a refusal with status 401 for an unknown device.
 * @param {Device} device
 */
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
    // It has the token, and the drafts of the desk.
    sessionStorage.clear();
    const options = { body, anonymous: true, retry_timeout_ms: 0, response_timeout_ms: 3_000 };
    if (body.secret) await request('POST', url('/v1/tokens/revoke'), options).catch(() => {});
    location.replace(location.pathname);
}

/**
 * The end of a link that signs a device in.
 * @typedef {{ person?: string, code?: string, join?: string }} Link
 */

/** Returns the invitation or the sign-up in a link. @param {string} link @returns {Link | null} */
export function parseLink(link) {
    const [, person, code, join] = /#(?:invite=([\w.-]+)\.([\w-]+)|join=([\w.-]+))$/.exec(link.trim()) ?? [];
    return join ? { join } : code ? { person, code } : null;
}

/** @param {Link | null} a @param {Link | null} b */
const isSameLink = (a, b) => a?.code === b?.code && a?.join === b?.join;

/**
 * Covers the page with a form that Escape does not close.
 * @param {string} title
 * @param {() => void} submit
 * @param {Child[]} children
 */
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
 * Signs this device in with a link.
 * @param {Link} link
 * @param {{ name: string, card_last4?: string, is_new?: true }} answers of the person who signs up
 */
async function redeem(link, answers) {
    const pending = stored(PENDING);
    const secret = isSameLink(pending, link) ? pending.secret : newKey();
    localStorage.setItem(PENDING, JSON.stringify({ ...link, secret }));
    const options = { body: { code: link.join, secret, ...answers }, anonymous: true };
    const joined = link.join ? await request('POST', url('/v1/sign-up/redeem'), options) : null;
    await exchange({ ...link, person: joined?.person ?? link.person ?? '', secret });
    localStorage.removeItem(PENDING);
}

/** @param {unknown} error @param {string} code */
const hasCode = (error, code) => error instanceof Refusal && error.problem.code === code;

/** @param {unknown} error @param {Link} link @param {boolean} hasSentDigits */
function whyNotRedeemed(error, link, hasSentDigits) {
    if (hasCode(error, 'NAME_MISMATCH'))
        return t(
            'This number has been used with us before. If that was you, try the name that you gave then, or call the office.',
        );
    if (hasCode(error, 'CARD_DIGITS_REQUIRED'))
        return hasSentDigits
            ? t('These digits do not match. Try again, or call the office.')
            : t('Welcome back. To protect your saved card, please enter its last four digits.');

    if (has(error, 401))
        return t('This link has expired, or was used on another device. Please ask for a new one.');
    if (link.join && has(error, 403)) return t('This number cannot sign up here. Please call the office.');
    if (link.join && has(error, 400))
        return hasSentDigits
            ? t('These digits do not match. Try again, or call the office.')
            : t('Check your name, and try again.');
    return t('Signing in has failed. Check your connection, and try again.');
}

/**
 * Redeems a link at the press of a button. Messengers open links for a preview, and would use it up.
 * @param {string} title
 * @param {Link} link
 * @param {Login | null} before who is signed in on this device
 * @param {SignUpInfo | null} firm
 * @returns {Promise<void>}
 */
function offer(title, link, before, firm) {
    return new Promise((resolve) => {
        const name = h('input', { required: true, maxlength: 64, autocomplete: 'name' });
        const welcome = link.join
            ? h('label', t('Your name, in full and first name first'), name)
            : h('p', t('You are invited. The link works once, so sign in on the device that you will use.'));
        const digits = h('input', { inputmode: 'numeric', minlength: 4, maxlength: 4, autocomplete: 'off' });
        const card = h('label', { hidden: true }, t('Last four digits of your card'), digits);
        const problem = h('p', { class: 'bad', role: 'alert' });
        const button = h('button', { type: 'submit' }, t('Sign in'));
        const newcomer = h(
            'button',
            { type: 'button', hidden: true, onclick: () => void submit(true) },
            t('I am new here'),
        );
        const close = () => {
            dialog.remove();
            resolve();
        };
        const back = h(
            'button',
            { type: 'button', hidden: !before, onclick: close },
            before ? t('Stay signed in as {name}', { name: before.name }) : t('Back'),
        );
        const submit = async (/** @type {true | undefined} */ is_new = undefined) => {
            button.disabled = newcomer.disabled = true;
            const card_last4 = (!card.hidden && !is_new && digits.value) || undefined;
            try {
                await redeem(link, { name: name.value.trim(), card_last4, is_new });
                const body = { person: before?.person, secret: before?.secret };
                if (body.secret)
                    request('POST', url('/v1/tokens/revoke'), { body, anonymous: true }).catch(() => {});
                close();
            } catch (error) {
                // A restored login has forgotten its link, so this may be the invitation that made it.
                if (has(error, 401) && before && before.person === link.person) return close();
                const isFinal = has(error, 401) || has(error, 403);
                welcome.hidden = button.hidden = isFinal;
                if (isFinal || has(error, 409)) {
                    card.hidden = !hasCode(error, 'CARD_DIGITS_REQUIRED');
                    // It takes the number from the earlier record, so it is offered only after a wrong
                    // answer.
                    newcomer.hidden = isFinal || (!card.hidden && !card_last4);
                    digits.focus();
                }
                if (link.join && isFinal) back.hidden = false;
                problem.classList.toggle('bad', !!card.hidden || !!card_last4);
                problem.textContent = whyNotRedeemed(error, link, !!card_last4);
            }
            button.disabled = newcomer.disabled = false;
        };
        const fields = [welcome, problem, card, button, newcomer, back, ...waysOut(firm)];
        const dialog = cover(title, () => void submit(), ...fields);
    });
}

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
 * Returns the city in an address such as `/ride/?city=2`, which names the firm in a cluster with tenants. The
 * browser keeps it, because links and icons lead to the page without it.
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
            ({ is_sms_in_doubt }) =>
                waitForLink(
                    is_sms_in_doubt
                        ? t('We do not know if the link was sent. If none comes, ask for another one.')
                        : t('We have sent a link to {phone}. Open it within 15 minutes.', { phone }),
                ),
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

/**
 * Covers the page until a link loads it again.
 * @param {string} title
 * @param {boolean} signsUp
 * @returns {Promise<never>}
 */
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
    const known = stored(LOGIN) ?? (await restoreLogin());
    // People return to a page by the link in their messages.
    if (link && !isSameLink(link, known)) {
        const firm = link.join ? await readFirm() : null;
        await offer(firm?.seller?.name ?? title, link, known, firm);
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
 * without tokens, `#as=ID` names the person, or else `guest` does. With `signsUp`, strangers can sign up if
 * the firm allows it.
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

// Sign-in by invitation, for the console and the pages of riders and drivers. The browser redeems the code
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
import { url } from './url.js';

/** @import { Child } from './dom.js' */
/** @import { IssuedToken } from './dev/types' */

/** @typedef {{ person: string, secret: string, code: string }} Device */
/**
 * Who is signed in. It has no secret in a cluster without tokens, where a page only names its person.
 * @typedef {Partial<Device> & { person: string, role: string, name: string, token?: string | null }} Login
 */

/** Each page has its own login, so that one phone can serve a driver who also rides. */
const LOGIN = `hansom.login.${location.pathname.split('/')[1]}`;
/** The device whose invitation may have been redeemed without a response. */
const PENDING = `${LOGIN}.pending`;
/** The headers that name a person in a cluster without tokens. @type {Record<string, string>} */
const HEADERS = { rider: 'X-User-ID', driver: 'X-Driver-ID' };
/** How old a token gets before it is renewed, in milliseconds. Those of staff last only 15 minutes. */
const RENEW_MS = { party: 60 * 60_000, staff: 5 * 60_000 };
/** How often the page looks whether that is due, in milliseconds. Timers stop while a phone sleeps. */
const LOOK_MS = 30_000;
/** The shortest time between two renewals after refusals, in milliseconds. */
const PAUSE_MS = 1_000;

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
    /** @type {IssuedToken} */
    const { person, role, name, token } = await request('POST', url`/v1/tokens`, {
        body: device,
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
        const { person, secret, code, role } = login ?? {};
        if (!person || !secret || !code) return;
        // Signing out in one tab also ends the others.
        if (stored(LOGIN)?.secret !== secret) return location.reload();
        if (Math.abs(Date.now() - renewedAt) < PAUSE_MS) await sleep(PAUSE_MS);
        await exchange({ person, secret, code }).catch((error) => {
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
    if (body.secret) await request('POST', url`/v1/tokens/revoke`, options).catch(() => {});
    location.replace(location.pathname);
}

/** Returns the invitation in a link. @param {string} link */
function invitationIn(link) {
    const [, person, code] = /#invite=([\w.-]+)\.([\w-]+)$/.exec(link.trim()) ?? [];
    return person && code ? { person, code } : null;
}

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
 * Redeems an invitation at the press of a button. Messengers open links for a preview, and would use it up.
 * @param {string} title
 * @param {{ person: string, code: string }} invitation
 * @param {Login | null} before who is signed in on this device
 * @returns {Promise<void>}
 */
function offer(title, invitation, before) {
    return new Promise((resolve) => {
        const welcome = h(
            'p',
            t('You are invited. The link works once, so sign in on the device that you will use.'),
        );
        const problem = h('p', { class: 'bad', role: 'alert' });
        const button = h('button', { type: 'submit' }, t('Sign in'));
        const close = () => {
            dialog.remove();
            resolve();
        };
        const redeem = async () => {
            button.disabled = true;
            const pending = stored(PENDING);
            /** @type {Device} */
            const device = pending?.code === invitation.code ? pending : { ...invitation, secret: newKey() };
            try {
                localStorage.setItem(PENDING, JSON.stringify(device));
                await exchange(device);
                localStorage.removeItem(PENDING);
                const body = { person: before?.person, secret: before?.secret };
                if (body.secret)
                    request('POST', url`/v1/tokens/revoke`, { body, anonymous: true }).catch(() => {});
                close();
            } catch (error) {
                welcome.hidden = button.hidden = has(error, 401);
                problem.textContent = button.hidden
                    ? t('This link has expired, or was used on another device. Please ask for a new one.')
                    : t('Signing in has failed. Check your connection, and try again.');
            }
            button.disabled = false;
        };
        const dialog = cover(
            title,
            () => void redeem(),
            welcome,
            problem,
            button,
            before &&
                h(
                    'button',
                    { type: 'button', onclick: close },
                    t('Stay signed in as {name}', { name: before.name }),
                ),
        );
    });
}

/** Asks for a link. An app on the home screen does not get those that are tapped in messages. @param {string} title */
function askForLink(title) {
    const input = h('input', {
        required: true,
        autocomplete: 'off',
        oninput: () => input.setCustomValidity(''),
    });
    const open = () => {
        if (invitationIn(input.value)) location.hash = input.value.trim().replace(/.*#/, '');
        else input.setCustomValidity(t('This is not the link of an invitation.'));
        input.reportValidity();
    };
    // The form covers the emergency button of a page whose person has just been locked out.
    const sos = () => /** @type {HTMLElement | null} */ (document.querySelector('button.sos'));
    cover(
        title,
        open,
        h('p', t('To sign in, open the link of your invitation. The taxi firm sends it to your phone.')),
        h('label', t('Or paste the link here'), input),
        h('button', { type: 'submit' }, t('Continue')),
        sos() && h('button', { type: 'button', onclick: () => sos()?.click() }, t('Emergency')),
    );
    return /** @type {Promise<never>} */ (new Promise(() => {})); // the link loads the page again
}

/**
 * Redeems the invitation in the address, or else continues the login of this device, which needs no network.
 * From then on, the token is renewed.
 * @param {string} title the name of the page
 * @param {(why: string) => Promise<void>} ask called after a refusal, if the device is not signed in
 */
export async function resumeSession(title, ask) {
    const invitation = invitationIn(location.hash);
    /** @type {Login | null} */
    const known = stored(LOGIN);
    // People return to a page by the link in their messages.
    if (invitation && invitation.code !== known?.code) await offer(title, invitation, known);
    if (invitation) history.replaceState(null, '', location.pathname);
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
        keep({ person, role, name: (await get(url`/v1/${role}s/${person}`)).name });
    } catch (error) {
        // Each run of the demo begins with no people.
        if (has(error, 404) || has(error, 400)) keep(null);
    }
}

/**
 * Returns who is signed in on the page of a rider or driver, and covers the page until then. In a cluster
 * without tokens, `#as=ID` names the person, or else `guest` does.
 * @param {{ title: string, guest?: (() => Promise<string>) | undefined }} options
 * @returns {Promise<Login>}
 */
export async function startSession({ title, guest }) {
    const ask = () => (document.querySelector('.session') ? new Promise(() => {}) : askForLink(title));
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
    return login ?? askForLink(title);
}

// A link to the page that is open changes only the fragment.
addEventListener('hashchange', () => /^#(invite|as)=/.test(location.hash) && location.reload());

// What the browser tests of the pages for riders and drivers share.

import assert from 'node:assert/strict';
import { createECDH } from 'node:crypto';
import { eventually } from './stage.mjs';

const vapid = createECDH('prime256v1');
const public_key = vapid.generateKeys('base64url');
const private_key = Buffer.from(vapid.getPrivateKey('hex').padStart(64, '0'), 'hex').toString('base64url');
/** The setting `channels.web_push`. */
export const WEB_PUSH = { contact: 'mailto:ops@example.com', public_key, private_key };

/** Rides in tests take seconds, and a slow machine must not let a booking or an offer expire. */
export const PATIENT = {
    top_speed_kmh: 0,
    offer_ttl_ms: 300_000,
    offer_shown_ms: 300_000,
    booking_ttl_ms: 600_000,
};

/**
 * Opens the page of a rider or driver on a phone, and signs them in by invitation. The options are those of
 * `Page.open`.
 */
export async function openPhone(stage, person, at, options = {}) {
    const { link } = await stage.api('POST', '/v1/invitations', { person: person.id, reveal: true });
    const { pathname, hash } = new URL(link);
    const page = await stage.browser({ width: 390, height: 844, at, ...options });
    await page.open(pathname + hash);
    await page.click('.session [type=submit]');
    await page.until('document.querySelector(".sheet h1") && navigator.serviceWorker.controller');
    return page;
}

/** Sets values of the policy at all nodes. */
export const setPolicy = (stage, base, rules = []) => stage.document('policy', () => ({ base, rules }));

/** Types the beginning of a place's name into a field, and taps the result. */
export async function choosePlace(page, label, { name }) {
    await page.fill(label, name.slice(0, 9));
    // Until the results arrive, the list has recent places, of which none is marked.
    await page.until('document.querySelector("ul:not([hidden]) > [aria-selected=true]")');
    await page.click(name);
}

/** Waits until the cluster knows that a car is at a place. */
export async function driveTo(stage, page, driver, place) {
    await page.position(place);
    await eventually(`the car is at ${place.name}`, async () => {
        const { lat, lng } = await stage.api('GET', `/v1/drivers/${driver.id}/meta`);
        return Math.hypot(lat - place.lat, lng - place.lng) < 1e-4;
    });
}

/**
 * Lets the page's requests to a path reach the cluster, but never their responses, until it is reloaded.
 * With `sent: false` they are lost on the way there.
 */
export function loseResponses(page, ending, { sent = true } = {}) {
    const script = `const [ending, sent] = arguments, real = fetch;
        window.fetch = (url, options) => {
            if (!url.endsWith(ending)) return real(url, options);
            window.lost = true;
            if (sent) real(url, options).catch(() => {});
            return new Promise(() => {});
        }`;
    return page.run(script, ending, sent);
}

/** Returns the idempotency key of each POST that the page has sent to a path. */
export async function keysSentTo(page, ending) {
    await page.check();
    const sent = page.requests.filter(({ method, url }) => method === 'POST' && url.endsWith(ending));
    return sent.map(({ headers }) => new Headers(headers).get('idempotency-key'));
}

/**
 * Fails if a page has asked a node for anything but its own files and the operations of the API's document.
 */
export async function assertDocumented(stage) {
    const { paths } = await stage.api('GET', '/v1/openapi.json');
    const operations = Object.entries(paths).flatMap(([path, methods]) =>
        Object.keys(methods).map(
            (method) => new RegExp(`^${method.toUpperCase()} ${path.replace(/\{\w+\}/g, '[^/]+')}$`),
        ),
    );
    for (const page of stage.pages) {
        await page.check();
        for (const { method, url } of page.requests) {
            const { protocol, origin, pathname } = new URL(url);
            const isOther =
                !/^(http|ws):$/.test(protocol) || origin === stage.payments || method === 'OPTIONS';
            if (isOther || /^\/(ride|drive|pay|track|console)\//.test(pathname)) continue;
            assert(
                operations.some((operation) => operation.test(`${method} ${pathname}`)),
                `${method} ${pathname} is not documented`,
            );
        }
    }
}

const SHIFT = `import(new URL('shift.js', document.querySelector('script[src]').src))`;

/**
 * Headless Chromium has no screen to lock. The cluster knows a visible page by its socket, so this waits for
 * that.
 */
export async function setHidden(page, hidden) {
    await page.run(
        `Object.defineProperty(document, 'hidden', { value: arguments[0], configurable: true });
        document.dispatchEvent(new Event('visibilitychange'));`,
        hidden,
    );
    if (!hidden) await page.until(`${SHIFT}.then(({ stream }) => stream.isLive)`);
}

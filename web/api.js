// Requests to the node: tokens, retries, errors, and server-sent events.

/** @import { BodyOf, Config, MethodOf, Problem, ResponseOf } from './dev/types' */

import { Url, url } from './url.js';

const TOKEN = 'hansom.token';
/** How long a request is repeated, in milliseconds. A partition has a new leader after a second. */
const RETRY_TIMEOUT_MS = 12_000;
/** Pause between two tries, unless the node names a longer one. */
const PAUSE_MS = 250;
const PAUSE_MAX_MS = 2_000;
/**
 * A request fails if no response begins in this time, in milliseconds, or if its body takes as
 * long. A node gives up after ten seconds.
 */
const RESPONSE_TIMEOUT_MS = 11_000;
/** A stream fails without data for this time, in milliseconds. Nodes send a comment every ten seconds. */
const STREAM_MS = 25_000;

/** An error of the API, or the lack of a response. */
export class Refusal extends Error {
    /** @param {Partial<Problem>} problem */
    constructor(problem) {
        super(problem.detail ?? problem.title ?? 'The request failed.');
        this.problem = problem;
    }
}

/** The node's configuration for the page. @type {Config} */
export const config = { build: '', tokens: false, demo: false, countries: {} };

/** Reads the configuration. Returns true if the node has another build of this page. */
export async function readConfig() {
    const known = config.build;
    Object.assign(config, await get(url('config.json'), { anonymous: true }));
    return known !== '' && known !== config.build;
}

/** Returns the token of this tab. */
export const token = () => (session.device ? session.device.token : sessionStorage.getItem(TOKEN));

/** Keeps a token that the user has brought. @param {string | null} text */
export function setToken(text) {
    if (text) sessionStorage.setItem(TOKEN, text);
    else sessionStorage.removeItem(TOKEN);
}

/** Returns a part of an address as text; `null` if the address is damaged there. @param {string} part */
export function decoded(part) {
    try {
        return decodeURIComponent(part);
    } catch {
        return null;
    }
}

/**
 * Takes the token from an address such as `/console/#token=...`, and removes it there. If it is
 * damaged, the tab has no token, and the page asks for one. Returns true if the address had one.
 */
export function takeToken() {
    const found = /^#token=([^&]+)/.exec(location.hash);
    if (!found) return false;
    setToken(decoded(/** @type {string} */ (found[1])));
    history.replaceState(null, '', '#/');
    return true;
}

/** Returns the claims of the token, for display only. */
export function claims() {
    try {
        const body = (token() ?? '').split('.')[1] ?? '';
        const bytes = atob(body.replaceAll('-', '+').replaceAll('_', '/'));
        const text = new TextDecoder().decode(Uint8Array.from(bytes, (c) => c.charCodeAt(0)));
        return /** @type {{ sub?: string, exp?: number, role?: string, tenant?: string }} */ (
            JSON.parse(text)
        );
    } catch {
        return {};
    }
}

/**
 * What the page or `session.js` sets. `signIn` gets a token after a refusal, and ends when there is one.
 * `device` is how a device that has signed in by invitation names its person.
 * @type {{ signIn: (why: string) => Promise<void>,
 *     device: { token: string | null, headers: Record<string, string> } | null }}
 */
export const session = {
    device: null,
    signIn: () => Promise.reject(new Refusal({ detail: 'There is no token.' })),
};

/**
 * Waits for a token after a refusal. The refusal may be late, and the tab has another token by now.
 * @param {string | null} refused
 * @param {string} why
 */
async function renew(refused, why) {
    if (token() === refused) await session.signIn(why);
}

/**
 * Ends a request when nothing comes for a while. A node that hangs or has lost its network closes
 * no connection, and browsers wait for minutes. Call `stop` once the body is read, because `signal`
 * may live as long as the page, and would keep a listener for each request.
 * @param {number} ms
 * @param {AbortSignal} [signal] also ends the request
 */
export function limited(ms, signal) {
    const ended = new AbortController();
    const forward = () => ended.abort(signal?.reason);
    let timer = 0;
    const extend = () => {
        clearTimeout(timer);
        timer = setTimeout(() => ended.abort(), ms);
    };
    const stop = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', forward);
    };
    if (signal?.aborted) forward();
    else signal?.addEventListener('abort', forward);
    extend();
    return { signal: ended.signal, extend, stop };
}

/**
 * An `anonymous` request has no token, and does not wait for one. `origin` names another node than the
 * page's. A `file` is sent as it is, in place of a `body` in JSON.
 * @template [Body=unknown]
 * @typedef {{ body?: Body, file?: Blob, headers?: Record<string, string>, signal?: AbortSignal,
 *     retry_timeout_ms?: number, response_timeout_ms?: number, key?: string, anonymous?: boolean,
 *     origin?: string }} Options
 */

/**
 * Sends a request and returns the JSON of its response. While the node says to retry, it retries
 * with exponential backoff and the same idempotency key. After 401 it waits for a new token. Throws
 * a {@link Refusal}.
 * @template {string} P
 * @template {MethodOf<P>} M
 * @param {M} method
 * @param {Url<P>} path
 * @param {Options<BodyOf<M, P>>} [options]
 * @returns {Promise<ResponseOf<M, P>>}
 */
export async function request(method, path, options = {}) {
    const {
        body,
        signal,
        retry_timeout_ms = RETRY_TIMEOUT_MS,
        response_timeout_ms = RESPONSE_TIMEOUT_MS,
    } = options;
    /** @type {Record<string, string>} */
    const key = method === 'GET' ? {} : { 'Idempotency-Key': options.key ?? newKey() };
    const address = (options.origin ?? '') + Url.text(path);
    const until = performance.now() + retry_timeout_ms;
    for (let pause = PAUSE_MS; ; pause = Math.min(2 * pause, PAUSE_MAX_MS)) {
        /** @type {Partial<Problem>} */
        let problem;
        const held = token();
        const limit = limited(response_timeout_ms, signal);
        try {
            const response = await fetch(address, {
                method,
                headers: {
                    ...(options.anonymous ? {} : authorization()),
                    ...(body === undefined ? {} : { 'Content-Type': 'application/json' }),
                    ...options.headers,
                    ...key,
                },
                cache: 'no-store',
                body: options.file ?? JSON.stringify(body),
                signal: limit.signal,
            });
            limit.extend();
            if (response.ok)
                return await (response.status === 204 ? /** @type {any} */ (null) : response.json());
            problem = await problemOf(response);
        } catch (error) {
            if (signal?.aborted) throw error;
            problem = { title: 'No node responds.', detail: 'No node responds.', retryable: true };
        } finally {
            limit.stop();
        }
        if (problem.status === 401 && !options.anonymous) {
            await renew(held, problem.detail ?? '');
            continue;
        }
        const wait = Math.max(pause, problem.retry_after_ms ?? 0);
        if (!problem.retryable || performance.now() + wait > until) throw new Refusal(problem);
        await sleep(wait, signal);
    }
}

/** Returns a random key. `randomUUID` exists on HTTPS and loopback only. */
export function newKey() {
    return [...crypto.getRandomValues(new Uint8Array(16))]
        .map((byte) => byte.toString(16).padStart(2, '0'))
        .join('');
}

/** @type {<P extends string>(path: Url<P>, options?: Options<never>) => Promise<ResponseOf<'GET', P>>} */
export const get = (path, options) => request('GET', /** @type {Url} */ (path), options);

/** Returns the headers that say who sends a request. @returns {Record<string, string>} */
export function authorization() {
    const held = token();
    return held ? { Authorization: `Bearer ${held}` } : (session.device?.headers ?? {});
}

/** @param {Response} response @returns {Promise<Partial<Problem>>} */
async function problemOf(response) {
    const text = await response.text();
    try {
        return JSON.parse(text);
    } catch {
        const { status } = response;
        const retryable = status === 502 || status === 503 || status === 504;
        return { status, retryable, detail: `The response has status ${status}.` };
    }
}

/**
 * Waits. Ends early, with an error, if the signal is aborted.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function sleep(ms, signal) {
    return new Promise((resolve, reject) => {
        const stop = () => {
            clearTimeout(timer);
            reject(signal?.reason);
        };
        const timer = setTimeout(() => {
            signal?.removeEventListener('abort', stop);
            resolve();
        }, ms);
        if (signal?.aborted) stop();
        else signal?.addEventListener('abort', stop, { once: true });
    });
}

/** Splits the text of server-sent events. */
export class EventReader {
    #rest = '';
    #event = 'message';
    /** @type {string[]} */
    #data = [];
    /** The cursor from which the stream can be continued. @type {{ id?: string }} */
    #cursor = {};

    /**
     * Takes a piece of the stream, and returns the events that are complete.
     * @param {string} text
     */
    take(text) {
        const lines = (this.#rest + text).split('\n');
        this.#rest = lines.pop() ?? '';
        /** @type {{ event: string, data: string, id?: string }[]} */
        const events = [];
        for (const line of lines.map((line) => line.replace(/\r$/, ''))) {
            const [, name, value] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
            if (line === '') {
                if (this.#data.length)
                    events.push({ event: this.#event, data: this.#data.join('\n'), ...this.#cursor });
                this.#event = 'message';
                this.#data = [];
            } else if (name === 'event') {
                this.#event = value ?? '';
            } else if (name === 'id') {
                this.#cursor = { id: value ?? '' };
            } else if (name === 'data') {
                this.#data.push(value ?? '');
            }
        }
        return events;
    }
}

/**
 * Opens a stream of server-sent events. `EventSource` cannot send the token. After 401 it calls
 * `refused`, and waits for a new token. Ends with the stream. Fails if no data comes for a while.
 * @param {Url} path
 * @param {{ signal: AbortSignal, refused?: () => void, silence_ms?: number, origin?: string, headers?:
 *     Record<string, string> }} options
 * @returns {AsyncGenerator<{ event: string, data: any, id?: string }>}
 */
export async function* events(
    path,
    { signal, refused, silence_ms = STREAM_MS, origin = '', headers = authorization() },
) {
    const held = token();
    headers = { Accept: 'text/event-stream', ...headers };
    const limit = limited(silence_ms, signal);
    let body;
    try {
        const response = await fetch(origin + Url.text(path), {
            headers,
            cache: 'no-store',
            signal: limit.signal,
        });
        if (response.status === 401) {
            refused?.();
            await renew(held, (await problemOf(response)).detail ?? '');
            return;
        }
        if (!response.ok || !response.body) throw new Refusal(await problemOf(response));
        body = response.body.pipeThrough(new TextDecoderStream()).getReader();
        const reader = new EventReader();
        for (;;) {
            limit.extend();
            const { done, value } = await body.read();
            if (done) return;
            for (const event of reader.take(value)) yield { ...event, data: JSON.parse(event.data) };
        }
    } finally {
        limit.stop();
        // Closes the connection if the caller wants no more events.
        void body?.cancel().catch(() => {});
    }
}

/** @param {string} text */
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

/**
 * Returns a request as a `curl` command, without the token.
 * @param {string} method
 * @param {Url} path
 * @param {Options} [options]
 */
export function curl(method, path, { body, headers = {} } = {}) {
    const parts = ['curl'];
    if (method !== 'GET') parts.push('-X', method);
    if (config.tokens) parts.push('-H', '"Authorization: Bearer $HANSOM_TOKEN"');
    for (const [name, value] of Object.entries(headers)) parts.push('-H', quoted(`${name}: ${value}`));
    if (body !== undefined) {
        parts.push('-H', quoted('Content-Type: application/json'), '-d', quoted(JSON.stringify(body)));
    }
    return [...parts, quoted(location.origin + Url.text(path))].join(' ');
}

// The retry loop. All calls and all connections of streams go through it.

import { type Failure, OutcomeUnknown, Refused, Unavailable } from './errors.js';
import type { CallOptions, Config } from './options.js';
import { failureOf, holdsForEarlierTries, isRetryable, mayHaveRun, pauseMs } from './retry-rules.js';
import { sleep, throwIfAborted, Timeout, within } from './time.js';
import { Tokens } from './tokens.js';

const TIMEOUT_MS = 15_000;
const TRY_TIMEOUT_MS = 5_000;
/** No retry starts with less time than this: a node might execute what the app no longer waits for. */
const TRY_MIN_MS = 100;

/** A request, before a node is chosen for it. It has a `key` if it is a change. */
export interface Call extends CallOptions {
    method: string;
    /** The path and the query. */
    target: string;
    body?: string;
}

/** One try of a call. */
export interface Try {
    node: string;
    token: string | undefined;
    /** Aborted if the try is given up. */
    signal: AbortSignal;
}

/** Reads a successful response. If it throws, the response counts as lost. */
type Read<T> = (response: Response, attempt: Try) => Promise<T>;

/** Sends calls to the nodes. It stays with one node until that fails. */
export class Transport {
    readonly #config: Config;
    readonly #tokens: Tokens;
    readonly #nodes: string[];
    #current: number;

    constructor(config: Config) {
        if (config.nodes.length === 0 || !config.nodes.every((node) => /^https?:\/\/./.test(node))) {
            throw new TypeError('`nodes` needs one or more addresses such as "https://n1.example.com"');
        }
        this.#config = config;
        this.#tokens = new Tokens(config.token);
        this.#nodes = config.nodes.map((node) => node.replace(/\/+$/, ''));
        this.#current = Math.floor(Math.random() * this.#nodes.length);
    }

    /** Lets the next node take its turn, unless another call has already left this one. */
    leave(node: string): void {
        if (this.#nodes[this.#current] === node) this.#current = (this.#current + 1) % this.#nodes.length;
    }

    /** Tries until the response is final or the time has run out. */
    async send<T>(call: Call, read: Read<T>): Promise<T> {
        const { key, signal, timeoutMs = this.#config.timeoutMs ?? TIMEOUT_MS } = call;
        // The query stays out of messages, because it may have a person's position.
        const name = `${call.method} ${call.target.split('?')[0]}`;
        const deadline = performance.now() + timeoutMs;
        const leftMs = () => deadline - performance.now();
        let isInDoubt = false;
        let hasRefreshed = false;
        try {
            for (let tries = 1; ; tries++) {
                const token = await this.#tokens.get(leftMs(), signal).catch((error) => {
                    throw error instanceof Timeout ? new Unavailable(name, { reason: 'no token' }) : error;
                });
                const node = this.#nodes[this.#current]!;
                const result = await this.#try(call, node, token, leftMs(), read);
                if ('value' in result) return result.value;

                isInDoubt ||= mayHaveRun(result);
                throwIfAborted(signal);
                if (result.status === 401 && this.#config.token && !hasRefreshed) {
                    this.#tokens.reject(token);
                    hasRefreshed = true;
                    continue;
                }
                if (!isRetryable(result)) throw new Refused(name, result);

                this.leave(node);
                const pause = pauseMs(tries, result);
                if (pause + TRY_MIN_MS > leftMs()) throw new Unavailable(name, result);
                this.#config.onRetry?.(result, pause);
                await sleep(pause, signal);
            }
        } catch (error) {
            const isDecided = error instanceof Refused && holdsForEarlierTries(error.code);
            throw key !== undefined && isInDoubt && !isDecided ? new OutcomeUnknown(name, key, error) : error;
        }
    }

    async #try<T>(call: Call, node: string, token: string | undefined, leftMs: number, read: Read<T>) {
        const { fetch = globalThis.fetch, tryTimeoutMs = TRY_TIMEOUT_MS } = this.#config;
        const { method, target, body, key, pressedAt } = call;
        const headers = new Headers(this.#config.headers);
        for (const [name, value] of Object.entries(call.headers ?? {})) headers.set(name, value);
        if (token) headers.set('authorization', `Bearer ${token}`);
        if (body !== undefined) headers.set('content-type', 'application/json');
        if (key !== undefined) headers.set('idempotency-key', key);
        if (pressedAt !== undefined)
            headers.set('x-step-age-ms', String(Math.max(0, Math.round(Date.now() - pressedAt))));

        const exchange = async (signal: AbortSignal): Promise<{ value: T } | Failure> => {
            const response = await fetch(node + target, { method, headers, body, signal });
            if (!response.ok) return failureOf(response);
            return { value: await read(response, { node, token, signal }) };
        };
        const lost = (error: unknown): Failure => ({ reason: `${node}: ${error}` });
        return within(Math.min(leftMs, tryTimeoutMs), call.signal, exchange).catch(lost);
    }
}

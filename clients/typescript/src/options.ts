import type { Failure } from './errors.js';
import type { TokenProvider } from './tokens.js';

/** The settings of a client. */
export interface Config {
    /**
     * The addresses of nodes or load balancers of one region, such as `https://n1.example.com`. The client
     * starts at a random one, and takes the next when that fails.
     */
    nodes: readonly string[];
    /** Supplies the token. A cluster without `--auth-keys` needs none. */
    token?: TokenProvider;
    /** Headers of all HTTP requests, such as `X-App-Version`, or the `X-User-ID` of a gateway. */
    headers?: Record<string, string>;
    /** The time for all tries of a call and the pauses between them, in milliseconds. Default: 15,000. */
    timeoutMs?: number;
    /**
     * The time for one try, in milliseconds. Default: 5,000. Keep it above the two seconds after which a
     * node responds with `RETRY`.
     */
    tryTimeoutMs?: number;
    /** Called before each pause between two tries, for a log or for a "reconnecting" sign. */
    onRetry?: (failure: Failure, pauseMs: number) => void;
    /** Replaces the global `fetch`. */
    fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** The options that every call has, besides the `path`, `query` and `body` of its operation. */
export interface CallOptions {
    /**
     * The idempotency key of a change, 1 to 255 bytes. Default: a new one. Pass your own to repeat a change
     * after `OutcomeUnknown`, or after a restart of the app.
     */
    key?: string;
    /**
     * For a driver's step of a trip: when they pressed the button, as from `Date.now()`. The bill then does
     * not depend on when the step arrives. Default: the time of the call. Store it with the `key`.
     */
    pressedAt?: number;
    /** Further headers of this call. */
    headers?: Record<string, string>;
    /** Replaces the client's `timeoutMs` for this call. */
    timeoutMs?: number;
    /** Ends the call with the signal's reason, or with `OutcomeUnknown` if a change may have happened. */
    signal?: AbortSignal;
}

/** The options of a stream. */
export interface StreamOptions {
    /** The `cursor` of the last event that the app has handled. Default: begin with the current state. */
    cursor?: string;
    /**
     * Also yields the current records after each connect and each change, so that the app needs no other
     * reads. The payment follows the ride, so a booking's stream then has no last event: leave the loop.
     */
    state?: boolean;
    /** How long the stream tries to connect, each time anew, in milliseconds. Default: five minutes. */
    timeoutMs?: number;
    /** Closes the stream. Its loop then throws the signal's reason. */
    signal?: AbortSignal;
}

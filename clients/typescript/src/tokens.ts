import { throwIfAborted, within } from './time.js';

/**
 * Returns the token of the person who is signed in. The client keeps it until a node responds with 401, and
 * then asks again with `refresh` set. An error that this function throws ends the call or stream.
 */
export type TokenProvider = (refresh: boolean) => string | undefined | Promise<string | undefined>;

/** Keeps the token. Concurrent calls share one request to the provider. */
export class Tokens {
    #pending?: Promise<string | undefined>;
    #token?: string;
    #refresh = false;

    constructor(private readonly provider?: TokenProvider) {}

    /** Returns the token, and asks the provider if there is none. */
    async get(timeoutMs: number, signal?: AbortSignal): Promise<string | undefined> {
        throwIfAborted(signal);
        if (this.#token) return this.#token;
        const pending = (this.#pending ??= Promise.resolve(this.provider?.(this.#refresh)));
        try {
            this.#token = await within(timeoutMs, signal, () => pending);
            return this.#token;
        } finally {
            // A provider that has failed or hangs is asked anew by the next call.
            if (this.#pending === pending) this.#pending = undefined;
        }
    }

    /** Forgets a token that a node has rejected, unless another call has already replaced it. */
    reject(token: string | undefined): void {
        if (token !== this.#token) return;
        this.#token = undefined;
        this.#refresh = true;
    }
}

// A cluster that responds from a script, and a clock that jumps over all waiting.

import type { TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { type Config, Hansom } from '../src/index.js';

/** What a node does with one request. */
export type Step = (signal: AbortSignal) => Response | Promise<Response>;

export const ok: Step = () => Response.json({ booking_id: 'bkg_1' });
export const lost: Step = () => Promise.reject(new TypeError('fetch failed'));
export const silent: Step = () => new Promise(() => {});

/** An error of a node. */
export function problem(status: number, code: string, more: object = {}): Step {
    const body = { status, code, detail: 'why', retryable: status === 429 || status === 503, ...more };
    return () => Response.json(body, { status, headers: body.retryable ? { 'retry-after': '1' } : {} });
}

/** A page of a proxy. */
export function page(status: number, headers: HeadersInit = {}): Step {
    return () => new Response('<h1>nginx</h1>', { status, headers });
}

/**
 * Returns a client of the nodes `a`, `b` and `c` that starts at `a`, and the requests that it has sent. The
 * last step of the script repeats. Time is virtual until the test ends, and starts at 0.
 */
export function fake(t: TestContext, script: Step[], config: Partial<Config> = {}) {
    const sent: { url: URL; headers: Headers; body: unknown; signal: AbortSignal; atMs: number }[] = [];
    const fetch = async (url: string, { headers, body, signal }: RequestInit) => {
        const step = script[sent.length] ?? script.at(-1)!;
        sent.push({
            url: new URL(url),
            headers: new Headers(headers),
            body,
            signal: signal!,
            atMs: Date.now(),
        });
        return step(signal!);
    };
    const random = t.mock.method(Math, 'random', () => 0);
    const hansom = new Hansom({ nodes: ['http://a', 'http://b/', 'http://c'], fetch, ...config });
    random.mock.restore();
    void runClock(t);
    return { hansom, sent, hosts: () => sent.map(({ url }) => url.host).join(' ') };
}

/** The clock's step, and so the precision of measured times, in milliseconds. */
export const TICK_MS = 10;

async function runClock(t: TestContext) {
    let isOver = false;
    t.after(() => (isOver = true));
    t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
    t.mock.method(performance, 'now', () => Date.now());
    for (await setImmediate(); !isOver; await setImmediate()) t.mock.timers.tick(TICK_MS);
}

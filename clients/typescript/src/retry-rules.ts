// What a failed try means: whether to try again, when, and whether a change may have happened.

import type { Failure } from './errors.js';
import type { Schemas } from './operations.js';

const PAUSE_FIRST_MS = 100;
const PAUSE_MAX_MS = 2_000;

/** Retryable codes that promise that the request was not executed. */
const NOT_EXECUTED: Schemas['Code'][] = ['OVERLOADED', 'RATE_LIMITED', 'NOT_READY'];
/** Final codes that a node can send without knowing whether the idempotency key was used before. */
const WITHOUT_THE_KEY: Schemas['Code'][] = [
    'UNAUTHENTICATED',
    'FORBIDDEN',
    'WRONG_REGION',
    'BAD_PEER',
    'CITY_CLOSED',
    'UPDATE_REQUIRED',
];

/** Reads an error response, which may come from a node or from a proxy. */
export async function failureOf(response: Response): Promise<Failure> {
    const { status, headers } = response;
    const problem = problemOf(await response.text());
    const reason = problem ? `${status} ${problem.code}: ${problem.detail}` : `${status}, not from a node`;
    // The header has whole seconds only.
    const retryAfterMs = problem?.retry_after_ms ?? delayOf(headers.get('retry-after'));
    return { reason, status, problem, retryAfterMs };
}

function problemOf(text: string): Schemas['Problem'] | undefined {
    try {
        const body = JSON.parse(text);
        return typeof body.code === 'string' && typeof body.retryable === 'boolean' ? body : undefined;
    } catch {
        return undefined;
    }
}

/** Converts a `Retry-After` to milliseconds. It has seconds or a date (RFC 9110, 10.2.3). */
function delayOf(header: string | null): number | undefined {
    if (!header) return undefined;
    const ms = /^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - Date.now();
    return ms > 0 ? ms : undefined;
}

/** A node says whether a retry can help, also for codes that are newer than this client. */
export function isRetryable({ status, problem }: Failure): boolean {
    if (problem) return problem.retryable;
    return status === undefined || status === 408 || status === 429 || status >= 500;
}

/** `fetch` does not tell a refused connection from a lost response, so both count. */
export function mayHaveRun({ status, problem }: Failure): boolean {
    if (problem) return problem.retryable && !NOT_EXECUTED.includes(problem.code);
    return status === undefined || status >= 500;
}

/** Returns true if a refusal also holds for the earlier tries with the same key. */
export function holdsForEarlierTries(code?: Schemas['Code']): boolean {
    return code !== undefined && !WITHOUT_THE_KEY.includes(code);
}

/**
 * Returns the pause after some failed tries: exponential backoff, but never less than the response asks
 * for. Half of the backoff is jitter, so that apps that failed together do not return together.
 */
export function pauseMs(tries: number, { retryAfterMs = 0 }: Failure): number {
    const half = Math.min(PAUSE_FIRST_MS * 2 ** (tries - 1), PAUSE_MAX_MS) / 2;
    return Math.max(retryAfterMs, half) + Math.random() * half;
}

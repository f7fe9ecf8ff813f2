import type { Schemas } from './operations.js';

/** What went wrong with one try. */
export interface Failure {
    /** One line for a log, such as `503 RETRY: the leader did not respond`. */
    reason: string;
    /** The HTTP status of an error response. Absent if no readable response has arrived. */
    status?: number;
    /** The body of the response. Absent if it does not come from a node, but from a proxy. */
    problem?: Schemas['Problem'];
    /** The least pause that the response asks for, in milliseconds. */
    retryAfterMs?: number;
}

/** The request was refused and not executed. Repeating it unchanged does not help. */
export class Refused extends Error {
    override readonly name = 'Refused';
    /** The HTTP status. */
    readonly status?: number;
    /** The error code, whose meaning never changes. Absent if a proxy has refused the request. */
    readonly code?: Schemas['Code'];
    /** The whole response, which may help to go on: `PRICE_CHANGED` has a new `quote`, for example. */
    readonly problem?: Schemas['Problem'];

    constructor(request: string, { reason, status, problem }: Failure) {
        super(`${request} was refused: ${reason}`);
        this.status = status;
        this.code = problem?.code;
        this.problem = problem;
    }
}

/** The time of the call ran out, and the call has changed nothing. It may succeed later. */
export class Unavailable extends Error {
    override readonly name = 'Unavailable';

    constructor(
        request: string,
        /** What went wrong with the last try. */
        readonly last: Failure,
    ) {
        super(`${request} did not succeed in time, try again later; the last try: ${last.reason}`);
    }
}

/**
 * The change may have happened, or may still happen. Never show this as a failure: repeat the call with
 * {@link OutcomeUnknown.key} to find out. `cause` says what ended the call.
 */
export class OutcomeUnknown extends Error {
    override readonly name = 'OutcomeUnknown';

    constructor(
        request: string,
        /** The idempotency key with which to repeat the call. */
        readonly key: string,
        cause: unknown,
    ) {
        super(`${request} may have taken effect; repeat it with the key ${key} to find out`, { cause });
    }
}

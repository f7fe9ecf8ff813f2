// The way to the cluster: which region and address get a request, and when it is repeated. The rules
// are those of docs/guides/apps/phone-backup.md, "Choose the region".

import { Refusal, request, sleep } from '../api.js';
import { url } from '../url.js';
import { recall, remember } from './store.js';

/** @import { Url } from '../url.js' */
/** @import { Regions } from '../dev/types' */

/** A region that is silent for so long is left, in milliseconds. */
const SILENCE_MS = 10_000;
/** How long a look at another region waits for its response, and how often there is one. */
const PROBE_MS = 3_000;
/** How long `patiently` repeats a request. A partition has a new leader after a second. */
const PATIENCE_MS = 12_000;
/** For how long after a move the page does not follow a circular referral back. */
const RECENT_MS = 120_000;
/** Paths about one trip, booking, offer or payment. These stay in the region where they began. */
const OF_ONE_RIDE = /\/(trp|bkg|off|pay)_/;

/** Sends `change` when the cluster falls silent or responds again, and `move` in a new region. */
export const network = new EventTarget();

/** As the region of this page's origin knows them. @type {Pick<Regions, 'this' | 'regions'>} */
let known = { this: 1, regions: {} };
let region = known.this;
/** Counts the requests without a response. Each lets the next address take its turn. */
let turn = 0;
/** @type {number | null} */
let silentSince = null;
let probeAt = 0;
/** The region that this page has left because it was silent, until it returns there. @type {number | null} */
let lost = null;
/** The region that this page has left last, and when. @type {{ region: number, at: number } | null} */
let lastMove = null;

/** Returns the origin of an address, which may be `host:port`. @param {string} address */
export const originOf = (address) => new URL(address.includes('://') ? address : `http://${address}`).origin;

/** @param {number} number of a region */
function addresses(number) {
    const { phones = [], nodes = [] } = known.regions[number] ?? {};
    const listed = (phones.length ? phones : nodes).map(originOf);
    return [...new Set(number === known.this ? [location.origin, ...listed] : listed)];
}

/** Returns the origin that gets the next request to a region, by default the current one. */
export const origin = (number = region) => addresses(number)[turn % addresses(number).length];

/** Returns true if the last request got no response. */
export const isSilent = () => silentSince !== null;

/** Reads the stored list of regions, and renews it in the background. */
export async function startNetwork() {
    known = (await recall('regions')) ?? known;
    region = known.this;
    const renew = async () => {
        const regions = await request('GET', url('/v1/regions'));
        if (region === known.this) region = regions.this;
        await remember('regions', (known = regions));
    };
    renew().catch(() => {});
}

/** A status from 500 on without a code comes from a proxy. @param {unknown} error */
const isNoResponse = (error) =>
    error instanceof Refusal && !error.problem.code && (error.problem.status ?? 500) >= 500;

/** Returns the code of a refusal. @param {unknown} error */
export const codeOf = (error) => (error instanceof Refusal ? error.problem.code : undefined);

/** Returns true if the request may have been executed, and is to be sent again. @param {unknown} error */
export const isRetryable = (error) =>
    isNoResponse(error) || (error instanceof Refusal && error.problem.retryable === true);

/** Turns a final refusal into `null`, and throws all other errors again. @param {unknown} error */
export function unlessRetryable(error) {
    if (isRetryable(error) || !(error instanceof Refusal)) throw error;
    return null;
}

/**
 * Notes whether a request got no response. If so, the next one goes to another address.
 * @param {boolean} silent
 */
export function setSilent(silent) {
    if (silent) turn += 1;
    if (silent === isSilent()) return;
    silentSince = silent ? Date.now() : null;
    network.dispatchEvent(new Event('change'));
}

/** @param {number} number */
function move(number) {
    lastMove = { region, at: Date.now() };
    region = number;
    if (lost === number) lost = null;
    setSilent(false);
    network.dispatchEvent(new Event('move'));
}

/** @param {number} number */
function responds(number) {
    const options = { retry_timeout_ms: 0, response_timeout_ms: PROBE_MS, origin: origin(number) };
    return request('GET', url('/v1/regions'), options).then(
        () => true,
        (error) => !isNoResponse(error),
    );
}

/**
 * Leaves a silent region for one that responds. It asks the silent one last: a phone that comes out
 * of a tunnel must not take that for the loss of a region.
 */
async function lookAround() {
    if (silentSince === null || Date.now() < Math.max(silentSince + SILENCE_MS, probeAt)) return;
    probeAt = Date.now() + PROBE_MS;
    const left = region;
    for (const other of Object.keys(known.regions).map(Number)) {
        if (other === left || !(await responds(other))) continue;
        if (!(await responds(left)) && region === left) {
            lost = left;
            move(other);
        }
        return;
    }
}

/**
 * Throws the failure of a request that the region `asked` has referred to the region `named`. If
 * that one is lost, the ride is not found, so that nothing waits for it. A change of a booking stays
 * retryable: a driver's phone may yet bring it here.
 *
 * Two regions refer to each other if one has lost its majority, and the other lacks the ride. The
 * page then moves, unless it has just come from there.
 * @param {unknown} error
 * @param {{ asked: number, named: number }} regions
 * @param {string} method
 * @param {Url} path
 * @returns {never}
 */
function unlessLost(error, { asked, named }, method, path) {
    const isCircular = error instanceof Refusal && error.problem.region === asked;
    const hasJustLeft = lastMove?.region === named && Date.now() - lastMove.at < RECENT_MS;
    const isLost = isCircular ? hasJustLeft : named === lost && isNoResponse(error);
    const isBooking = String(path).includes('/bkg_');
    if (isLost && (!isBooking || method === 'GET'))
        throw new Refusal({ status: 404, code: isBooking ? 'BOOKING_NOT_FOUND' : 'TRIP_NOT_FOUND' });
    if (!isCircular) throw error;
    if (!isLost && asked === region) move(named);
    throw new Refusal({ ...error.problem, retryable: true });
}

/**
 * Sends a request once, and returns the JSON of its response. After a move to another region it
 * throws a retryable {@link Refusal}, because a driver's page must bring its trips there first.
 * @type {typeof request}
 */
export async function call(method, path, options) {
    const asked = region;
    const send = (number = region) =>
        request(method, path, { ...options, origin: origin(number), retry_timeout_ms: 0 });
    try {
        const response = await send();
        if (asked === region) setSilent(false);
        return response;
    } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        if (asked === region) setSilent(isNoResponse(error));
        void lookAround();
        const named = error.problem.code === 'WRONG_REGION' ? error.problem.region : null;
        if (!named || !origin(named)) throw error;
        if (OF_ONE_RIDE.test(String(path)))
            return send(named).catch((next) => unlessLost(next, { asked, named }, method, path));
        if (asked === region) move(named);
        throw new Refusal({ ...error.problem, retryable: true });
    }
}

/**
 * Waits before the next try: exponential backoff with jitter, after the pause that the node asks for.
 * @param {number} failures in a row, from 0
 * @param {unknown} [error]
 */
export function backoff(failures, error) {
    const asked = error instanceof Refusal ? (error.problem.retry_after_ms ?? 0) : 0;
    return sleep(asked + (0.5 + Math.random()) * 350 * 2 ** Math.min(failures, 3));
}

/**
 * Repeats a request for some seconds, while a person waits. It is for reads, and for requests that
 * store nothing. Changes go through `commands.js`.
 * @type {typeof call}
 */
export async function patiently(method, path, options) {
    const until = Date.now() + PATIENCE_MS;
    for (let failures = 0; ; failures++) {
        try {
            return await call(method, path, options);
        } catch (error) {
            if (!isRetryable(error) || Date.now() > until) throw error;
            await backoff(failures, error);
        }
    }
}

/**
 * Returns a function that runs `step` in the background until it succeeds or is refused for good.
 * Runs never overlap: calls during one cause a single further run.
 * @param {() => Promise<unknown>} step
 * @param {(refusal: Refusal) => void} [refused]
 * @param {(failures: number, error: unknown) => Promise<void>} [pause]
 */
export function background(step, refused = () => {}, pause = backoff) {
    let [isWanted, isRunning] = [false, false];
    async function run() {
        for (let failures = 0; isWanted;) {
            isWanted = false;
            try {
                await step();
                failures = 0;
            } catch (error) {
                if (!(error instanceof Refusal)) reportError(error);
                else if (isRetryable(error)) {
                    isWanted = true;
                    await pause(failures++, error);
                } else refused(error);
            }
        }
        isRunning = false;
    }
    return () => {
        isWanted = true;
        if (isRunning) return;
        isRunning = true;
        void run();
    };
}

// What the page knows of the driver's work: duty, offer, trips and itinerary. The cluster has the truth,
// and the socket brings each change. The phone keeps enough to continue in another region.

import { Refusal, sleep } from '../api.js';
import { t } from '../texts.js';
import { Url, url } from '../url.js';
import { me } from '../phone/account.js';
import { isPending, pendingSteps, requestOptions, stalledSteps } from '../phone/commands.js';
import { background, call, codeOf, network, unlessRetryable } from '../phone/network.js';
import { lineUpTo } from '../phone/parts.js';
import { here } from '../phone/position.js';
import { complain, render, say } from '../phone/shell.js';
import { recall, remember, Table } from '../phone/store.js';
import { advance, legOf, lengthM } from '../route.js';
import { applyOrders, copiedTrips, exchange, finishedTrips, forgetOld, hasEditedCopy } from './backup.js';
import { afterSteps, isPredictable, stepsOf } from './offline.js';
import { prune, upload, uploadAgain } from './trail.js';

/** @import { Command } from '../phone/commands.js' */
/** @import { Route } from '../route.js' */
/** @import { Driver, AllowedExtra, ItineraryStop, Offer, Trip } from '../dev/types' */
/**
 * A trip, from its acceptance until the driver has seen its end.
 * @typedef {object} Job
 * @property {Trip} trip
 * @property {(Command & { sequence: number })[]} steps those that were applied, for a region that lacks them
 * @property {Command} [cash] the report of cash that was applied
 * @property {AllowedExtra[]} [extras] what `end` may name
 * @property {number} [due_minor] the fare by this phone's calculation, after the driver has pressed `end`
 * @property {boolean} [isPutAside] true if the driver has turned to another trip while the end waits for the
 *     network
 * @property {boolean} [hasGap] true if the cluster has missed live positions of this ride
 * @property {number} [at_pickup_ms] when the car was last there before the Start
 * @property {number} [earned_minor] the driver's share, after the end
 * @property {number} [stars] the driver's rating of the rider
 */

/** The name and version of this app. Its files are at `/drive/VERSION/`. */
const APP = `hansom-web/${new URL(import.meta.url).pathname.split('/')[2]}`;
/** The pause after a failed exchange, in milliseconds: at first, and after a minute. */
const EXCHANGE_AGAIN_MS = 5_000;
const EXCHANGE_LATER_MS = 30_000;
const DAY_MS = 24 * 60 * 60 * 1_000;
/**
 * How long an exchange waits for the response to a step, which would make it unnecessary, in milliseconds.
 */
const RESPONSE_MS = 1_000;

/**
 * `chosen` is a trip that the driver serves out of the planned order, and `route` the way of the current one.
 * `next_stop_m` is how far its next stop was when the times of `stops` were read. `hail` is a street ride
 * whose offer has not been accepted yet. `dismissed` has ended jobs that have left the screen, while their
 * sealed copies still say that they are under way.
 * @type {{ driver?: Driver, jobs: Job[], dismissed: Job[], stops: ItineraryStop[], chosen?: string | null,
 *     route?: Route, next_stop_m?: number, hail?: { booking_id: string, until_ms: number } }}
 */
export const shift = { jobs: [], dismissed: [], stops: [] };
/**
 * The open offer, and the times between which it is shown.
 * @type {(Offer & { from_ms: number, until_ms: number }) | null}
 */
export let offer = null;

/** `isLive` is true while a socket brings the changes. */
export const stream = { isLive: false };

const copies = new Table('copies');
/** The trips whose end the phone had a copy of after the last exchange. @type {Set<string>} */
let finished = new Set();
/** The last copy that came with the response to a step. */
let lastCopy = { trip_id: '', steps: 0 };
/** True from a move to another region until it has all that the phone has. */
let isNewRegion = false;
/** @type {Promise<void> | null} */
let restoring = null;
/**
 * Counts the responses to commands, and the states from the socket. A reading that began before the last one
 * may be older than it.
 */
let changes = 0;

export const isOnDuty = () => !!shift.driver && shift.driver.status !== 'offline';
/** @param {Trip} trip */
export const isOver = ({ status }) => status === 'COMPLETED' || status === 'CANCELLED';
/** @param {Trip} trip */
export const hasBegun = ({ status }) => status === 'IN_PROGRESS' || status === 'PAUSED';
/** @param {Trip} trip */
export const isBeforeStart = (trip) => !hasBegun(trip) && !isOver(trip);
/** @param {Trip} trip */
export const isCashDue = (trip) =>
    trip.status === 'COMPLETED' && trip.payment_method === 'CASH' && trip.payment_status === 'PENDING';
/** @param {string | null | undefined} id of a trip */
export const jobOf = (id) => shift.jobs.find(({ trip }) => trip.trip_id === id);
/** @param {string} id of a trip */
const isDismissed = (id) => shift.dismissed.some(({ trip }) => trip.trip_id === id);

/**
 * Returns the trip of a job as the screen has it: after the steps that wait for the network.
 * @param {Job} job
 */
export const shownTrip = ({ trip }) => afterSteps(trip, stalledSteps());

/** Returns the stops of the itinerary, without those that a step has served since it was read. */
export function stopsAhead() {
    return shift.stops.filter(({ trip_id, action }) => {
        const job = jobOf(trip_id);
        const trip = job && shownTrip(job);
        return trip && !isOver(trip) && !(action === 'PICKUP' && hasBegun(trip));
    });
}

/** Returns the job whose late ride is under way. No itinerary has its stops. */
export const lateJob = () => shift.jobs.find((job) => job.trip.late_ride && hasBegun(shownTrip(job)));

/**
 * Returns true if offers must stay off the screen: during a late ride, and during a ride that may turn out to
 * be one, because its Start is still on the way.
 */
export const hidesOffers = () =>
    !!lateJob() || shift.jobs.some((job) => isBeforeStart(job.trip) && hasBegun(shownTrip(job)));

/**
 * Returns the job on the screen: a late ride under way, else one that has ended, else the driver's choice,
 * else that of the next stop.
 */
export const currentJob = () =>
    lateJob() ??
    shift.jobs.find((job) => isOver(job.isPutAside ? job.trip : shownTrip(job))) ??
    jobOf(shift.chosen) ??
    jobOf(stopsAhead()[0]?.trip_id) ??
    shift.jobs[0];

export function save() {
    render();
    return remember('shift', shift);
}

export async function startShift() {
    Object.assign(shift, await recall('shift'));
    network.addEventListener('move', () => {
        isNewRegion = true;
        readShift();
    });
    backUp();
    readShift();
}

/** @param {Offer | null} next */
export function setOffer(next) {
    if (next?.offer_id === offer?.offer_id) return;
    const from_ms = Date.now();
    offer = next && { ...next, from_ms, until_ms: from_ms + Math.min(next.shown_ms, next.expires_in_ms) };
    render();
}

/**
 * Takes the state of a trip, unless a newer one is known. A late ride is shown as if its trip went on.
 * @param {Trip} sent
 */
function take(sent) {
    const trip = { ...sent, ...sent.late_ride };
    trip.rider.name ||= t('Passenger');
    const known = jobOf(trip.trip_id);
    // The steps that still wait may turn a cancellation into a late ride.
    if (known && trip.status === 'CANCELLED' && stepsOf(trip, pendingSteps()).some(isPredictable))
        return known;
    const steps = trip.transitions.length - (known?.trip.transitions.length ?? 0);
    const job = known ?? { trip, steps: [] };
    if (!known) shift.jobs.push(job);
    // The summary of the last ride must not hide the next pickup.
    if (!known && !isOver(trip))
        for (const old of shift.jobs) if (isOver(old.trip) && !isCashDue(old.trip)) void dismiss(old);
    // An edit, such as a new price, changes the copy without a step.
    if (steps >= 0 && (trip.edited_at_ms ?? 0) > (job.trip.edited_at_ms ?? 0)) backUp();
    if (steps >= 0) job.trip = trip;
    // The socket can be faster than the response to the driver's own step, which brings the copy.
    if (steps > 0) setTimeout(backUpUnlessCopied, isPending('step', 'accept') ? RESPONSE_MS : 0, trip);
    return job;
}

/** @param {Trip} trip */
function backUpUnlessCopied({ trip_id, transitions }) {
    if (lastCopy.trip_id !== trip_id || lastCopy.steps < transitions.length) backUp();
}

/** Takes the response to a command: a trip, or the driver. @param {Command} command @param {any} response */
export async function applied(command, response) {
    // The copy comes first. So each step that the driver sees confirmed survives the loss of the region.
    if (command.name === 'accept' || command.name === 'step') await keepCopy(response);
    changes += 1;
    if (command.name === 'duty') shift.driver = response;
    if (command.name === 'stops' && jobOf(response.trip_id)) take(response);
    if (['accept', 'step', 'cash'].includes(command.name)) {
        // The socket may have brought this step already, and a newer note with it.
        const known = command.name !== 'cash' && jobOf(response.trip_id);
        const job =
            known && known.trip.transitions.length >= response.transitions.length ? known : take(response);
        if (command.name === 'step') job.steps.push({ ...command, sequence: response.transitions.length });
        if (command.name === 'cash') job.cash = command;
        // A tip at the terminal raises the driver's share, so that is read again.
        if (response.payment_method === 'TERMINAL') delete job.earned_minor;
        if (response.status !== 'DRIVER_ARRIVED' && response.status !== 'PAUSED') shift.chosen = null;
        shift.stops = response.itinerary?.stops ?? shift.stops;
    }
    readMissing();
    return save();
}

/**
 * Takes the refusal of a step. Returns true if the driver need not see it, because the trip has a late ride,
 * or the steps after this one may begin one.
 * @param {Command} step
 * @param {string | null | undefined} code
 */
export async function takeLateStep(step, code) {
    const job = shift.jobs.find(({ trip }) => step.path.includes(trip.trip_id));
    if (!job || !isPredictable(step)) return false;
    // A report of cash that comes too late is left to the office.
    if (code === 'CASH_NOT_DUE' && job.trip.late_ride) await dismiss(job);
    if (code !== 'TRIP_CANCELLED') return false;
    /** @type {Trip | null} */
    const trip = await call('GET', url('/v1/trips/{id}', { id: job.trip.trip_id })).catch(() => null);
    changes += 1;
    if (trip?.late_ride) take(trip);
    return !!trip?.late_ride || stepsOf(job.trip, pendingSteps()).length > 1;
}

/**
 * Takes an ended trip from the screen. Until the phone has the copy of its end, a new region would restore it
 * as under way, so its steps and its trail are kept.
 * @param {Job} job
 */
export function dismiss(job) {
    changes += 1;
    if (!finished.has(job.trip.trip_id)) shift.dismissed.push(job);
    shift.jobs = shift.jobs.filter((other) => other !== job);
    readMissing();
    return save();
}

/**
 * Takes a message of the socket. What contradicts the page may be late, so a read decides.
 * @param {any} message
 */
export function takeMessage({ type, afresh, driver, trip, stops }) {
    stream.isLive = true;
    if (type === 'hello' && afresh) readShift();
    if (!['driver_state', 'trip_state', 'itinerary'].includes(type)) return;
    changes += 1;
    if (isNewRegion) return readShift();
    if (driver) {
        const id = driver.current_trip_id;
        const isUnknown = id && !jobOf(id) && !isPending('accept');
        // The office has recorded the cash.
        const isReleased =
            !isPending('cash') && shift.jobs.some(({ trip }) => isCashDue(trip) && trip.trip_id !== id);
        if (driver.status === 'offline' || !isOnDuty() || isUnknown || isReleased) readShift();
        else shift.driver = driver;
    } else if (trip) {
        const known = jobOf(trip.trip_id);
        if (known ? !isOver(known.trip) : isPending('accept') && !isOver(trip)) take(trip);
        else if (!known && !isOver(trip)) readShift();
    } else {
        shift.stops = stops;
        measureNextStop();
    }
    readDetails();
    void save();
}

/** Reads the ended trip on the screen while its card is being charged, which the socket does not report. */
export const readCharge = background(async () => {
    const { trip_id: id, payment_status } = currentJob()?.trip ?? {};
    if (!id || payment_status !== 'PROCESSING') return;
    const trip = await call('GET', url('/v1/trips/{id}', { id }));
    if (jobOf(id)) take(trip);
    await save();
});

/** Reads what the socket does not bring, or everything if there is none. */
const readMissing = () => (stream.isLive ? readDetails() : readShift());

/** Returns the next stop of the trip on the screen. */
export const nextStop = () => stopsAhead().find(({ trip_id }) => trip_id === currentJob()?.trip.trip_id);

/** @param {ItineraryStop} [stop] */
const metresTo = (stop) => (stop ? lengthM(lineUpTo(stop.place, shift.route?.line)) : 0);
const measureNextStop = () => (shift.next_stop_m = metresTo(nextStop()));

/**
 * Returns the seconds until a stop. They fall with the way that the car has driven.
 * @param {ItineraryStop} [stop]
 */
export function secondsTo(stop) {
    if (typeof stop?.eta_sec !== 'number') return null;
    const next = nextStop();
    const driven = shift.next_stop_m ? Math.max(0, 1 - metresTo(next) / shift.next_stop_m) : 0;
    return Math.max(0, stop.eta_sec - driven * (next?.eta_sec ?? 0));
}

/** Shortens the route to the car's position. */
export function followRoute() {
    if (!shift.route?.leg || !here.now || !advance(shift.route, here.now)) return;
    delete shift.route.leg;
    readDetails();
}

/**
 * Returns true for a job whose last step was over a day ago, as on a phone that was not used for long. Its
 * trip may be in the archive database.
 * @param {Job} job
 */
const isOld = ({ trip }) => Date.now() - (trip.transitions.at(-1)?.at_ms ?? Infinity) > DAY_MS;

async function read() {
    const before = changes;
    const [driver, { stops }] = await Promise.all([
        call('GET', url('/v1/drivers/{id}', { id: me.id })),
        call('GET', me.path.join('/itinerary')),
    ]);
    const named = [
        driver.current_trip_id,
        ...stops.map(({ trip_id }) => trip_id),
        // An outage of that database must not keep the driver from new work.
        ...shift.jobs
            .filter((job) => !(isOld(job) && isOver(job.trip) && !isCashDue(job.trip)))
            .map(({ trip }) => trip.trip_id),
    ];
    /** @type {Trip[]} */
    const trips = await Promise.all(
        [...new Set(named)].flatMap((id) => (id ? call('GET', url('/v1/trips/{id}', { id })) : [])),
    );
    if (before !== changes) return readShift();
    // An exchange can also restore a trip without a move, in a region that has lost its disks.
    if (trips.some((trip) => !isOver(trip) && isDismissed(trip.trip_id))) {
        isNewRegion = true;
        return readShift();
    }
    Object.assign(shift, { driver, stops });
    for (const trip of trips) if (jobOf(trip.trip_id) || !isOver(trip) || isCashDue(trip)) take(trip);
    measureNextStop();
    if (offer && !driver.current_offer_id && Date.now() > offer.until_ms) setOffer(null);
    await save();
    if (driver.current_offer_id && !offer)
        setOffer((await call('GET', me.path.join('/offers'))).offers[0] ?? null);
    readDetails();
}

/** Reads what the current screen shows besides the trip, unless the page has it. */
const readDetails = background(async () => {
    await settle();
    const job = currentJob();
    if (!job) return;
    const { trip_id, booking_id } = job.trip;
    if (isOver(job.trip)) {
        job.earned_minor ??=
            (await call('GET', url('/v1/trips/{id}/receipt', { id: trip_id }))).driver_minor ?? 0;
    } else if (!job.trip.late_ride) {
        job.extras ??= (await call('GET', url('/v1/trips/{id}/extras', { id: trip_id }))).extras;
        const leg = legOf(job.trip);
        if (shift.route?.leg !== leg) {
            const known = shift.stops;
            const [route, { stops }] = await Promise.all([
                call('GET', url('/v1/bookings/{id}/route', { id: booking_id })),
                call('GET', me.path.join('/itinerary')),
            ]);
            shift.route = { ...route, leg, read_at_ms: Date.now() };
            if (shift.stops === known) shift.stops = stops;
            measureNextStop();
        }
    }
    await save();
}, complain);

/** Reads all of `shift` again. A region that no longer knows the driver or a trip may have lost its disks. */
export const readShift = background(async () => {
    try {
        await settle();
        await read();
    } catch (error) {
        if (!['DRIVER_NOT_FOUND', 'TRIP_NOT_FOUND'].includes(codeOf(error) ?? '')) throw error;
        isNewRegion = true;
        await settle();
        await read();
    }
}, complain);

/** Forgets the copies, steps and trails that no region needs any more. */
async function tidy() {
    await forgetOld(copies);
    finished = await finishedTrips(copies);
    const copied = await copiedTrips(copies);
    if (shift.dismissed.length && !isNewRegion) {
        shift.dismissed = shift.dismissed.filter(
            ({ trip }) => copied.has(trip.trip_id) && !finished.has(trip.trip_id),
        );
        await save();
    }
    // The copy of a cancelled trip is finished while its late ride goes on.
    const isOpen = (/** @type {Job | undefined} */ job) => !!job && !isOver(job.trip);
    await prune((id) => (finished.has(id) ? isOpen(jobOf(id)) : !!jobOf(id) || isDismissed(id)));
}

/**
 * Stores the copy in the response to a step, and removes it from there. Else an exchange gets it.
 * @param {Trip} trip
 */
async function keepCopy(trip) {
    const orders = trip.backup;
    delete trip.backup;
    if (!orders) return backUp();
    try {
        await applyOrders(copies, orders);
        lastCopy = { trip_id: trip.trip_id, steps: trip.transitions.length };
        if (isOver(trip)) await tidy();
        // The response to a step cannot name such a copy for deletion.
        if (await hasEditedCopy(copies)) backUp();
    } catch {
        backUp();
    }
}

async function runExchange() {
    const post = (/** @type {object} */ body) => call('POST', me.path.join('/backup'), { body });
    try {
        await exchange(APP, copies, post);
        await tidy();
    } catch (error) {
        if (!(error instanceof DOMException)) throw error;
        say(t('The storage of this phone is full, so your ride has no backup.'));
    }
}

/** Exchanges copies with the region. The driver never waits for it. */
export const backUp = background(runExchange, undefined, (failures, error) => {
    const asked = error instanceof Refusal ? (error.problem.retry_after_ms ?? 0) : 0;
    return sleep(Math.max(asked, failures < 12 ? EXCHANGE_AGAIN_MS : EXCHANGE_LATER_MS));
});

/** Ends when the region has all that the phone has. No other request may come before. */
export function settle() {
    if (isNewRegion) restoring ??= restore().finally(() => (restoring = null));
    return restoring ?? Promise.resolve();
}

/** Returns `null` if the region refuses it. @param {Command} command @returns {Promise<Trip | null>} */
const repeat = (command) =>
    call(command.method, new Url(command.path), requestOptions(command)).catch(unlessRetryable);

/** Nobody has pressed a button, so this page may lie forgotten at home. */
async function goOnlineAgain() {
    await call('POST', me.path.join('/online'), { body: { automatic: true } });
}

/** How long a region usually needs to free a driver after an End, and how often the page waits so long. */
const RELEASE_MS = 1_000;
const RESTORE_TRIES_MAX = 3;

/** Follows docs/guides/apps/phone-backup.md, "Continue in a new region". */
async function restore() {
    await runExchange().catch(unlessRetryable);
    uploadAgain();
    let hasEndedOne = false;
    for (const job of [...shift.dismissed, ...shift.jobs]) {
        const { trip_id } = job.trip;
        const read = () => call('GET', url('/v1/trips/{id}', { id: trip_id })).catch(unlessRetryable);
        /** @type {Trip | null} */
        let trip = await read();
        // The region refuses a trip while an earlier one is open. It frees the driver just after that ends.
        for (let tries = 0; !trip && hasEndedOne && tries < RESTORE_TRIES_MAX; tries++) {
            await sleep(RELEASE_MS);
            await runExchange().catch(unlessRetryable);
            trip = await read();
        }
        if (!trip) {
            if (!isOver(job.trip) || isCashDue(job.trip))
                say(t('A ride was lost in a failure of our system. Please call the office.'));
            shift.jobs = shift.jobs.filter((other) => other !== job);
            continue;
        }
        const known = trip.transitions.length;
        for (const step of job.steps.filter(({ sequence }) => sequence > known)) {
            if (step.path.endsWith('/end')) await upload(trip_id).catch(unlessRetryable);
            trip = (await repeat(step)) ?? trip;
        }
        if (job.cash && isCashDue(trip)) await repeat(job.cash);
        hasEndedOne ||= trip.transitions.length > known && isOver(trip);
        // If the driver's steps do not end it, as after a rider's cancellation, it returns to the screen.
        if (!isOver(trip)) shift.dismissed = shift.dismissed.filter((other) => other !== job);
        if (hasBegun(job.trip)) await upload(trip_id).catch(unlessRetryable);
    }
    if (isOnDuty() && !shift.jobs.some(({ trip }) => !isOver(trip)))
        await goOnlineAgain().catch(unlessRetryable);
    isNewRegion = false;
    backUp();
}

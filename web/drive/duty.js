// What runs while a driver is on duty: the socket, the positions, the screen's wake lock, and the
// ring of an offer. Browsers send no positions from the background, so the driver is told of each gap
// that no tracker app has filled.

import { token } from '../api.js';
import { me } from '../phone/account.js';
import { isPending, pendingSteps } from '../phone/commands.js';
import { background, backoff, call, isSilent, network, origin } from '../phone/network.js';
import { asPing, here } from '../phone/position.js';
import { render } from '../phone/shell.js';
import { setAdvice } from './advice.js';
import { actionOf, afterSteps } from './offline.js';
import { allowSound, ringIf } from './ringer.js';
import {
    backUp,
    followRoute,
    hasBegun,
    isBeforeStart,
    hidesOffers,
    isOnDuty,
    offer,
    readCharge,
    readShift,
    save,
    setOffer,
    settle,
    shift,
    stream,
    takeMessage,
} from './shift.js';
import { checkTracker, tracker } from './tracker.js';
import { record, upload } from './trail.js';
import { holdScreen } from './wake-lock.js';

const TICK_MS = 1_000;
/** A driver whose last position is older gets no offers, in milliseconds. */
const GAP_MS = 10_000;
/** The same for the position of a tracker app. */
const TRACKER_GAP_MS = 30_000;
/** A socket without a message for so long is dead. Nodes send a cursor every five seconds. */
const SILENCE_MS = 15_000;
/** Every so many ticks: a position of the trail, a reading without a socket, an upload, an exchange. */
const EVERY = { trail: 2, poll: 3, upload: 60, uploadAfterGap: 15, exchange: 60 };
/** In `localStorage`, because a browser may discard a page in the background without telling it. */
const LAST_SENT = 'hansom.drive.sent';

/**
 * `gap_ms` is the last time without positions, until the driver has seen it. `isElsewhere` is true while
 * another device of the driver is in the car. This page then neither sends nor records positions.
 */
export const duty = { gap_ms: 0, isElsewhere: false };

/** @type {WebSocket | null} */
let socket = null;
let cursor = '';
let heardAt = 0;
/** How often the node wants a position. */
let pingIntervalMs = TICK_MS;
let ticksSincePing = Infinity;
let failures = 0;
let ticksWithoutSocket = 0;
let isCheckingGap = false;

const isWorking = () => isOnDuty() && !document.hidden;
const ringIfOffered = () => ringIf(isWorking() && !!offer && !hidesOffers() && Date.now() < offer.until_ms);

export function startDuty() {
    let ticks = 0;
    setInterval(() => tick((ticks += 1)), TICK_MS);
    // Safari sends no `click` for a touch beside the controls.
    for (const touch of ['click', 'touchend'])
        addEventListener(touch, () => {
            allowSound();
            holdScreen(isWorking(), { retry: true });
        });
    document.addEventListener('visibilitychange', () => {
        holdScreen(isWorking(), { retry: true });
        ringIfOffered();
        // A hidden page may never run again.
        if (document.hidden) uploadTrails();
        // Offers are pushed only to a driver without a socket. A hidden page may get no further tick.
        if (document.hidden) return hangUp();
        if (isOnDuty() && !socket) connect();
        void checkGap();
        readShift();
    });
    void checkGap();
    // A move to another region is announced just after this event, and no upload may precede that.
    network.addEventListener('change', () => isSilent() || queueMicrotask(uploadTrails));
    network.addEventListener('move', () => {
        cursor = '';
        hangUp();
    });
}

/**
 * A start or a stop counts no earlier than the last position that the cluster has, so none may overtake it.
 */
const maySendPositions = () =>
    !isCheckingGap &&
    !duty.isElsewhere &&
    !pendingSteps().some((step) => ['start', 'pause'].includes(actionOf(step)));

/** @param {number} ticks */
function tick(ticks) {
    const isDue = (/** @type {keyof typeof EVERY} */ what) => ticks % EVERY[what] === 0;
    holdScreen(isWorking());
    ringIfOffered();
    if (!isOnDuty()) {
        localStorage.removeItem(LAST_SENT);
        return hangUp();
    }
    // A hidden page gets no fixes. It stays silent, or its ride would be billed as a straight line.
    if (document.hidden) return;
    if (!socket) connect();
    else if (Date.now() - heardAt > SILENCE_MS) hangUp();
    ticksSincePing += 1;
    if (isPingDue()) ping();
    const own = duty.isElsewhere ? [] : shift.jobs;
    const aboard = own.filter(({ trip }) => hasBegun(afterSteps(trip, pendingSteps())));
    // A driver who leaves the pickup may have forgotten Start, so the trail begins there.
    const tracked = own.filter(
        (job) => aboard.includes(job) || (job.at_pickup_ms && isBeforeStart(job.trip)),
    );
    if (here.now && isDue('trail')) for (const { trip } of tracked) void record(trip.trip_id, here.now);
    noteGap(aboard);
    if (isDue(aboard.some(({ hasGap }) => hasGap) ? 'uploadAfterGap' : 'upload')) uploadTrails();
    // After the loss of a node, thousands of phones reconnect. Their cursors spare them all reads.
    ticksWithoutSocket = stream.isLive ? 0 : ticksWithoutSocket + 1;
    if (isDue('poll') && (ticksWithoutSocket > EVERY.poll || isSilent())) readShift();
    if (isDue('poll')) readCharge();
    followRoute();
    if (shift.jobs.length && isDue('exchange')) backUp();
    render();
}

/**
 * If the office ends a ride, the bill lacks the page's last upload, and follows the live positions instead.
 * But after a dead zone those have a gap, so the uploaded trail counts. Such a ride is therefore marked, and
 * uploads more often.
 * @param {typeof shift.jobs} aboard
 */
function noteGap(aboard) {
    const unsent_ms = Date.now() - Number(localStorage.getItem(LAST_SENT) ?? Date.now());
    // A socket that has lost its network still takes positions, until the page gives it up.
    if (Math.max(unsent_ms, ticksWithoutSocket * TICK_MS) <= GAP_MS) return;
    for (const job of aboard.filter(({ hasGap }) => !hasGap)) {
        job.hasGap = true;
        void save();
    }
}

/** Returns true if the next tick would be too late. A rider who waits for the car gets a position in each. */
const isPingDue = () =>
    (ticksSincePing + 1) * TICK_MS > pingIntervalMs ||
    shift.jobs.some(({ trip }) => trip.status === 'DRIVER_ASSIGNED');

/** Sends the position now, or else in the first tick in which that is possible. */
function ping() {
    ticksSincePing = Infinity;
    if (!here.now || !maySendPositions()) return;
    if (socket?.readyState !== WebSocket.OPEN || !navigator.onLine || socket.bufferedAmount)
        return postPosition();
    socket.send(JSON.stringify({ type: 'ping', ...asPing(here.now) }));
    noteSent();
}

/** For a network that lets no WebSocket through, and for the seconds until the next one is open. */
const postPosition = background(
    async () => {
        if (!here.now || !isOnDuty() || !maySendPositions()) return;
        await call('POST', me.path.join('/location'), { body: asPing(here.now) });
        noteSent();
    },
    (refusal) => noteRefusal(refusal.problem.code),
);

/** @param {string | undefined} code with which positions were refused */
function noteRefusal(code) {
    // A position may have overtaken the button that makes this device the one in the car.
    if (code !== 'OTHER_DEVICE' || isPending('duty', 'accept', 'step')) return;
    duty.isElsewhere = true;
}

/** Sends positions again, after the driver has pressed a button on this device. */
export function useThisDevice() {
    if (duty.isElsewhere) localStorage.removeItem(LAST_SENT);
    duty.isElsewhere = false;
}

const uploadTrails = background(async () => {
    await settle();
    for (const { trip } of shift.jobs) if (hasBegun(trip) && maySendPositions()) await upload(trip.trip_id);
});

/**
 * Asks whether a tracker app has sent positions while the page was away. Its own next one would hide that.
 */
async function checkGap() {
    const sent_ms = Number(localStorage.getItem(LAST_SENT) ?? Date.now());
    if (Date.now() - sent_ms <= GAP_MS) return;
    isCheckingGap = true;
    await checkTracker(sent_ms);
    isCheckingGap = false;
    const { age_ms } = tracker;
    if (age_ms !== null)
        localStorage.setItem(LAST_SENT, String(Date.now() - (age_ms > TRACKER_GAP_MS ? age_ms : 0)));
}

function noteSent() {
    ticksSincePing = 0;
    const gap_ms = Date.now() - Number(localStorage.getItem(LAST_SENT) ?? Date.now());
    if (gap_ms > GAP_MS) duty.gap_ms = gap_ms;
    localStorage.setItem(LAST_SENT, String(Date.now()));
}

function connect() {
    const address = `${origin()?.replace('http', 'ws')}${me.path.join('/stream', { state: true, cursor })}`;
    const own = new WebSocket(address, token() ? ['hansom', `hansom.token.${token()}`] : []);
    [socket, heardAt] = [own, Date.now()];
    own.onmessage = ({ data }) => own === socket && onMessage(JSON.parse(data));
    own.onclose = () => {
        if (own === socket) stream.isLive = false;
        return backoff(failures++).then(() => own === socket && hangUp());
    };
}

/** The next tick connects again, if the driver is on duty. */
function hangUp() {
    socket?.close();
    socket = null;
    stream.isLive = false;
}

/** @param {any} message of the driver's stream */
function onMessage(message) {
    [heardAt, failures, cursor] = [Date.now(), 0, message.cursor ?? cursor];
    if (message.type === 'offer') setOffer(message);
    if (message.type === 'error') noteRefusal(message.code);
    if (message.type === 'advice') setAdvice(message);
    if (message.type === 'offer_ended' && message.offer_id === offer?.offer_id) setOffer(null);
    takeMessage(message);
    if (['hello', 'cursor'].includes(message.type)) pingIntervalMs = message.ping_interval_ms ?? TICK_MS;
    if (['hello', 'trip_state'].includes(message.type)) ping();
    if (message.type === 'hello') uploadTrails();
}

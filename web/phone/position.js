// Where the phone is. Browsers tell that only to a page that is on the screen.

import { GOOD_ACCURACY_M, isCurrent } from './fix.js';
import { render } from './shell.js';

/**
 * @typedef {{ lat: number, lng: number, accuracy_m: number, measured_ms: number, heading_deg?: number,
 *     speed_kmh?: number }} Position
 */

/** How long a good fix outlasts coarse ones, in milliseconds. */
const GOOD_FIX_HOLD_MS = 60_000;
const DAY_MS = 86_400_000;

/**
 * `now` is `null` unless the browser is watching the position. Browsers report only changes, so it
 * stays valid while a car stands. `last` is never cleared.
 * @type {{ now: Position | null, last: Position | null, isDenied: boolean }}
 */
export const here = { now: null, last: null, isDenied: false };

/** @type {Position | null} */
let lastGood = null;
let watch = 0;
let watchedSince = 0;
/** @type {(value?: unknown) => void} */
let announce;
/** Resolves with the first position. */
export const located = new Promise((resolve) => (announce = resolve));

/** @param {GeolocationPosition} position */
function found({ coords: { latitude, longitude, accuracy, heading, speed }, timestamp }) {
    const now = Date.now();
    here.now = here.last = {
        lat: latitude,
        lng: longitude,
        accuracy_m: Math.round(accuracy),
        // Some browsers count from another epoch, or in another unit.
        measured_ms: timestamp <= now && now - timestamp < DAY_MS ? Math.floor(timestamp) : now,
        ...(heading === null || Number.isNaN(heading) ? {} : { heading_deg: Math.round(heading) % 360 }),
        ...(speed === null ? {} : { speed_kmh: Math.round(speed * 3.6) }),
    };
    if (here.now.accuracy_m <= GOOD_ACCURACY_M) lastGood = here.now;
    here.isDenied = false;
    announce();
    render();
}

/** @param {GeolocationPositionError} error */
function lost(error) {
    here.now = null;
    here.isDenied = error.code === error.PERMISSION_DENIED;
    render();
}

function restart() {
    navigator.geolocation.clearWatch(watch);
    here.now = null;
    if (document.hidden) return;
    watchedSince = Date.now();
    watch = navigator.geolocation.watchPosition(found, lost, { enableHighAccuracy: true });
}

/** Keeps `here` current. The browser may ask the person first. */
export function watchPosition() {
    document.addEventListener('visibilitychange', restart);
    restart();
}

/** Returns a position as a ping, which says how old the fix is by now. @param {Position} position */
export function asPing({ measured_ms, ...fix }) {
    const ts = Date.now();
    return { ...fix, ts, fix_age_ms: Math.max(0, ts - measured_ms) };
}

/**
 * Returns the place at which a ride starts or ends now. It is `null` if unsure, because a wrong one changes
 * the fare.
 */
export const exactPlace = () =>
    here.now && isCurrent(here.now, watchedSince, Date.now()) ? point(here.now) : null;

/** Returns the best fix for an emergency, however old it is. `null` if there has never been one. */
export function bestFix() {
    if (!here.last) return null;
    const best =
        lastGood && Math.abs(here.last.measured_ms - lastGood.measured_ms) < GOOD_FIX_HOLD_MS
            ? lastGood
            : here.last;
    const { lat, lng, accuracy_m, fix_age_ms } = asPing(best);
    return { lat, lng, accuracy_m, fix_age_ms };
}

/** Returns a position without its other fields. @param {{ lat: number, lng: number }} position */
export const point = ({ lat, lng }) => ({ lat, lng });

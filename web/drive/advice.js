// Advice where to wait. The cluster sends it once, and the page decides when it is over.

import { metresAt, xOf, yOf } from '../geo.js';
import { here } from '../phone/position.js';
import { isOnDuty, offer, shift } from './shift.js';

/** @import { LatLng } from '../dev/types' */

/** A car so near the place has arrived, in metres. */
const ARRIVED_M = 200;

/** @type {{ place: LatLng, eta_sec: number, until_ms: number } | null} */
let advice = null;

/** @param {{ place: LatLng, eta_sec: number, expires_in_ms: number }} message */
export function setAdvice({ place, eta_sec, expires_in_ms }) {
    advice = { place, eta_sec, until_ms: Date.now() + expires_in_ms };
}

/** Returns the advice that still holds, and forgets one that is over. */
export function currentAdvice() {
    const isIdle = isOnDuty() && !shift.jobs.length && !(offer && Date.now() < offer.until_ms);
    if (advice && (!isIdle || Date.now() >= advice.until_ms || isAt(advice.place))) advice = null;
    return advice;
}

/** @param {LatLng} place */
function isAt({ lat, lng }) {
    if (!here.last) return false;
    const apart = Math.hypot(xOf(lng) - xOf(here.last.lng), yOf(lat) - yOf(here.last.lat));
    return apart * metresAt(yOf(lat)) < ARRIVED_M;
}

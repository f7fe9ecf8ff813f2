// The way of each trip, from which the fare is calculated. Positions are stored as they are measured, so
// neither a tunnel nor a reload loses any, and a new region can get all of them again.

import { call } from '../phone/network.js';
import { Table } from '../phone/store.js';
import { url } from '../url.js';

/** @import { Position } from '../phone/position.js' */

/** The most positions of a request. They stay below the 64 KiB that a node reads. */
const PIECE_MAX = 400;

/** An older fix no longer says where the car is, in milliseconds. */
const STALE_MS = 10_000;
/** The accuracy of such a fix. It is coarse, so no meter counts its distance. */
const STALE_ACCURACY_M = 1_000;

/** The key is the trip and the time. */
const table = new Table('trail');
/**
 * The time of the last position that the region has, by trip. After a reload, all are sent again.
 * @type {Map<string, number>}
 */
const uploaded = new Map();

/** @param {string} trip @param {number} [after] */
const range = (trip, after = 0) => IDBKeyRange.bound([trip, after], [trip, Infinity], true);

/**
 * Stores a fix under its own time, so a repeat adds nothing. A stale fix is stored as a coarse one of now,
 * because without a network nothing else shows that the phone of a parked car was alive. If the disk is full,
 * the live positions still measure the way.
 * @param {string} trip @param {Position} position
 */
export function record(trip, { lat, lng, accuracy_m, measured_ms: recorded_at_ms }) {
    if (Date.now() - recorded_at_ms > STALE_MS) [accuracy_m, recorded_at_ms] = [STALE_ACCURACY_M, Date.now()];
    return table.set([trip, recorded_at_ms], { lat, lng, accuracy_m, recorded_at_ms }).catch(() => {});
}

/**
 * Returns the positions of a trip, oldest first. If the storage fails there are none, because the
 * ride must still end.
 * @param {string} trip
 * @param {number} [after] leaves out those up to this time
 */
export const trailOf = (trip, after) => table.values(range(trip, after)).catch(() => []);

/** Sends the positions that the region lacks. @param {string} trip */
export async function upload(trip) {
    const unsent = await trailOf(trip, uploaded.get(trip));
    while (unsent.length) {
        const locations = unsent.splice(0, PIECE_MAX);
        await call('POST', url('/v1/trips/{id}/location', { id: trip }), {
            body: { locations, sent_at_ms: Date.now() },
        });
        uploaded.set(trip, locations.at(-1).recorded_at_ms);
    }
}

/** Notes that the region has no position at all. */
export const uploadAgain = () => uploaded.clear();

/** Deletes the trails of trips that need them no more. @param {(trip: string) => boolean} isNeeded */
export async function prune(isNeeded) {
    for (const trip of new Set((await table.keys()).map(([trip]) => trip))) {
        if (isNeeded(trip)) continue;
        await table.delete(range(trip));
        uploaded.delete(trip);
    }
}

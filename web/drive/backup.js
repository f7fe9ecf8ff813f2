// The sealed copies of trips that a driver's phone keeps for the loss of a region. It follows
// docs/guides/apps/phone-backup.md, and passes the script api/fixtures/phone-backup.json.

/** @import { Table } from '../phone/store.js' */
/** @import { BackupOrders, NewBackup } from '../dev/types' */
/** @typedef {Pick<Table, 'keys' | 'get' | 'set' | 'delete'>} Copies */

/** The most requests of an exchange, and the most keys of a request. */
const REQUESTS_MAX = 8;
const KEYS_MAX = 16;
/** How many copies of finished trips are kept, and for how many milliseconds. */
const FINISHED_MAX = 512;
const FINISHED_MS = 14 * 86_400_000;
const KEY = /^trp_[0-9A-Z]{26}@\d+\.\d+(-\d+\.\d+)*(~\d+\.\d+)?(\+over)?$/;
/** The digits of an id: Crockford's base 32. */
const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';

/** @param {string} key */
const tripOf = (key) => key.slice(0, key.indexOf('@'));
/** @param {string} key */
const isOver = (key) => key.endsWith('+over');

/** Returns when a trip began, in milliseconds since 1970: bits 48 to 95 of its id. @param {string} key */
function createdAt(key) {
    const bits = [...tripOf(key).slice(4)].reduce(
        (sum, digit) => sum * 32n + BigInt(DIGITS.indexOf(digit)),
        0n,
    );
    return Number(BigInt.asUintN(48, bits >> 48n));
}

/** Returns the keys, those of the newest trip first. @param {Copies} copies @returns {Promise<string[]>} */
const keysOf = async (copies) =>
    (await copies.keys()).filter((key) => KEY.test(key)).sort((a, b) => createdAt(b) - createdAt(a));

/** Returns the trips whose end the phone has a copy of. @param {Copies} copies */
export const finishedTrips = async (copies) => new Set((await keysOf(copies)).filter(isOver).map(tripOf));

/** Returns true if the phone has a copy from after an edit of a ride. @param {Copies} copies */
export const hasEditedCopy = async (copies) => (await keysOf(copies)).some((key) => key.includes('~'));

/** Returns the trips that the phone has any copy of. @param {Copies} copies */
export const copiedTrips = async (copies) => new Set((await keysOf(copies)).map(tripOf));

/**
 * @param {Copies} copies
 * @param {string[]} wanted the trips whose values the last response has asked for
 */
async function nextRequest(copies, wanted) {
    // With an older copy, a region that has not learned of the end would let the trip go on.
    const finished = await finishedTrips(copies);
    const isOutdated = (/** @type {string} */ key) => !isOver(key) && finished.has(tripOf(key));
    const all = await keysOf(copies);
    for (const key of all.filter(isOutdated)) await copies.delete(key).catch(() => {});
    const current = all.filter((key) => !isOutdated(key));
    /** @type {Record<string, Record<string, string>>} */
    const values = {};
    for (const trip of wanted.slice(0, KEYS_MAX)) {
        const keys = current.filter((key) => tripOf(key) === trip).slice(0, KEYS_MAX);
        values[trip] = Object.fromEntries(
            await Promise.all(keys.map(async (key) => [key, await copies.get(key)])),
        );
    }
    return { keys: current.filter((key) => !isOver(key)).slice(0, KEYS_MAX), values };
}

/** Stores and deletes what a response orders. @param {Copies} copies @param {BackupOrders} orders */
export async function applyOrders(copies, orders) {
    for (const [key, value] of Object.entries(orders.set))
        if ((await copies.get(key)) === undefined) await copies.set(key, value);
    for (const key of orders.delete) await copies.delete(key);
}

/**
 * Runs one exchange. If a request or the disk fails, it throws, and has lost no copy.
 * @param {string} app the name and version of the app
 * @param {Copies} copies
 * @param {(body: NewBackup) => Promise<BackupOrders>} post sends `POST /v1/drivers/{id}/backup`
 */
export async function exchange(app, copies, post) {
    /** @type {string[]} */
    let wanted = [];
    for (let requests = 0; requests < REQUESTS_MAX; requests++) {
        const orders = await post({ app, ...(await nextRequest(copies, wanted)) });
        await applyOrders(copies, orders);
        wanted = orders.get;
        if (Object.keys(orders.set).length + orders.delete.length + wanted.length === 0) return;
    }
}

/** Deletes the copies of finished trips that no region needs any more. @param {Copies} copies */
export async function forgetOld(copies) {
    for (const [newer, key] of (await keysOf(copies)).filter(isOver).entries())
        if (newer >= FINISHED_MAX || Date.now() - createdAt(key) >= FINISHED_MS) await copies.delete(key);
}

// The role of the member of staff who uses the console, and what follows from it. Each identity provider has
// its own names for roles, so the claims of a token do not tell. Requests do.

/** @import { Url } from './url.js' */
/** @typedef {'operator' | 'dispatcher' | 'support' | 'accountant'} Role */

import { url } from './url.js';

/** A request for each page that some staff may not open. @type {Record<string, Url>} */
const GUARDED = {
    map: url('/v1/zones'),
    desk: url('/v1/bookings', { limit: 1 }),
    emergencies: url('/v1/sos', { limit: 1 }),
    bills: url('/v1/payments', { limit: 1 }),
    holds: url('/v1/holds', { limit: 1 }),
    settings: url('/v1/books'),
    cluster: url('/v1/cluster/partitions'),
};

/** The pages that the user's token does not open. @type {Set<string>} */
let closed = new Set();

/** @param {string} page the first part of its address */
export const mayOpen = (page) => !closed.has(page);

/** @returns {Role} */
export function role() {
    if (closed.has('desk')) return 'accountant';
    if (closed.has('holds')) return 'dispatcher';
    return closed.has('settings') ? 'support' : 'operator';
}

/** Returns true for operators, and for these other roles. @param {Role[]} roles */
export const hasRole = (...roles) => role() === 'operator' || roles.includes(role());

/** @param {Url} path @param {string} token */
export const probe = (path, token) =>
    fetch(String(path), { headers: { Authorization: `Bearer ${token}` }, cache: 'no-store' });

/**
 * Finds the role of a token. Returns false, and changes nothing, if it is none of staff.
 * @param {string} token
 */
export async function readRole(token) {
    const ifClosed = async (/** @type {[string, Url]} */ [page, path]) =>
        (await probe(path, token)).status === 403 ? [page] : [];
    const pages = (await Promise.all(Object.entries(GUARDED).map(ifClosed))).flat();
    const isStaff = ['desk', 'emergencies', 'holds'].some((page) => !pages.includes(page));
    if (isStaff) closed = new Set(pages);
    return isStaff;
}

// Two people edit one record. An edit names the version that it has seen, and if the cluster has a newer one,
// the two changes are merged field by field.

import { Refusal } from './api.js';

/** @typedef {Partial<Record<string, string>>} Values */

/** Returns the header with which an edit names its version. @param {{ version?: string | null }} record */
export const ifMatch = ({ version }) =>
    /** @type {Record<string, string>} */ (version ? { 'If-Match': `"${version}"` } : {});

/** Returns true if an edit was refused because another change came first. @param {unknown} error */
export const isConflict = (error) =>
    error instanceof Refusal && ['RECORD_CHANGED', 'POLICY_CHANGED'].includes(error.problem.code ?? '');

/**
 * Merges two changes of the same values. `taken` are the fields that only the other person has changed.
 * `clashes` are those that both have changed, which keep the user's own text.
 * @param {Values} base
 * @param {Values} own
 * @param {Values} theirs
 */
export function merge(base, own, theirs) {
    const differs = (/** @type {Values} */ a, /** @type {Values} */ b, /** @type {string} */ name) =>
        (a[name] ?? '') !== (b[name] ?? '');
    const changed = Object.keys(theirs).filter((it) => differs(base, theirs, it) && differs(own, theirs, it));
    const taken = changed.filter((name) => !differs(base, own, name));
    const values = { ...own, ...Object.fromEntries(taken.map((name) => [name, theirs[name]])) };
    return { values, taken, clashes: changed.filter((name) => !taken.includes(name)) };
}

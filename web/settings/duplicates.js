// Asks before a driver is saved with the phone or the car of another one. Two drivers can share a car, so it
// is a question and no refusal.

/** @import { Driver } from '../dev/types' */

import { request } from '../api.js';
import { h } from '../dom.js';
import { change } from '../ui.js';
import { url } from '../url.js';
import { Invalid } from './fields.js';
import { readDrivers } from './store.js';

/** The attempts that need no question again. A repeat would find the driver that its first try has made. */
const confirmed = new Set();

/** @param {string | null | undefined} text */
const folded = (text) => text?.replace(/[^\p{L}\p{N}]/gu, '').toLowerCase() ?? '';

/**
 * Returns the ids of the drivers who have a whole phone number.
 * @param {string} text
 * @returns {Promise<string[]>}
 */
async function withPhone(text) {
    const { results } = await request('POST', url('/v1/search'), { body: { text } });
    return results
        .filter(({ kind, is_whole_number }) => kind === 'driver' && is_whole_number)
        .map(({ id }) => id);
}

/**
 * Throws unless the new details are free, or the user confirms them.
 * @param {Driver | null} old
 * @param {{ phone?: string | null, plate?: string, call_sign?: string }} details
 * @param {string} key of the attempt
 */
export async function confirmIfKnown(old, { phone, plate, call_sign }, key) {
    /** @type {(text: string | null | undefined, before: string | null | undefined) => string} */
    const ifNew = (text, before) => (folded(text) === folded(before) ? '' : folded(text));
    const isNewPhone = Boolean(ifNew(phone, old?.phone));
    const [newPlate, newSign] = [ifNew(plate, old?.vehicle.plate), ifNew(call_sign, old?.vehicle.call_sign)];
    if (confirmed.has(key) || !(isNewPhone || newPlate || newSign)) return;
    // A search that fails must not keep a driver from being saved.
    const [all, byPhone] = await Promise.all([
        readDrivers(new AbortController().signal).catch(() => []),
        isNewPhone ? withPhone(phone ?? '').catch(() => ['']) : [''],
    ]);
    const rows = all.flatMap(({ driver_id, name, ...car }) => {
        const shared = [
            byPhone.includes(driver_id) && 'phone',
            newPlate && folded(car.plate) === newPlate && 'number plate',
            newSign && folded(car.call_sign) === newSign && 'call sign',
        ].filter(Boolean);
        if (!shared.length || driver_id === old?.driver_id) return [];
        const link = h('a', { href: `#/settings/drivers?edit=${driver_id}` }, name);
        return [link, ` has the same ${new Intl.ListFormat('en-GB').format(shared.map(String))}. `];
    });
    const question = {
        title: 'Is this another driver?',
        text: h('span', ...rows),
        button: 'Save all the same',
    };
    if (rows.length && !(await change({ ...question, run: async () => {} })))
        throw new Invalid('Another driver has these details.');
    confirmed.add(key);
}

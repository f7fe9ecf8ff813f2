// The drivers whom a rider never gets, for example after a complaint.

/** @import { Url } from '../url.js' */
/** @import { Rider } from '../dev/types' */

import { get, request } from '../api.js';
import { h } from '../dom.js';
import { loadNames, nameOf } from '../names.js';
import { hasRole } from '../role.js';
import { card, change, link, say } from '../ui.js';

/**
 * Returns the card with these drivers. Support can add one of the rider's last drivers, and remove any.
 * @param {Url<'/v1/riders/{id}'>} path
 * @param {Rider} rider
 * @param {AbortSignal} signal
 * @param {() => void} again
 */
export async function avoidedCard(path, { name, avoided_driver_ids: avoided = [] }, signal, again) {
    if (!hasRole('support') && !avoided.length) return null;
    await loadNames(avoided, signal);
    /** @type {(driver_id: string, avoid: boolean, key: string) => Promise<unknown>} */
    const set = (driver_id, avoid, key) =>
        request('POST', path.join('/avoided-drivers'), { body: { driver_id, avoid }, key });
    const add = async () => {
        const { bookings } = await get(path.join('/bookings', { limit: 20 }), { signal });
        const drivers = [...new Set(bookings.flatMap(({ driver_id }) => driver_id ?? []))].filter(
            (id) => !avoided.includes(id),
        );
        if (!drivers.length) return say('The last bookings have no other driver.');
        await loadNames(drivers, signal);
        const done = await change({
            title: `Keep a driver from ${name}?`,
            text: 'The driver gets none of their rides from now on, and is not told.',
            button: 'Avoid',
            fields: [
                { name: 'driver', label: 'Driver', options: drivers.map((id) => [id, nameOf(id) || id]) },
            ],
            run: ({ driver }, key) => set(String(driver), true, key),
        });
        if (done) again();
    };
    const allow = async (/** @type {string} */ id) => {
        const done = await change({
            title: `Allow ${nameOf(id)} again?`,
            text: `They can get the rides of ${name} again.`,
            button: 'Allow',
            run: (_, key) => set(id, false, key),
        });
        if (done) again();
    };
    const button = (/** @type {string} */ label, /** @type {() => unknown} */ onclick) =>
        hasRole('support') && h('button', { type: 'button', onclick }, label);
    return card(
        'Avoided drivers',
        ...avoided.map((id) =>
            h(
                'p',
                { class: 'avoided' },
                link(id, nameOf(id)),
                ' ',
                button('Allow again', () => allow(id)),
            ),
        ),
        h('p', button('Avoid a driver', add)),
    );
}

// What a new firm still has to do before its first ride. Each step is read from the cluster, and none is
// stored.

/** @import { Page } from './store.js' */

import { get } from '../api.js';
import { h } from '../dom.js';
import { glyph } from '../icons.js';
import { some } from '../format.js';
import { url } from '../url.js';
import { notice } from './form.js';
import { readMapFrame } from './map-fields.js';
import { readStaff } from './people.js';
import { fixedIn, readPrices, STANDARD } from './prices.js';
import { readDrivers, readEach } from './store.js';

/**
 * How many drivers are asked whether they have signed in or driven. A firm with more has started long ago.
 */
const SAMPLE = 8;

/**
 * `done` says what exists, once the step is done.
 * @typedef {{ title: string, text: string, button: string, href: string, done?: string | false, optional?:
 *     boolean }} Step
 */

/** Returns the address of a form that leads back here. @param {string} section @param {string} [id] */
const form = (section, id) => `#/settings/${section}?${id ? `edit=${id}` : 'new'}&from=checklist`;

/** @param {AbortSignal} signal @returns {Promise<Step[]>} */
async function readSteps(signal) {
    const [prices, staff, drivers] = await Promise.all([readPrices(), readStaff(), readDrivers(signal)]);
    const sample = await readEach(drivers.slice(0, SAMPLE), async ({ driver_id: id }) => ({
        id,
        isVerified: (await get(url('/v1/drivers/{id}', { id }), { signal })).kyc_verified,
        hasDevice: (await get(url('/v1/logins/{person}', { person: id }), { signal })).devices.length > 0,
        hasDriven:
            (await get(url('/v1/drivers/{id}/bookings', { id, limit: 1 }), { signal })).bookings.length > 0,
    }));
    const verified = sample.find(({ isVerified }) => isVerified);
    const hasDriven = sample.some((driver) => driver.hasDriven);
    const isSignedIn =
        sample.some(({ hasDevice }) => hasDevice) || drivers.some(({ status }) => status !== 'offline');
    const fixed = fixedIn(prices.rules).length;
    const dispatchers = staff.body.members.filter(
        (/** @type {any} */ { role }) => role === 'dispatcher',
    ).length;
    const hasZone = prices.zones.length > 0;
    return [
        {
            title: 'Your city',
            text: 'Mark where you pick riders up, and name your firm for receipts.',
            button: 'Add your city',
            href: form('cities'),
            done: prices.cities.map(([, name]) => name).join(', '),
        },
        {
            title: 'Your prices',
            text: 'Set what a ride costs, and how riders pay. Until then, Hansom keeps no accounts.',
            button: 'Set your prices',
            href: form('tariffs', STANDARD),
            done: prices.base.payment_methods.length > 0 && 'The standard tariff is set.',
        },
        {
            title: 'A fixed price',
            text: hasZone
                ? 'Give rides to and from your zone one price.'
                : 'Draw a zone, such as the airport. Then give it a price.',
            button: hasZone ? 'Set the fixed price' : 'Draw a zone',
            href: form(hasZone ? 'fixed-prices' : 'zones'),
            done: fixed > 0 && some(fixed, 'fixed price'),
            optional: true,
        },
        {
            title: 'A dispatcher',
            text: 'Add the person who answers the phone. You can also take calls yourself.',
            button: 'Add a dispatcher',
            href: form('staff'),
            done: dispatchers > 0 && some(dispatchers, 'dispatcher'),
            optional: true,
        },
        {
            title: 'A driver with a car',
            text: 'Enter both, and confirm that you have checked their papers.',
            button: sample.length ? 'Verify the driver' : 'Add a driver',
            href: form('drivers', sample[0]?.id),
            done: verified && some(drivers.length, 'driver'),
        },
        {
            title: "The driver's phone",
            text: 'Send an invitation. The driver opens it, signs in, and goes on duty. There is no app to install.',
            button: 'Invite the driver',
            href: verified ? form('drivers', verified.id) : '',
            done: (isSignedIn || hasDriven) && 'A driver has signed in.',
        },
        {
            title: 'The first ride',
            text: "At the desk, type the caller's number, the pickup and the destination.",
            button: 'Open the desk',
            href: '#/desk',
            done: hasDriven && 'Done. The reports have every ride.',
        },
    ];
}

/** @param {Page} page */
export async function checklist({ signal }) {
    const [steps, frame] = await Promise.all([readSteps(signal), readMapFrame()]);
    const missing = steps.filter(({ done, optional }) => !done && !optional);
    const item = (/** @type {Step} */ step) => {
        const { title, text, button, href, done, optional } = step;
        return h(
            'li',
            { class: done ? 'done' : null },
            h('span', { class: 'step-mark' }, done ? glyph('done') : steps.indexOf(step) + 1),
            h(
                'div',
                h('h3', title, optional && !done ? h('small', ' optional') : null),
                h('p', done || text),
            ),
            !done &&
                href &&
                h('a', { class: step === missing[0] ? 'button primary' : 'button', href }, button),
        );
    };
    const noMap = h(
        'span',
        'Addresses cannot be found without one. Build it from an extract of OpenStreetMap with ',
        h('code', 'hansom roads build'),
        ', and name the file as ',
        h('code', 'roads'),
        ' in the configuration.',
    );
    return h(
        'div',
        frame ? null : notice('This node has no map.', noMap),
        h('h2', missing.length ? `${some(missing.length, 'step')} left` : 'You are open for business'),
        h('ol', { class: 'steps' }, ...steps.map(item)),
    );
}

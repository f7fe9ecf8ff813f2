// A person's rights of access and of erasure. The export has the form of `hansom person export`.

/** @import { Url } from '../url.js' */
/** @import { Driver, Rider } from '../dev/types' */
/** @typedef {Url<'/v1/riders/{id}' | '/v1/drivers/{id}'>} PersonUrl */

import { get, Refusal, request } from '../api.js';
import { save } from '../csv.js';
import { h, show } from '../dom.js';
import { hasRole } from '../role.js';
import { card, change, head } from '../ui.js';
import { url } from '../url.js';

/**
 * Returns a response as `reader` may see it, or `null` if the cluster has no such thing, such as
 * the receipt of a cancelled trip.
 * @param {Url} path
 * @param {string | null} reader `null` for what the office sees
 * @returns {Promise<any>}
 */
async function readOrNull(path, reader) {
    try {
        return await get(path, { headers: reader ? { 'X-View-As': reader } : {} });
    } catch (error) {
        if (error instanceof Refusal && [404, 409].includes(error.problem.status ?? 0)) return null;
        throw error;
    }
}

/**
 * Returns the entries of all pages of a list.
 * @param {Url} path
 * @param {string | null} reader
 * @param {string} member
 * @returns {Promise<any[]>}
 */
async function readAll(path, reader, member) {
    const all = [];
    let cursor = '';
    do {
        const page = await readOrNull(path.after(cursor), reader);
        all.push(...(page?.[member] ?? []));
        cursor = page?.next_cursor ?? '';
    } while (cursor);
    return all;
}

/**
 * Adds to a booking what is known of its trip.
 * @param {{ trip_id?: string }} booking
 * @param {string} reader
 */
async function withTrip(booking, reader) {
    if (!booking.trip_id) return { booking };
    const path = url('/v1/trips/{id}', { id: booking.trip_id });
    const [trip, receipt, trail] = await Promise.all([
        readOrNull(path, reader),
        readOrNull(path.join('/receipt'), reader),
        readAll(path.join('/trail'), reader, 'points'),
    ]);
    const payment = (/** @type {{ payment_id?: string } | undefined} */ of) =>
        of?.payment_id ? readOrNull(url('/v1/payments/{id}', { id: of.payment_id }), reader) : null;
    const [paid, late_ride_payment, late_tip, ...raises] = await Promise.all(
        [trip, trip?.late_ride, receipt?.late_tip, ...(receipt?.raises ?? [])].map(async (of) => payment(of)),
    );
    return { booking, trip, receipt, trail, payment: paid, late_ride_payment, late_tip, raises };
}

/** Returns all data about a rider or driver. @param {PersonUrl} path @param {string} id */
async function exportOf(path, id) {
    const isDriver = id.startsWith('drv_');
    const eligibility = await readOrNull(path.join(isDriver ? '/can_accept_bookings' : '/can_book'), null);
    const bookings = await readAll(path.join('/bookings'), id, 'bookings');
    const common = {
        record: await get(path),
        contact: await readOrNull(path.join('/contact'), id),
        // Apps show neither the reason of a ban nor the notes of staff, but both are about the person.
        ban_reason: eligibility?.ban_reason ?? null,
        notes: await readAll(path.join('/notes'), null, 'notes'),
        logins: await readOrNull(url('/v1/logins/{person}', { person: id }), id),
    };
    if (isDriver) {
        const adjustments = await readAll(path.join('/adjustments'), id, 'adjustments');
        return { ...common, adjustments, rides: bookings };
    }
    const rides = [];
    for (const booking of bookings) rides.push(await withTrip(booking, id));
    return { ...common, wallet: await readAll(path.join('/wallet'), id, 'entries'), rides };
}

/**
 * Returns the buttons that export and erase a person. Only operators get them.
 * @param {PersonUrl} path
 * @param {string} id
 * @param {Rider | Driver} person
 * @param {(page: Element) => void} replacePage shows what remains after the erasure
 */
export function personalDataButtons(path, id, { name }, replacePage) {
    if (!hasRole()) return [];
    const onExport = () =>
        change({
            title: `Export the data of ${name}?`,
            text: 'The file has the notes of staff and the reason of a ban. Read those before you send it, because they may name the person who complained.',
            button: 'Save the file',
            run: async () => {
                const text = JSON.stringify(await exportOf(path, id), null, 2);
                save(`${id}.json`, new Blob([text], { type: 'application/json' }));
            },
        });
    const onErase = () =>
        change({
            title: `Erase ${name}?`,
            text: 'Nothing brings their record and rides back, and they can no longer be banned. Wait until complaints and emergencies are closed.',
            button: 'Erase for ever',
            danger: true,
            run: async () => {
                const { remains } = await request('DELETE', path);
                const page = h('div');
                const list = h('ul', ...remains.map((line) => h('li', line)));
                show(page, head({ title: 'This person is erased' }), card('What remains', list));
                replacePage(page);
            },
        });
    return [
        h('button', { type: 'button', onclick: onExport }, 'Export'),
        h('button', { type: 'button', onclick: onErase }, 'Erase'),
    ];
}

// What staff have noted about a rider or driver, such as a complaint.

/** @import { Url } from '../url.js' */
/** @import { Booking, PastTrip, StaffNotes } from '../dev/types' */

import { get, request } from '../api.js';
import { h } from '../dom.js';
import { dateAndTime, time } from '../format.js';
import { card, change, filled, link } from '../ui.js';

/**
 * Returns all notes about a person, the newest first.
 * @param {Url<'/v1/riders/{id}' | '/v1/drivers/{id}'>} person
 * @param {AbortSignal} signal
 * @param {string} [cursor]
 * @returns {Promise<StaffNotes['notes']>}
 */
async function readNotes(person, signal, cursor) {
    /** @type {StaffNotes} */
    const { notes, next_cursor } = await get(person.join('/notes', { cursor }), {
        signal,
        retry_timeout_ms: 0,
    });
    return next_cursor ? [...notes, ...(await readNotes(person, signal, next_cursor))] : notes;
}

/**
 * Returns the card with a person's notes, and the button that adds one.
 * @param {Url<'/v1/riders/{id}' | '/v1/drivers/{id}'>} person
 * @param {AbortSignal} signal
 * @param {{ zone?: () => string | undefined, ride?: string }} [options] `zone` is a driver's time zone, and
 *     `ride` the booking that new notes are about
 */
export function notesCard(person, signal, { zone, ride: about } = {}) {
    const list = h('div');
    const again = filled(list, signal, async () => {
        const notes = await readNotes(person, signal);
        if (!notes.length) return [h('p', { class: 'faint' }, 'There is none. Only staff see notes.')];
        return notes.map(({ at_ms, author, text, booking_id }) =>
            h(
                'p',
                text,
                h('br'),
                h(
                    'small',
                    { class: 'faint' },
                    `${dateAndTime(at_ms)}, ${author} `,
                    booking_id && link(booking_id, 'The ride'),
                ),
            ),
        );
    });
    const add = async () => {
        /** @type {{ bookings: (Booking | PastTrip)[] }} */
        const { bookings } = await get(person.join('/bookings', { limit: 20 }), { signal }).catch(() => ({
            bookings: [],
        }));
        /** @type {[string, string][]} */
        const rides = bookings.map((it) => {
            const [when, where] =
                'ended_at_ms' in it
                    ? [time(it.ended_at_ms, zone?.()), it.pickup_address]
                    : [time(it.created_at_ms, it.time_zone ?? undefined), it.pickup.address];
            return [it.booking_id, where ? `${when}, from ${where}` : when];
        });
        /** @type {[string, string][]} */
        const options = [['', 'None'], ...rides];
        const done = await change({
            title: 'Add a note?',
            text: 'Dispatchers, support and operators can read it. Nobody can change it.',
            button: 'Save the note',
            fields: [
                { name: 'text', label: 'What has happened', max: 280 },
                ...(about ? [] : [{ name: 'ride', label: 'Ride', optional: true, options }]),
            ],
            run: async ({ text = '', ride = about }, key) =>
                void (await request('POST', person.join('/notes'), {
                    body: { text, booking_id: ride || null },
                    key,
                })),
        });
        if (done) await again();
    };
    const notes = card('Notes', list, h('button', { type: 'button', onclick: add }, 'Add a note'));
    // It keeps its place, and its focus, when the page around it is drawn again.
    notes.dataset.key = 'notes';
    return notes;
}

// What staff can do with a booking and its trip.

/** @import { Child } from '../dom.js' */
/** @import { Booking, ListedDriver, Nearby, Payment, Receipt, Trip } from '../dev/types' */
/** @import { Change, Question } from './bill-actions.js' */

import { get, newKey, Refusal, request } from '../api.js';
import { restOfSeries } from '../desk/diary.js';
import { h } from '../dom.js';
import { ifMatch, isConflict, merge } from '../edits.js';
import { distance, money, sentence, typed } from '../format.js';
import { labelOf, loadNames, nameOf } from '../names.js';
import { explained } from '../refusals.js';
import { hasRole } from '../role.js';
import { change, copied, REASON, say } from '../ui.js';
import { url } from '../url.js';
import { amountOf, billChanges, button, paidChanges, shareChanges } from './bill-actions.js';

/**
 * @typedef {{ booking: Booking, trip: Trip | null, payment: Payment | null, receipt?: Receipt | null }} Known
 */

/** Drivers within this distance are proposed with their distance, in metres. */
const NEAR_M = 10_000;
/** @type {[string, string][]} */
const ENDINGS = [
    ['completed', 'Completed'],
    ['broken off', 'Broken off, and costs at most the measured price'],
];

/**
 * Returns the buttons for the changes that are possible now.
 * @param {Known} known
 * @param {() => void} again
 * @returns {Child[]}
 */
export function actions(known, again) {
    const { passenger, rider_id } = known.booking;
    return buttonsFor(changes(known, passenger?.name || nameOf(rider_id) || 'the rider'), again);
}

/** @param {Change[]} possible @param {() => void} again is called after a change */
export function buttonsFor(possible, again) {
    return possible.map((wanted) => {
        const onclick = async () => {
            if (await ask(wanted)) again();
        };
        return h('button', { type: 'button', class: wanted.look, onclick }, wanted.label);
    });
}

/** True while a question is being prepared, so that a second click or key opens no second dialog. */
let isPreparing = false;

/** Asks for a change and makes it. Returns true if it was made, or may have been. @param {Change} wanted */
export async function ask({ question }) {
    if (isPreparing) return false;
    isPreparing = true;
    let asked;
    try {
        asked = await question();
    } catch (error) {
        say(error instanceof Refusal ? explained(error.message) : String(error));
    }
    isPreparing = false;
    return asked ? change(asked) : false;
}

/**
 * Returns the changes that are possible now, the most likely first.
 * @param {Known} known
 * @param {string} name of the person who rides
 * @returns {Change[]}
 */
export function changes({ booking, trip, payment, receipt }, name) {
    const ofRide = rideChanges(booking, trip, name);
    // Support may cancel a ride and share it, but not dispatch it.
    if (ofRide) return ofRide.filter(({ key }) => hasRole('dispatcher') || key === 'C' || key === 'L');
    const ofShare = shareChanges(trip, receipt);
    if (payment?.status === 'PAID') return [...paidChanges(payment, name, trip, receipt), ...ofShare];
    return [...(payment ? billChanges(payment, name) : []), ...ofShare];
}

/**
 * Returns the changes of a ride that the desk still has to do with; `null` for any other.
 * @param {Booking} booking
 * @param {Trip | null} trip
 * @param {string} name of the person who rides
 * @returns {Change[] | null}
 */
function rideChanges(booking, trip, name) {
    const path = url('/v1/bookings/{id}', { id: booking.booking_id });
    const cancel = (/** @type {string} */ effect) =>
        button('Cancel booking', 'C', () => cancelOf(booking, name, effect));
    const search = button('Search again', 'S', () => ({
        title: `Search again for ${name}?`,
        text: 'The search begins anew, and also asks the drivers who have declined.',
        button: 'Search again',
        run: (_, key) => request('POST', path.join('/search-again'), { body: {}, key }),
    }));
    const always = [
        button('Edit details', 'E', () => editOf(booking)),
        button('Tracking link', 'L', () => linkOf(booking)),
    ];
    if (booking.status === 'PENDING') {
        const offer = button('Offer to a driver', 'O', () => offerTo(booking), 'primary');
        return [offer, search, ...always, cancel('The search for a driver ends')];
    }
    if (booking.status === 'REQUEST_EXPIRED')
        return booking.replaced_by ? [] : [{ ...search, look: 'primary' }];
    if (booking.status === 'SCHEDULED')
        return [...always, button('Cancel booking', 'C', () => cancelLater(booking, name))];
    if (trip && ['IN_PROGRESS', 'PAUSED'].includes(trip.status)) {
        const isReturnable = trip.status === 'PAUSED' && trip.delivery && !trip.delivery.returned;
        return [
            button('End trip', 'T', () => endOf(trip, name)),
            ...(isReturnable ? [button('Not delivered', 'N', () => undeliverable(trip))] : []),
            ...always,
        ];
    }
    if (trip && ['DRIVER_ASSIGNED', 'DRIVER_ARRIVED'].includes(trip.status)) {
        return [
            ...(trip.status === 'DRIVER_ARRIVED' ? [button('No-show', 'N', () => noShow(trip, name))] : []),
            ...(trip.otp_required ? [button('Start trip', 'T', () => startOf(trip, name))] : []),
            button('Find another driver', 'D', () => anotherDriver(trip, name)),
            ...always,
            cancel(`${trip.driver.name} becomes free again`),
        ];
    }
    if (trip?.payment_method === 'CASH' && trip.payment_status === 'PENDING') {
        return [button('Report the cash', 'P', () => cashOf(trip, name))];
    }
    return null;
}

/** @param {{ booking_id: string }} booking @param {string | undefined} reason @param {string} key */
const sendCancel = ({ booking_id }, reason, key) =>
    request('POST', url('/v1/bookings/{id}/cancel', { id: booking_id }), {
        body: { reason: reason || null },
        key,
    });

/** @param {Booking} booking @param {string} name of the rider @param {string} effect @returns {Question} */
function cancelOf(booking, name, effect) {
    return {
        title: `Cancel the booking of ${name}?`,
        text: `${effect}. There is no fee.`,
        button: 'Cancel the booking',
        danger: true,
        fields: [REASON],
        run: ({ reason }, key) => sendCancel(booking, reason, key),
    };
}

/**
 * Returns the question before a ride for later is cancelled, alone or with the rest of its series.
 * @param {Booking} booking
 * @param {string} name of the rider
 * @returns {Promise<Question>}
 */
async function cancelLater(booking, name) {
    const one = cancelOf(booking, name, 'No driver will be searched for');
    const rest = await restOfSeries(booking).catch(() => null);
    if (!rest) return { ...one, text: `${one.text} Their later rides could not be read, and stay booked.` };
    if (!rest.length) return one;
    /** @type {[string, string][]} */
    const options = [
        ['one', 'This one'],
        ['all', `This one and all later ones: ${rest.length + 1} rides`],
    ];
    const which = {
        name: 'which',
        label: 'Rides with these places and this time',
        rows: 2,
        value: 'one',
        options,
    };
    return {
        ...one,
        fields: [which, { ...REASON, hint: 'It is kept if you cancel only this one.' }],
        run: async (values, key) => {
            if (values.which === 'one') return one.run(values, key);
            // These two reasons make one SMS of it. This ride comes last, so that a second try can begin with
            // it.
            for (const job of await restOfSeries(booking))
                await sendCancel(job, 'REST_OF_SERIES', `${key}-${job.booking_id}`);
            await sendCancel(booking, 'SERIES_ENDED', key);
            return 'The rides are cancelled.';
        },
    };
}

/**
 * Returns the question before the start of a trip whose driver cannot enter the rider's code.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
function startOf({ trip_id, driver }, name) {
    return {
        title: 'Start this trip without the code?',
        text: `Do this if ${name} is in the car of ${driver.name}, and the code does not work.`,
        button: 'Start the trip',
        danger: true,
        run: () => request('POST', url('/v1/trips/{id}/start', { id: trip_id }), { body: {} }),
    };
}

/**
 * Returns the question whether a driver got the cash. The driver gets no other ride until this is
 * settled.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
export function cashOf({ trip_id, driver, fare, currency }, name) {
    const due = money(fare?.total_minor ?? 0, currency);
    return {
        title: `Has ${name} paid in cash?`,
        text: `${driver.name} gets no other ride before this is known. It cannot be changed later.`,
        button: 'Report',
        fields: [
            {
                name: 'paid',
                label: `The price of ${due}`,
                options: [
                    ['', 'Choose …'],
                    ['yes', 'The driver got it'],
                    ['no', 'The rider did not pay, and owes it'],
                ],
            },
        ],
        run: ({ paid }) =>
            request('POST', url('/v1/trips/{id}/cash', { id: trip_id }), { body: { paid: paid === 'yes' } }),
    };
}

/**
 * Returns the question before staff end a trip, with what its driver would have entered.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Promise<Question>}
 */
export async function endOf({ trip_id, delivery, taximeter, currency }, name) {
    /** @type {{ extras: { name: string, max_minor: number }[] }} */
    const allowed = await get(url('/v1/trips/{id}/extras', { id: trip_id }));
    const extra = (/** @type {{ name: string, max_minor: number }} */ { name, max_minor }) => ({
        name: `extra ${name}`,
        label: sentence(name),
        optional: true,
        hint: `At most ${money(max_minor, currency)}.`,
    });
    return {
        title: `End the trip of ${name}?`,
        text: delivery
            ? 'It ends without the proof of the handover, and that is recorded.'
            : 'Do this if the driver cannot. It sets the fare, and frees driver and rider.',
        button: 'End the trip',
        danger: true,
        fields: [
            ...(taximeter ? [{ name: 'meter', label: `Taximeter in ${currency}` }] : []),
            ...allowed.extras.map(extra),
            { name: 'ending', label: 'The ride was', value: 'completed', options: ENDINGS },
        ],
        run: async (values, key) => {
            const extras = allowed.extras
                .map(({ name }) => ({ name, amount_minor: amountOf(values[`extra ${name}`], currency) }))
                .filter(({ amount_minor }) => amount_minor);
            const body = {
                meter_minor: amountOf(values.meter, currency) ?? undefined,
                extras,
                broken_off: values.ending === 'broken off',
            };
            await request('POST', url('/v1/trips/{id}/end', { id: trip_id }), { body, key });
        },
    };
}

/** @param {Trip} trip @param {string} name of the rider @returns {Question} */
function noShow({ trip_id, driver }, name) {
    return {
        title: `Has ${name} not come?`,
        text: `${driver.name} stops waiting, and no other car is sent. A cancellation fee may be due.`,
        button: 'Record the no-show',
        danger: true,
        run: (_, key) => request('POST', url('/v1/trips/{id}/no-show', { id: trip_id }), { body: {}, key }),
    };
}

/** @param {Trip} trip @returns {Question} */
function undeliverable({ trip_id, driver }) {
    return {
        title: 'Does nobody take the goods?',
        text: `${driver.name} brings them back, and the sender pays for both ways.`,
        button: 'Send them back',
        danger: true,
        run: (_, key) =>
            request('POST', url('/v1/trips/{id}/undeliverable', { id: trip_id }), { body: {}, key }),
    };
}

/** Returns the details that can change without a new booking, as texts. @param {Booking} booking */
const detailTexts = ({ passenger, note, reference, agreed_minor, currency }) => ({
    note: note ?? '',
    name: passenger?.name ?? '',
    phone: passenger?.phone ?? '',
    reference: reference ?? '',
    price: typeof agreed_minor === 'number' ? typed(agreed_minor, currency) : '',
});

/**
 * Returns the question for those details.
 * @param {Booking} booking
 * @returns {Question}
 */
function editOf(booking) {
    const { booking_id, currency } = booking;
    const [path, shown] = [url('/v1/bookings/{id}', { id: booking_id }), detailTexts(booking)];
    const fields = [
        { name: 'note', label: 'Note for the driver', value: shown.note, max: 280 },
        { name: 'name', label: 'Passenger', value: shown.name, max: 128 },
        { name: 'phone', label: "Passenger's phone", value: shown.phone },
        { name: 'reference', label: 'Reference', value: shown.reference, max: 40 },
        { name: 'price', label: `Agreed price in ${currency}`, value: shown.price },
    ];
    /** The newest version that the user has been told of. */
    let seen = booking;
    /** @type {(typed: Record<string, string>, key: string) => Promise<string>} */
    const run = async (typed, key) => {
        const known = /** @type {Record<string, string>} */ (detailTexts(seen));
        const { values } = merge(shown, typed, known);
        if (values.phone && !values.name) throw new Refusal({ detail: "Enter the passenger's name." });
        const isNew = (/** @type {string[]} */ ...names) =>
            names.some((name) => values[name] !== known[name]);
        const body = {
            ...(isNew('name', 'phone') && {
                passenger: values.name ? { name: values.name, phone: values.phone || null } : null,
            }),
            ...(isNew('note') && { note: values.note || null }),
            ...(isNew('reference') && { reference: values.reference || null }),
            ...(isNew('price') && { agreed_minor: amountOf(values.price, currency) }),
        };
        try {
            await request('PATCH', path, { body, key, headers: ifMatch(seen) });
            return seen === booking ? 'Saved.' : 'Saved, with the change that came first.';
        } catch (error) {
            if (!isConflict(error)) throw error;
        }
        seen = await get(path);
        const theirs = /** @type {Record<string, string>} */ (detailTexts(seen));
        const clashes = fields.filter(({ name }) => merge(known, values, theirs).clashes.includes(name));
        if (!clashes.length) return run(typed, newKey());
        const saved = clashes.map(({ name, label }) => `${label} was saved as “${theirs[name]}” meanwhile.`);
        throw new Refusal({ detail: `${saved.join(' ')} Save again to replace that.` });
    };
    return {
        title: 'Edit the booking',
        text: 'For another time, place or class, choose Edit ride at the desk.',
        button: 'Save',
        fields: fields.map((field) => ({ ...field, optional: true })),
        run,
    };
}

/**
 * Returns a dialog with the link at which others can follow the ride.
 * @param {Booking} booking
 * @returns {Promise<Question>}
 */
async function linkOf({ booking_id }) {
    const path = url('/v1/bookings/{id}/link', { id: booking_id });
    const { url: address } = await request('POST', path, { body: {} });
    const revoke = async () => {
        await request('DELETE', path);
        return 'All links to this ride have stopped working.';
    };
    return {
        title: 'Tracking link',
        text: 'Anyone with this link sees the car until 15 minutes after the ride.',
        button: 'OK',
        fields: [
            {
                name: 'action',
                label: 'What to do',
                rows: 2,
                value: 'copy',
                options: [
                    ['copy', 'Copy the link'],
                    ['revoke', 'Revoke all links that were sent'],
                ],
            },
            // Without HTTPS, the page cannot copy, and the dispatcher takes the link from here.
            { name: 'url', label: 'Link', value: address, max: address.length },
        ],
        run: ({ action }) => (action === 'revoke' ? revoke() : copied(address)),
    };
}

/**
 * Returns the question before a trip is cancelled for its driver. Another booking then replaces this one.
 * @param {Trip} trip
 * @param {string} name of the rider
 * @returns {Question}
 */
export function anotherDriver({ trip_id, driver_id, driver, car_silent }, name) {
    const path = url('/v1/trips/{id}', { id: trip_id });
    const cancel = (/** @type {Record<string, string>} */ { reason }) =>
        request('POST', path.join('/cancel'), {
            body: { reason: reason || null },
            headers: { 'X-Driver-ID': driver_id },
        });
    const question = { title: 'Find another driver?', button: 'Find another driver', danger: true };
    if (!car_silent) {
        const text = `It counts as a cancellation by ${driver.name}, and ${name} need not book again.`;
        return { ...question, text, fields: [REASON], run: cancel };
    }
    return {
        ...question,
        text: `The phone of ${driver.name} is silent, so they get no strike. Call ${name} first: they may be in the car.`,
        run: (_, key) => request('POST', path.join('/another-car'), { body: {}, key }),
    };
}

/**
 * Returns the question which free driver gets an offer: the booked class first, and then the nearest.
 * @param {Booking} booking
 * @returns {Promise<Question>}
 */
async function offerTo({ booking_id, pickup, city_id, vehicle_type }) {
    /** @type {[Nearby, { drivers: ListedDriver[] }]} */
    const [nearby, listed] = await Promise.all([
        get(
            url('/v1/nearby', {
                lat: pickup.lat,
                lng: pickup.lng,
                radius_m: NEAR_M,
                limit: 32,
                free_only: true,
            }),
        ),
        get(url('/v1/drivers', { state: 'online', city: city_id, limit: 200 })),
    ]);
    const metres = new Map(nearby.drivers.map(({ driver_id, distance_m }) => [driver_id, distance_m]));
    const known = new Map(listed.drivers.map((driver) => [driver.driver_id, driver]));
    const free = [...new Set([...metres.keys(), ...known.keys()])];
    const isOther = (/** @type {string} */ id) =>
        (known.get(id)?.vehicle_type ?? vehicle_type) !== vehicle_type;
    free.sort((a, b) => Number(isOther(a)) - Number(isOther(b)));
    if (!free.length) throw new Refusal({ detail: 'No driver is free.' });
    await loadNames(
        free.filter((id) => !known.has(id)),
        new AbortController().signal,
    );
    const label = (/** @type {string} */ id) => {
        const {
            call_sign,
            name = nameOf(id) || 'A driver',
            vehicle_type: kind = vehicle_type,
        } = known.get(id) ?? {};
        const away = metres.has(id) ? distance(metres.get(id) ?? 0) : 'further away';
        return [call_sign, name, away, kind !== vehicle_type && `other class: ${labelOf(kind)}`]
            .filter(Boolean)
            .join(' · ');
    };
    const hint = 'Use the arrow keys, or type the call sign.';
    /** @type {[string, string][]} */
    const options = free.map((id) => [id, label(id)]);
    return {
        title: 'Offer the booking to a driver',
        text: 'The search continues. The first driver who accepts gets the booking.',
        button: 'Send the offer',
        fields: [{ name: 'driver_id', label: 'Free drivers', hint, rows: 8, value: free[0] ?? '', options }],
        run: ({ driver_id }, key) =>
            request('POST', url('/v1/bookings/{id}/offers', { id: booking_id }), {
                body: { driver_id },
                key,
            }),
    };
}

// A booking as it stands in the form, and its conversion from and to the API.

/** @import { Booking } from '../dev/types' */

import { Refusal } from '../api.js';
import { minorOf, typed } from '../format.js';
import { newPlace } from '../geo.js';
import { DAY_MS, local, momentsOf, offsetIfRepeated } from '../zones.js';
import { DAYS_MAX, examples, pickupsAt } from './when.js';

/** The most rides for later that a caller can have. */
export const LATER_MAX = 50;
export const OUT_OF_RANGE =
    'The pickup must be a minute to a year ahead. For a car at once, leave When empty.';

/** @typedef {{ lat: number, lng: number, address: string, approximate?: boolean }} Place */
/** The texts of the fields, by their names. @typedef {Partial<Record<string, string>>} Values */
/**
 * `places` are pickup, stops and destination.
 * @typedef {{ places: (Place | null)[], values: Values }} Draft
 */

const LEAD_MAX_MINUTES = 240;

/** An input that cannot be sent. */
export class Mistake extends Refusal {
    /** @param {string} field the name of the field that has it @param {string} detail */
    constructor(field, detail) {
        super({ detail });
        this.field = field;
    }
}

/**
 * Returns the `pickup_at` of each ride in the form, or none for a ride at once. Throws a {@link Mistake} if
 * the node would refuse one of these times.
 * @param {Values} values
 * @param {number} now
 * @param {string | undefined} zone of the city
 */
export function timesOf({ when = '' }, now, zone) {
    const mistake = (/** @type {string} */ text) => new Mistake('when', text);
    const times = pickupsAt(when, now, zone);
    const { evening, day, lastDay } = examples();
    if (!times)
        throw mistake(
            `Enter a time such as ${evening}, +45, fri 6:30, ${day} ${evening} or mon-fri 7:30 until ${lastDay}, within a year.`,
        );
    if (times.length > LATER_MAX)
        throw mistake(
            `These are ${times.length} rides, and a caller can have ${LATER_MAX}. Enter an earlier last day.`,
        );
    for (const at of times) {
        const [date, time] = at.split('T');
        const [first, second] = momentsOf(at, zone);
        if (!first) throw mistake(`The clocks skip ${time} on ${date}. Enter another time.`);
        if (second) {
            const [before, after] = [first, second].map((ms) => time + offsetIfRepeated(ms, zone));
            const how = times.length > 1 ? 'Book that day by itself, with' : 'Enter';
            throw mistake(
                `The clocks show ${time} twice on ${date}. ${how} ${before} for the first, or ${after} for the second.`,
            );
        }
        if (first <= now || first > now + DAYS_MAX * DAY_MS) throw mistake(OUT_OF_RANGE);
    }
    return times;
}

/**
 * Returns the request for a quote. A booking has the same fields, and more. Throws a {@link Mistake}.
 * @param {Draft} draft
 * @param {number} now
 * @param {string | undefined} zone of the city
 */
export function rideOf({ places, values }, now, zone) {
    const [pickup, ...rest] = places.map((it) => it && newPlace(it));
    const destination = rest.pop();
    if (!pickup) throw new Mistake('pickup', 'Enter the pickup.');
    const needsOne = values.kind !== 'private' || rest.some(Boolean);
    if (!destination && needsOne) throw new Mistake('destination', 'Enter the destination.');
    const [pickup_at] = timesOf(values, now, zone);
    const load = Number(values.load || 1);
    if (!Number.isInteger(load) || load < 1) throw new Mistake('load', 'Enter a number, such as 2.');
    return {
        pickup,
        stops: rest.filter((stop) => stop !== null),
        destination,
        pickup_at,
        by_staff: true,
        capabilities: values.needs ? values.needs.split(',') : [],
        share: values.kind === 'shared',
        ...(values.kind === 'parcel' ? { delivery: { boxes: load } } : { seats: load }),
    };
}

/**
 * Returns the fields of a booking that its quote does not have. Throws a {@link Mistake}.
 * @param {Values} values
 * @param {string} currency
 * @param {string} caller the name of the rider who books
 */
export function detailsOf({ name, phone, note, reference, price, kind, load, ...rest }, currency, caller) {
    const agreed_minor = price ? minorOf(price, currency) : undefined;
    if (agreed_minor === null) throw new Mistake('price', `Enter a price such as ${typed(2_500, currency)}.`);
    const { recipient, recipient_phone, proof } = rest;
    if (kind === 'parcel' && !(recipient && recipient_phone))
        throw new Mistake(
            recipient ? 'recipient_phone' : 'recipient',
            "Enter the recipient's name and phone.",
        );
    const lead = Number(rest.lead || 0);
    if (!Number.isInteger(lead) || lead < 0 || lead > LEAD_MAX_MINUTES)
        throw new Mistake('lead', `Enter up to ${LEAD_MAX_MINUTES} minutes, such as 45.`);
    if (rest.lead && !rest.when) throw new Mistake('lead', 'Send ahead needs a time in When.');
    const goods = {
        boxes: Number(load || 1),
        recipient: { name: recipient, phone: recipient_phone },
        proof: proof || undefined,
    };
    const isOther = Boolean(phone || (name && name !== caller));
    return {
        call_sign: rest.car || undefined,
        lead_ms: rest.lead ? lead * 60_000 : undefined,
        passenger: isOther ? { name: name || caller, phone: phone || undefined } : undefined,
        note: note || undefined,
        reference: reference || undefined,
        agreed_minor,
        ...(kind === 'parcel' && { delivery: goods }),
    };
}

/**
 * Returns the draft for the same way in the same kind of car. It has nothing that held for one day only.
 * @param {Booking} booking
 * @returns {Draft}
 */
export function repeated({ pickup, stops = [], destination, vehicle_type, capabilities, ...booking }) {
    const { share, seats, delivery } = booking;
    return {
        places: [pickup, ...stops, destination.unknown ? null : destination],
        values: {
            class: vehicle_type,
            kind: delivery ? 'parcel' : share ? 'shared' : 'private',
            load: seats > 1 ? String(seats) : '',
            needs: capabilities.filter((name) => name !== 'shared').join(','),
            recipient: delivery?.recipient.name ?? '',
            recipient_phone: delivery?.recipient.phone ?? '',
            proof: delivery?.proof ?? '',
        },
    };
}

/**
 * Returns the draft with all details of a booking, to edit it or to book it again.
 * @param {Booking} booking
 * @param {number} now
 * @returns {Draft}
 */
export function copyOf(booking, now) {
    const { places, values } = repeated(booking);
    const zone = booking.time_zone ?? undefined;
    const { passenger, note, reference, agreed_minor, currency, pickup_at_ms } = booking;
    return {
        places,
        values: {
            ...values,
            when:
                pickup_at_ms && pickup_at_ms > now
                    ? local(pickup_at_ms, zone) + offsetIfRepeated(pickup_at_ms, zone)
                    : '',
            name: passenger?.name ?? '',
            phone: passenger?.phone ?? '',
            note: note ?? booking.delivery?.note ?? '',
            reference: reference ?? '',
            price: typeof agreed_minor === 'number' ? typed(agreed_minor, currency) : '',
            payment: booking.payment_method ?? '',
            car: booking.call_sign ?? '',
            lead: typeof booking.lead_ms === 'number' ? String(Math.round(booking.lead_ms / 60_000)) : '',
        },
    };
}

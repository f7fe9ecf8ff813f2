// The ride that the rider is putting together, with its prices. It is stored, so that it survives the
// visit to the payment service.

import { Refusal } from '../api.js';
import { newPlace } from '../geo.js';
import { send } from '../phone/commands.js';
import { background, call, isRetryable } from '../phone/network.js';
import { reasonOf, render } from '../phone/shell.js';
import { recall, remember } from '../phone/store.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { momentsOf, offsetIfRepeated } from '../zones.js';
import { rider } from './rider.js';

/** @import { LatLng, NewDelivery, Place, Quotes, RideQuote, Vehicles } from '../dev/types' */
/**
 * @typedef {object} Draft
 * @property {'places' | 'prices'} step
 * @property {(Place | null)[]} places the pickup, up to three stops, and the destination
 * @property {{ trip_id: string, stops_version: number, currency: string }} [change] the trip under
 *   way that gets these places
 * @property {string} [replaces] the booking for later that this one takes the place of
 * @property {string} [pickup_at] in the local time of the city, with an offset if the clocks repeat it
 * @property {boolean} [share]
 * @property {number} [seats]
 * @property {string[]} [capabilities]
 * @property {string} [note]
 * @property {NewDelivery} [delivery]
 * @property {string} [vehicle_type]
 * @property {string} [method]
 */

/** How long a booking is repeated without a connection, in milliseconds. Later, a car would be a surprise. */
const BOOK_MS = 120_000;
/** How often prices are renewed, so that their quotes are valid. */
const QUOTE_MS = 30_000;

/** @type {Draft | null} */
export let draft = null;
/**
 * `problem` says why there are no quotes. If the clocks repeat the time, `times` has both values for
 * `pickup_at`. `isShareable` says whether a car would take these places as a shared ride. It is `undefined`
 * until that is known.
 * @type {{ quotes?: Quotes | null, route?: LatLng[], isShareable?: boolean, problem?: string, times?:
 *     string[], vehicles?: Vehicles }}
 */
export const prices = {};

export async function startDraft() {
    setInterval(() => document.hidden || readPrices(), QUOTE_MS);
    const stored = await recall('draft');
    await setDraft(stored?.step === 'prices' ? stored : null);
}

/** Replaces the draft, and reads its prices. @param {Draft | null} next */
export function setDraft(next) {
    const placesOf = (/** @type {Draft | null} */ it) => JSON.stringify(it?.places);
    if (placesOf(next) !== placesOf(draft))
        Object.assign(prices, { route: undefined, isShareable: undefined });
    draft = next;
    Object.assign(prices, { quotes: null, problem: '', times: [] });
    readPrices();
    return choose({});
}

/** Changes what the price depends on. @param {Partial<Draft>} changes */
export const revise = (changes) => setDraft(draft && { ...draft, ...changes });

/** Changes what it does not depend on. @param {Partial<Draft>} changes */
export function choose(changes) {
    if (draft) Object.assign(draft, changes);
    render();
    return remember('draft', draft);
}

/** Returns the places as requests name them. All must be chosen. @param {Draft} draft */
export function wayOf({ places }) {
    const all = /** @type {Place[]} */ (places).map(newPlace);
    return {
        pickup: /** @type {Place} */ (all[0]),
        stops: all.slice(1, -1),
        destination: /** @type {Place} */ (all.at(-1)),
    };
}

/** A shared ride has no stops, no time and no goods, and at most two seats. @param {Draft} draft */
export const canShare = ({ places, pickup_at, delivery, seats = 1 }) =>
    places.length === 2 && !pickup_at && !delivery && seats <= 2;

/** Returns the fields that quote and booking must agree on. @param {Draft} draft */
function requestOf(draft) {
    const { pickup_at, seats, capabilities, delivery, share } = draft;
    return {
        ...wayOf(draft),
        pickup_at: pickup_at || undefined,
        seats,
        capabilities,
        delivery,
        share: !!share && canShare(draft),
    };
}

export const readPrices = background(async () => {
    const own = draft;
    if (own?.step !== 'prices') return;
    try {
        const [quotes, isShareable] = await Promise.all([
            call('POST', url('/v1/quotes'), { body: { ...requestOf(own), with_route: !prices.route } }),
            prices.isShareable ?? findsSharedCar(own),
        ]);
        prices.vehicles = await call('GET', url('/v1/vehicles', { city_id: quotes.city_id }));
        if (own === draft)
            Object.assign(prices, { quotes, isShareable, route: prices.route ?? quotes.route?.line });
    } catch (error) {
        if (!(error instanceof Refusal) || isRetryable(error)) throw error;
        const unclear = error.message.startsWith('pickup_at:') ? await unclearTime(own) : {};
        if (own === draft) Object.assign(prices, { quotes: null, problem: reasonOf(error) }, unclear);
    }
    render();
});

/**
 * Returns true if a car on duty takes shared rides; `undefined` if this ride cannot be one, or without a
 * response.
 * @param {Draft} draft
 */
async function findsSharedCar(draft) {
    if (!canShare(draft)) return undefined;
    const body = { ...wayOf(draft), share: true };
    const quotes = await call('POST', url('/v1/quotes'), { body }).catch(() => null);
    return quotes?.rides.some(({ pickup_s, all_busy }) => typeof pickup_s === 'number' || all_busy);
}

/** Returns why a time was refused. Only a quote tells the time zone of the pickup. @param {Draft} draft */
async function unclearTime({ pickup_at = '', ...draft }) {
    /** @type {Quotes | null} */
    const quotes = await call('POST', url('/v1/quotes'), { body: requestOf(draft) }).catch(() => null);
    const zone = quotes?.time_zone ?? 'UTC';
    const times = momentsOf(pickup_at, zone).map((ms) => pickup_at + offsetIfRepeated(ms, zone));
    if (times.length === 1) return { problem: t('Choose a time 15 minutes to 30 days ahead.') };
    if (!times.length) return { problem: t('The clocks skip this time. Choose another one.') };
    return { problem: t('This time comes twice that night. Which do you mean?'), times };
}

/** Returns the rides to choose from, in the order that the firm has set. */
export const rides = () => prices.quotes?.rides ?? [];

/**
 * The quote with which this page has booked. A later one may count the booking's own driver as busy.
 * @type {RideQuote | undefined}
 */
export let bookedRide;

/** Returns the rider's choice, or else the first ride with a car nearby, or with one to wait for. */
export const chosenRide = () =>
    rides().find(({ vehicle_type }) => vehicle_type === draft?.vehicle_type) ??
    rides().find(({ pickup_s }) => typeof pickup_s === 'number') ??
    rides().find(({ all_busy }) => all_busy) ??
    rides()[0];

/**
 * Returns the payment methods of a ride. None if the firm collects its fares elsewhere.
 * @param {RideQuote} ride
 */
export const methodsOf = (ride) => [
    ...(rider.record?.account ? ['ACCOUNT'] : []),
    ...(ride.payment_methods ?? []),
];

/** Returns what the wallet has for a new ride, in the currency of the prices. */
export function walletMinor() {
    const balance = rider.record?.balances?.find(({ currency }) => currency === prices.quotes?.currency);
    return balance ? balance.balance_minor - balance.reserved_minor : 0;
}

/**
 * Returns the rider's choice, or their last one, or the first that they can pay with.
 * @param {RideQuote} ride
 */
export function chosenMethod(ride) {
    const methods = methodsOf(ride);
    /** @type {Record<string, unknown>} */
    const has = { CARD: !!rider.record?.card, WALLET: walletMinor() >= ride.high_minor };
    const usable = methods.filter((method) => has[method] ?? true);
    const last = usable.find((method) => method === rider.bookings[0]?.payment_method);
    return methods.find((method) => method === draft?.method) ?? last ?? usable[0] ?? methods[0];
}

/** @param {Draft} draft @param {RideQuote} ride */
export function book(draft, ride) {
    const { vehicle_type, quote } = ride;
    const body = {
        ...requestOf(draft),
        vehicle_type,
        quote,
        payment_method: chosenMethod(ride),
        note: draft.note || undefined,
    };
    bookedRide = ride;
    const path = draft.replaces
        ? url('/v1/bookings/{id}/replace', { id: draft.replaces })
        : url('/v1/bookings');
    return send('book', 'POST', path, body, BOOK_MS);
}

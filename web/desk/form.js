// The form for a booking. Its fields keep their order whatever the node has responded so far, so a
// dispatcher can type ahead. Enter leads to the next field.

/** @import { Url } from '../url.js' */
/** @import { Child } from '../dom.js' */
/** @import { Booking, Quotes, Trip, Vehicles } from '../dev/types' */
/** @import { Draft, Place } from './draft.js' */

import { newKey, Refusal, request, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { icon } from '../icons.js';
import { distance, duration, money, sentence, words } from '../format.js';
import { zoneOf } from '../names.js';
import { placeInput } from '../place-input.js';
import { single } from '../ui.js';
import { url } from '../url.js';
import { momentsOf } from '../zones.js';
import { Caller } from './caller.js';
import { laterOf } from './diary.js';
import { detailsOf, LATER_MAX, Mistake, OUT_OF_RANGE, repeated, rideOf, timesOf } from './draft.js';
import { addressOf } from './jobs.js';
import { dateOf, dayAndTime, dayOf, examples, pickupsAt } from './when.js';

const STOPS_MAX = 3;
/** A price is requested after this pause in typing, in milliseconds. */
const TYPING_MS = 200;
/** The most calls that wait for the form. Whoever called before those has hung up. */
const WAITING_CALLERS_MAX = 5;
/**
 * The numbers that called while the form had another booking, the oldest first. They stay while another page
 * is open. @type {string[]}
 */
const waitingCallers = [];

/** The form's words for fields that the API names otherwise. @type {Record<string, string>} */
const LABELS = {
    pickup_at: 'When',
    vehicle_type: 'Class',
    payment_method: 'Pays by',
    capabilities: 'Needs',
    call_sign: 'Car',
    lead_ms: 'Send ahead',
};
/** What a dispatcher can do about a refusal. @type {Record<string, string>} */
const ADVICE = {
    PRICE_CHANGED: 'The price has changed. Tell the caller the new one, and book again.',
    BOOKING_ENDED: 'This booking has ended, or another desk has changed it. Your change was not saved.',
    CANNOT_CANCEL_IN_PROGRESS: 'The passenger is aboard now. Edit the ride again to change its destination.',
    TOO_MANY_BOOKINGS: `A caller can have ${LATER_MAX} rides for later.`,
};

/**
 * @typedef {object} Desk what the form needs of the desk
 * @property {() => number} now
 * @property {() => { lat: number, lng: number }} near
 * @property {(places: (Place | null)[]) => void} placed is called when a place has changed
 * @property {(take: ((at: { lat: number, lng: number }) => void) | null) => void} pin asks for a position
 * @property {(booking: Booking) => void} booked
 * @property {(rider: string) => number} underWay counts a rider's open jobs that are not for later
 */
/**
 * The booking that the form changes. `before` is the first input, without stops and destination.
 * @typedef {{ booking: Booking, trip: Trip | null, before?: string }} Edited
 */
/** @typedef {{ method?: string, path: Url, body: Record<string, unknown> }} Step */

export class BookingForm {
    #desk;
    #city = 0;
    #caller = new Caller({
        changed: () => this.#changed(),
        repeat: (booking) => this.#fill(repeated(booking)),
    });
    #pickup = this.#place('Pickup', 'pickup');
    #destination = this.#place('Destination', 'destination');
    /** @type {ReturnType<typeof placeInput>[]} */
    #stops = [];
    #stopFields = h('div', { class: 'vias' });
    #addStop = h(
        'button',
        { type: 'button', class: 'quiet small', tabindex: -1, onclick: () => this.addStop() },
        icon('plus'),
        'Stop',
        h('kbd', 'Alt+S'),
    );
    #parcel = h(
        'div',
        { class: 'pairs' },
        text('Recipient', 'recipient'),
        text("Recipient's phone", 'recipient_phone', { type: 'tel' }),
        choice('Proof of handover', 'proof', [
            ['', 'None'],
            ['CODE', 'Code by SMS'],
            ['REFERENCE', 'Reference'],
        ]),
    );
    #fields = this.#layout();
    #price = h('div', { class: 'quote', 'aria-live': 'polite' });
    #title = h('h2', { id: 'new-booking' });
    #dates = h('p', { class: 'dates' });
    #waiting = h('div', { class: 'result', role: 'status' });
    #result = h('div', { class: 'result', role: 'status' });
    #submit = h('button', { type: 'submit', class: 'primary' });
    element = h(
        'form',
        { class: 'booking', 'aria-labelledby': 'new-booking', novalidate: true },
        h(
            'header',
            this.#title,
            h(
                'button',
                { type: 'button', class: 'quiet small', onclick: () => this.begin() },
                'Clear',
                h('kbd', 'Alt+N'),
            ),
        ),
        this.#fields,
        h('footer', this.#waiting, this.#result, this.#dates, this.#price, this.#submit),
    );
    /**
     * The prices that are shown, and for which request.
     * @type {{ of: string, quotes: Quotes, at: number } | null}
     */
    #quoted = null;
    #quoting = new AbortController();
    /** The payment method that the dispatcher has chosen. Empty for the usual one. */
    #payment = '';
    /**
     * Requests whose result is not known. They are sent again as they were, so that no second booking
     * results. @type {Map<string, { body: unknown, key: string }>}
     */
    #unconfirmed = new Map();
    /** The requests that book the form, one for each date, and how many have succeeded. */
    #plan = { steps: /** @type {Step[]} */ ([]), done: 0 };
    /** @type {Edited | null} */
    #edited = null;
    #isSending = false;
    send = single(() => this.#send());

    /** @param {Desk} desk */
    constructor(desk) {
        this.#desk = desk;
        this.element.addEventListener('submit', (event) => {
            event.preventDefault();
            void this.send();
        });
        this.#fields.addEventListener('keydown', (event) => this.#pressed(event));
        this.#fields.addEventListener('input', ({ target }) => {
            if (target === this.#control('payment')) this.#payment = this.#control('payment').value;
            show(this.#result);
            this.#changed();
        });
        this.#draw();
    }

    /**
     * Offers the vehicle classes of a city, and reads times in its zone.
     * @param {number} city 0 for none
     * @param {Vehicles} vehicles
     */
    serve(city, vehicles) {
        this.#city = city;
        const classes = vehicles.classes.filter(({ retired }) => !retired);
        const needs = (vehicles.capabilities ?? []).filter(({ name }) => name !== 'shared');
        const option = (/** @type {{ name: string, label: string }} */ { name, label }) =>
            h('option', { value: name, selected: name === 'SEDAN' }, label);
        this.#control('class').replaceChildren(...classes.map(option));
        this.#control('needs').replaceChildren(h('option', { value: '' }, 'Nothing'), ...needs.map(option));
    }

    /**
     * Begins a booking, with an empty form or with a draft.
     * @param {{ draft: Draft, caller: string, rider?: string | undefined, edited?: Edited | null }} [start]
     */
    begin(start) {
        if (this.#isSending) return;
        this.#unconfirmed.clear();
        this.#plan = { steps: [], done: 0 };
        this.#edited = start?.edited ?? null;
        this.#payment = '';
        this.element.reset();
        show(this.#result);
        this.#desk.pin(null);
        this.#fill(start?.draft ?? { places: [null, null], values: {} });
        this.#caller.set(start?.caller ?? waitingCallers.shift() ?? '', start?.rider);
        this.#showWaitingCallers();
        if (this.#edited) this.#edited.before ??= this.#besidesWay();
        (this.#isAboard() ? this.#destination : start?.rider ? this.#pickup : this.#caller).input.focus();
    }

    /** Takes the number of a call. It waits if the form has a half-typed booking. @param {string} number */
    takeCall(number) {
        const isBegun = [this.#caller, ...this.#places()].some(({ input }) => input.value);
        if (!waitingCallers.includes(number)) waitingCallers.push(number);
        waitingCallers.splice(0, waitingCallers.length - WAITING_CALLERS_MAX);
        if (isBegun) this.#showWaitingCallers();
        else this.begin();
    }

    #showWaitingCallers() {
        const calling = `${waitingCallers.join(', ')} ${waitingCallers.length > 1 ? 'are' : 'is'} calling.`;
        const note = h('p', `${calling} They come next, after this booking or Alt+N.`);
        show(this.#waiting, waitingCallers.length ? note : null);
    }

    #isAboard() {
        return ['IN_PROGRESS', 'PAUSED'].includes(this.#edited?.trip?.status ?? '');
    }

    /** Returns the input that a trip cannot change. */
    #besidesWay() {
        return JSON.stringify([this.#pickup.value, { ...this.#draft().values, payment: this.#payment }]);
    }

    /** Returns all input, as {@link begin} takes it. */
    saved() {
        const { places, values } = this.#draft();
        const draft = { places, values: { ...values, payment: this.#payment } };
        return {
            draft,
            caller: this.#caller.input.value,
            rider: this.#caller.rider?.rider_id,
            edited: this.#edited,
        };
    }

    /** Adds a field for a stop on the way. One that stays empty is ignored. */
    addStop() {
        if (this.#stops.length >= STOPS_MAX) return;
        this.#setStops(this.#stops.length + 1);
        this.#stops.at(-1)?.input.focus();
    }

    #layout() {
        return h(
            'fieldset',
            this.#caller.element,
            h(
                'div',
                { class: 'route' },
                this.#pickup.element,
                this.#stopFields,
                this.#destination.element,
                this.#addStop,
            ),
            h(
                'div',
                { class: 'pairs' },
                text('When', 'when', { placeholder: `Now, or ${examples().evening}` }),
                choice('Class', 'class', []),
                text('Name', 'name', { maxlength: 128 }),
                text("Passenger's phone", 'phone', { type: 'tel', placeholder: "The caller's" }),
            ),
            text('Note for the driver', 'note', { maxlength: 280 }),
            h(
                'div',
                { class: 'pairs' },
                text('Agreed price', 'price', { inputmode: 'decimal', placeholder: 'By the tariff' }),
                choice('Pays by', 'payment', []),
                text('Reference', 'reference', { maxlength: 40, placeholder: 'For the bill' }),
                choice('Kind', 'kind', [
                    ['private', 'Private ride'],
                    ['shared', 'Shared ride'],
                    ['parcel', 'Parcel'],
                ]),
                text('Seats', 'load', { inputmode: 'numeric', placeholder: '1' }),
                choice('Needs', 'needs', []),
            ),
            this.#parcel,
            h(
                'div',
                { class: 'pairs' },
                text('Car', 'car', { maxlength: 8, placeholder: 'Any, or a call sign' }),
                text('Send ahead', 'lead', { inputmode: 'numeric', placeholder: 'Minutes' }),
            ),
        );
    }

    /** @param {string} label @param {string} name */
    #place(label, name) {
        const field = placeInput({
            label,
            name,
            placeholder: 'Address or place',
            search: (body, signal) => request('POST', url('/v1/places/search'), { body, signal }),
            near: () => this.#desk.near(),
            suggestions: () => this.#caller.places(),
            onchange: () => {
                this.#desk.placed(this.#draft().places);
                this.#changed();
            },
            onpin: () =>
                this.#desk.pin((at) => {
                    void field.locate(at, field.value ? '' : field.input.value.trim());
                    show(this.#result);
                    this.#focusAfter(field.input);
                }),
        });
        return field;
    }

    #places() {
        return [this.#pickup, ...this.#stops, this.#destination];
    }

    /** @param {number} count */
    #setStops(count) {
        const field = (/** @type {unknown} */ _, /** @type {number} */ n) =>
            this.#stops[n] ?? this.#place(`Stop ${n + 1}`, `stop-${n + 1}`);
        this.#stops = Array.from({ length: count }, field);
        this.#stopFields.replaceChildren(...this.#stops.map(({ element }) => element));
        this.#addStop.hidden = count >= STOPS_MAX;
    }

    /** @param {string} name */
    #control(name) {
        return /** @type {HTMLInputElement | HTMLSelectElement} */ (this.#fields.elements.namedItem(name));
    }

    /** Returns the fields that are shown, in their order. */
    #controls() {
        const all = [...this.#fields.querySelectorAll('input, select')];
        return /** @type {HTMLInputElement[]} */ (all.filter((control) => !control.closest('[hidden]')));
    }

    /** @returns {Draft} */
    #draft() {
        const own = this.#controls().filter(({ role }) => role !== 'combobox');
        const values = Object.fromEntries(own.map(({ name, value }) => [name, value.trim()]));
        return { places: this.#places().map(({ value }) => value), values };
    }

    /** @param {Draft} draft */
    #fill({ places, values }) {
        this.#setStops(places.length - 2);
        for (const [n, field] of this.#places().entries()) field.value = places[n] ?? null;
        for (const [name, value = ''] of Object.entries(values)) {
            const control = this.#control(name);
            control.value = value;
            if (name === 'payment') this.#payment = value;
            // A booking from an app may need several things at once.
            else if (control.value !== value && value)
                control.append(h('option', { value, selected: true }, sentence(words(value))));
        }
        this.#desk.placed(places);
        this.#changed();
    }

    /** @param {KeyboardEvent} event */
    #pressed(event) {
        if (event.key !== 'Enter' || event.ctrlKey || event.metaKey || event.isComposing) return;
        event.preventDefault();
        // "Choose on the map" has moved the focus itself.
        if (event.target === document.activeElement) this.#focusAfter(event.target);
    }

    /** @param {EventTarget | null} control */
    #focusAfter(control) {
        const controls = this.#controls().filter((it) => !it.closest('[inert]'));
        (controls[controls.findIndex((it) => it === control) + 1] ?? this.#submit).focus();
    }

    #changed() {
        this.#quoting.abort();
        const { signal } = (this.#quoting = new AbortController());
        if (this.#quoted && this.#quoted.of !== this.#quoteKey()) this.#quoted = null;
        this.#draw();
        if (this.#quoted || this.#isSending || !this.#pickup.value || !this.#destination.value) return;
        if (this.#isAboard()) return; // its price also depends on the way so far
        void sleep(TYPING_MS, signal)
            .then(() => this.#quote(signal))
            .then(
                () => this.#draw(),
                (error) => signal.aborted || this.#draw(explained(error)),
            );
    }

    /** Returns all input that the price depends on. */
    #quoteKey() {
        const { places, values } = this.#draft();
        const { when, kind, load, needs } = values;
        return JSON.stringify([this.#caller.rider?.rider_id, places, when, kind, load, needs]);
    }

    /** Requests prices, unless those that are shown still hold. @param {AbortSignal} [signal] */
    async #quote(signal) {
        const of = this.#quoteKey();
        const known = this.#quoted?.of === of ? this.#quoted : null;
        const valid_ms = 1_000 * (known?.quotes.rides[0]?.valid_s ?? 0);
        // The time of "+1" passes before its quote expires.
        const isAhead = (known?.quotes.pickup_at_ms ?? Infinity) > this.#desk.now();
        if (known && isAhead && performance.now() - known.at < valid_ms / 2) return known.quotes;
        const body = rideOf(this.#draft(), this.#desk.now(), zoneOf(this.#city));
        // Without a destination, the quote only says which classes and payment methods there are.
        body.destination ??= body.pickup;
        const options = { body, headers: this.#headers(), ...(signal && { signal }) };
        /** @type {Quotes} */
        const quotes = await request('POST', url('/v1/quotes'), options);
        this.#quoted = { of, quotes, at: performance.now() };
        return quotes;
    }

    /** @returns {Record<string, string>} */
    #headers() {
        const { rider } = this.#caller;
        return rider ? { 'X-User-ID': rider.rider_id } : {};
    }

    /** Returns the quote of the chosen class. */
    #ride() {
        return this.#quoted?.quotes.rides.find(
            ({ vehicle_type }) => vehicle_type === this.#control('class').value,
        );
    }

    /** Shows all that follows from the input. @param {string} [whyNoPrice] */
    #draw(whyNoPrice) {
        const { rider, newNumber } = this.#caller;
        const isParcel = this.#control('kind').value === 'parcel';
        this.#parcel.hidden = !isParcel;
        this.#control('load').previousElementSibling?.replaceChildren(isParcel ? 'Boxes' : 'Seats');
        const unnamed = rider?.account
            ? 'The passenger'
            : (rider?.name ?? (newNumber ? 'The new caller' : ''));
        this.#control('name').setAttribute('placeholder', unnamed);

        const ride = this.#ride();
        const methods = paymentMethods(ride?.payment_methods ?? [], rider);
        const payment = this.#control('payment');
        show(payment, ...methods.map((value) => h('option', { value }, sentence(words(value)))));
        payment.value = methods.includes(this.#payment) ? this.#payment : (methods[0] ?? '');

        const quotes = this.#destination.value ? this.#quoted?.quotes : undefined;
        const isAgreed = this.#control('price').value.trim() !== '';
        const open =
            this.#pickup.value &&
            !this.#destination.value &&
            'Without a destination, the driven way decides the price.';
        const none = quotes ? 'This class does not serve this ride.' : (whyNoPrice ?? open);
        show(this.#price, ...(quotes && ride ? priceOf(quotes, ride, isAgreed, this.#desk.now()) : [none]));
        const label =
            this.#unconfirmed.size && !this.#isSending ? 'Send again' : this.#edited ? 'Save' : 'Book';
        this.#drawDiary();
        show(this.#submit, label, h('kbd', 'Ctrl+Enter'));
        this.#submit.setAttribute('aria-busy', String(this.#isSending));
        this.#fields.inert = this.#isSending || this.#unconfirmed.size > 0;
    }

    /** Lists the dates of a series, and locks what an edit cannot change. */
    #drawDiary() {
        const [now, zone] = [this.#desk.now(), zoneOf(this.#city)];
        const times = (this.#quoted && pickupsAt(this.#control('when').value, now, zone)) || [];
        const days = times.flatMap((at) => momentsOf(at, zone)).map((ms) => dayOf(ms, now, zone, 'short'));
        show(
            this.#dates,
            ...(times.length > 1 ? [h('strong', `${times.length} rides: `), days.join(', ')] : []),
        );
        show(this.#title, this.#edited ? 'Edit ride' : 'New booking');
        for (const part of [...this.#fields.children, this.#pickup.element])
            part.toggleAttribute('inert', this.#isAboard() && !part.contains(this.#destination.element));
        this.#caller.element.inert = this.#edited !== null;
    }

    async #send() {
        const focused = document.activeElement;
        this.#isSending = true;
        show(this.#result);
        this.#draw();
        try {
            const booking = await this.#book();
            const { length } = this.#plan.steps;
            const what = this.#edited ? 'Changed' : length > 1 ? `${length} rides booked` : 'Booked';
            const name = booking.passenger?.name ?? this.#caller.rider?.name ?? 'a caller without a number';
            this.#isSending = false;
            this.begin();
            const code = booking.delivery?.code && ` The code for the handover is ${booking.delivery.code}.`;
            // After typing ahead, the dispatcher has not seen which places the search has chosen.
            const way = h('small', `${addressOf(booking.pickup)} → ${addressOf(booking.destination)}`);
            show(
                this.#result,
                h('p', { class: 'booked' }, icon('check'), h('span', `${what} for ${name}.`, code, way)),
            );
            this.#desk.booked(booking);
        } catch (error) {
            this.#isSending = false;
            if (error instanceof Refusal && error.problem.code === 'PRICE_CHANGED') this.#quoted = null;
            this.#changed();
            const unsure = this.#unconfirmed.size
                ? ' It may be booked. Sending it again books it only once.'
                : '';
            const part = unsure ? '' : this.#dropPlan();
            show(this.#result, h('p', { class: 'bad' }, icon('warning'), explained(error) + unsure + part));
            const next =
                error instanceof Mistake ? this.#control(error.field) : unsure ? this.#submit : focused;
            if (next instanceof HTMLElement) next.focus();
        }
    }

    /**
     * Books or saves. After a lost response, it goes on with the same request.
     * @returns {Promise<Booking>}
     */
    async #book() {
        const plan = this.#plan;
        if (!plan.steps.length) plan.steps = await this.#steps();
        let response;
        for (const { method, path, body } of plan.steps.slice(plan.done)) {
            response = await this.#post(path, body, method);
            plan.done += 1;
        }
        // A new way has the trip as its response.
        return plan.steps[0]?.method ? { ...this.#edited?.booking, ...response } : response;
    }

    /**
     * After a refusal, leaves only the missing dates of a series in the form. Returns what to say about that.
     */
    #dropPlan() {
        const { steps, done } = this.#plan;
        this.#plan = { steps: [], done: 0 };
        if (!done) return '';
        const [when, zone] = [this.#control('when'), zoneOf(this.#city)];
        const [next = 0] = momentsOf(String(steps[done]?.body.pickup_at), zone);
        when.value = when.value.replace(/(from +.+? +)?until/i, `from ${dateOf(next, zone)} until`);
        this.#changed();
        return ` ${done} of ${steps.length} rides are booked, without an SMS. The form now has the others.`;
    }

    /**
     * Returns the request that changes the way of a trip and keeps its car, if that is all to change.
     * @param {Draft} draft
     */
    #reroute(draft) {
        const { trip, before } = this.#edited ?? {};
        const keepsCar =
            this.#isAboard() || (draft.values.kind === 'private' && before === this.#besidesWay());
        if (!trip || !keepsCar) return null;
        const { stops, destination } = rideOf({ ...draft, values: {} }, 0, undefined);
        const body = { stops, destination, stops_version: trip.stops_version ?? 0 };
        return { method: 'PUT', path: url('/v1/trips/{id}/stops', { id: trip.trip_id }), body };
    }

    /** Refuses a series that would be booked only in part. @param {number} rides */
    async #checkSeries(rides) {
        if (this.#edited) throw new Mistake('when', 'Enter one time. A series is a new booking.');
        const { rider } = this.#caller;
        if (!rider) return;
        const held =
            (await laterOf(rider.rider_id)).length +
            (rider.account ? this.#desk.underWay(rider.rider_id) : 0);
        if (held + rides > LATER_MAX)
            throw new Mistake(
                'when',
                `These are ${rides} rides. The caller has ${held} already, and can have ${LATER_MAX}.`,
            );
    }

    /**
     * Checks the input, registers the caller if they are new, and returns what to send.
     * @returns {Promise<Step[]>}
     */
    async #steps() {
        await this.#caller.settled();
        // A second record would have neither the caller's debt nor their ban.
        if (await this.#caller.isInDoubt())
            throw new Mistake(
                'caller',
                'The caller could not be looked up. Try again, or leave this empty and enter them as the passenger.',
            );
        const { rider, newNumber: phone, isAmbiguous } = this.#caller;
        if (isAmbiguous) throw new Mistake('caller', 'Choose one of the riders.');
        if (!rider && !phone && this.#caller.input.value.trim())
            throw new Mistake(
                'caller',
                "Enter the caller's number, or choose a rider. Without a number, leave this empty.",
            );
        for (const field of this.#places()) {
            if (!(await field.settled()) && field.input.value.trim())
                throw new Mistake(field.input.name, `“${field.input.value}” was not found.`);
        }
        const draft = this.#draft();
        const { values } = draft;
        const reroute = this.#reroute(draft);
        if (reroute) return [reroute];
        const times = timesOf(values, this.#desk.now(), zoneOf(this.#city));
        if (times.length > 1 && !rider && !phone)
            throw new Mistake('caller', "A series needs the caller's number.");
        if (times.length > 1) await this.#checkSeries(times.length);
        const name =
            rider?.name ??
            ((!values.phone && values.name) || `Caller ${phone?.replace(/\D/g, '').slice(-4)}`);
        // A ride that is refused registers no rider.
        const details = detailsOf(
            values,
            (await this.#quote()).currency,
            rider || phone ? name : 'Passenger',
        );
        if (!rider && phone) this.#caller.registered(await this.#post(url('/v1/riders'), { name, phone }));
        const { pickup_at_ms } = await this.#quote();
        this.#draw();
        const ride = this.#ride();
        if (!ride) throw new Mistake('class', 'This class does not serve this ride.');
        const body = {
            ...rideOf(draft, this.#desk.now(), zoneOf(this.#city)),
            ...details,
            // "+45" has become later since the quote.
            pickup_at: pickup_at_ms ? new Date(pickup_at_ms).toISOString() : undefined,
            vehicle_type: ride.vehicle_type,
            payment_method: this.#control('payment').value,
            quote: ride.quote,
        };
        if (this.#edited)
            return [
                { path: url('/v1/bookings/{id}/replace', { id: this.#edited.booking.booking_id }), body },
            ];
        const path = url('/v1/bookings');
        if (times.length < 2) return [{ path, body }];
        // The quote is for the first date. The last ride sends the SMS about all.
        return times.map((pickup_at, n) => {
            const confirm_rides = n === times.length - 1 ? times.length : 0;
            return { path, body: { ...body, pickup_at, confirm_rides, quote: n ? undefined : ride.quote } };
        });
    }

    /**
     * Sends a change, or repeats the one whose result is not known.
     * @param {Url} path
     * @param {unknown} body
     */
    async #post(path, body, method = 'POST') {
        const sent = this.#unconfirmed.get(String(path)) ?? { body, key: newKey() };
        this.#unconfirmed.delete(String(path));
        try {
            return await request(method, path, { ...sent, headers: this.#edited ? {} : this.#headers() });
        } catch (error) {
            if (error instanceof Refusal && error.problem.retryable)
                this.#unconfirmed.set(String(path), sent);
            throw error;
        }
    }
}

/** @param {string} label @param {string} name @param {Record<string, string | number>} [attributes] */
function text(label, name, attributes = {}) {
    return h('label', h('span', label), h('input', { name, autocomplete: 'off', ...attributes }));
}

/** @param {string} label @param {string} name @param {[string, string][]} options */
function choice(label, name, options) {
    const all = options.map(([value, text]) => h('option', { value }, text));
    return h('label', h('span', label), h('select', { name }, ...all));
}

/** @param {unknown} error */
function explained(error) {
    if (!(error instanceof Refusal)) return String(error);
    if (error.message.startsWith('call_sign: ')) return `${error.message.replace('call_sign', 'Car')}.`;
    if (error.message.startsWith('agreed_minor:'))
        return 'The agreed price must be an amount that can be paid, and at most ten times the price by the tariff.';
    if (error.message.startsWith('pickup_at: must be from')) return OUT_OF_RANGE;
    const text = error.message.replace(
        /^[a-z_.]+(?=: )/,
        (name) => LABELS[name] ?? words(name).replaceAll('.', ' '),
    );
    return ADVICE[error.problem.code ?? ''] ?? sentence(text).replace(/(?<![.!?])$/, '.');
}

/**
 * Returns how a caller can pay, the usual way first.
 * @param {string[]} allowed by the policy. None means that the cluster collects nothing.
 * @param {Caller['rider']} rider
 */
function paymentMethods(allowed, rider) {
    /** @type {Record<string, boolean>} */
    const has = { CARD: !!rider?.card, WALLET: !!rider?.balances?.length };
    const possible = allowed.filter((method) => has[method] ?? true);
    const methods = possible.length ? possible : allowed.length ? allowed : ['CASH'];
    const isCash = (/** @type {string} */ method) => Number(method === 'CASH');
    return [...(rider?.account ? ['ACCOUNT'] : []), ...methods.toSorted((a, b) => isCash(b) - isCash(a))];
}

/**
 * Returns what the dispatcher tells the caller: the price, and when the car comes.
 * @param {Quotes} quotes
 * @param {Quotes['rides'][number]} ride
 * @param {boolean} isAgreed
 * @param {number} now
 * @returns {Child[]}
 */
function priceOf(
    { currency, distance_m, duration_s, guessed, pickup_at_ms, time_zone },
    ride,
    isAgreed,
    now,
) {
    const zone = time_zone ?? undefined;
    const minutes = (/** @type {number} */ s) => duration(Math.max(120, Math.ceil(s / 60) * 60));
    const comes = pickup_at_ms
        ? `Pickup ${dayAndTime(pickup_at_ms, now, zone)}`
        : typeof ride.pickup_s === 'number'
          ? `Car in ${minutes(ride.pickup_s)}`
          : ride.all_busy
            ? 'All cars are busy'
            : 'No free car is near';
    const kind = isAgreed ? 'by the tariff' : ride.low_minor === ride.high_minor ? 'fixed' : 'estimated';
    return [
        h(
            'div',
            h('b', money(ride.expected_minor ?? 0, currency)),
            h('small', ride.surge > 1 ? `${kind}, surge ×${ride.surge}` : kind),
        ),
        h(
            'div',
            h('strong', comes),
            h('small', `${distance(distance_m)}, ${minutes(duration_s)}`, guessed && ' (a guess)'),
        ),
    ];
}

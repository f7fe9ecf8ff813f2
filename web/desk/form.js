// The form for a booking. Its fields keep their order whatever the node has responded so far, so a
// dispatcher can type ahead. Enter leads to the next field.

/** @import { Booking, Quotes, Vehicles } from '../dev/types' */
/** @import { Order, Step } from '../outbox.js' */
/** @import { Draft, Place } from './draft.js' */
/** @import { Edited, Start } from './drafts.js' */

import { get, newKey, Refusal, request, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { ifMatch, isConflict, merge } from '../edits.js';
import { icon } from '../icons.js';
import { sentence, some, words } from '../format.js';
import { zoneOf } from '../names.js';
import { REPEAT_MS, submit } from '../outbox.js';
import { placeInput } from '../place-input.js';
import { explained } from '../refusals.js';
import { single } from '../ui.js';
import { url } from '../url.js';
import { momentsOf } from '../zones.js';
import { Caller } from './caller.js';
import { laterOf, restOfSeries } from './diary.js';
import { copyOf, detailsOf, LATER_MAX, Mistake, OUT_OF_RANGE, repeated, rideOf, timesOf } from './draft.js';
import {
    currentDraft,
    drafts,
    draftsAside,
    dropDraft,
    keepDraft,
    nextDraft,
    setAside,
    waitingCalls,
} from './drafts.js';
import { addressOf } from './jobs.js';
import { paymentMethods, priceOf } from './quote.js';
import { movedSteps, seriesSteps, step } from './steps.js';
import { dateOf, dayOf, examples, onDay, pickupsAt } from './when.js';

const STOPS_MAX = 3;
/** A price is requested after this pause in typing, in milliseconds. */
const TYPING_MS = 200;
/** How long a search for a place waits for a node before it says so, in milliseconds. */
const SEARCH_MS = 1_500;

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
    #aside = h('p', { class: 'dates' });
    #movesRest = h('input', { type: 'checkbox' });
    #series = h('label', { class: 'tick', hidden: true }, this.#movesRest, h('span'));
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
                { type: 'button', class: 'quiet small', onclick: () => this.next() },
                'Clear',
                h('kbd', 'Alt+N'),
            ),
        ),
        this.#fields,
        h('footer', this.#aside, this.#series, this.#result, this.#dates, this.#price, this.#submit),
    );
    /**
     * The prices that are shown, and for which request.
     * @type {{ of: string, quotes: Quotes, at: number } | null}
     */
    #quoted = null;
    #quoting = new AbortController();
    /** The payment method that the dispatcher has chosen. Empty for the usual one. */
    #payment = '';
    /** The keys with which new callers are registered, so that a second try makes no second record. */
    #registrations = /** @type {Map<string, string>} */ (new Map());
    /** Ends when the desk is left. */
    #visit = AbortSignal.abort();
    /** @type {Edited | null} */
    #edited = null;
    /** The caller of a draft, while their record is being read. @type {string | undefined} */
    #riderId;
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
            if (target === this.#caller.input) this.#riderId = undefined;
            if (this.#edited) this.#edited.isChanged = true;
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

    /** Shows the input that the tab has kept, and takes calls from now on. @param {AbortSignal} signal */
    resume(signal) {
        this.#visit = signal;
        const reopen = () => this.#isSending || this.#begin(currentDraft() ?? nextDraft());
        drafts.addEventListener('open', reopen, { signal });
        drafts.addEventListener('change', () => this.#takeCall(), { signal });
        reopen();
    }

    /** Drops the input, and goes on to a draft that was pushed aside, to a call, or to an empty form. */
    next() {
        if (!this.#isSending) this.#begin(nextDraft());
    }

    /** Takes a call at once if the dispatcher only waits for one. */
    #takeCall() {
        const focused = document.activeElement;
        const isElsewhere = focused?.closest('dialog, .board, .beside, .top');
        if (waitingCalls().length && !currentDraft() && !isElsewhere) this.next();
    }

    /** @param {Start} start */
    #begin({ draft, caller, rider, edited = null, texts = [] }) {
        this.#edited = edited;
        this.#payment = '';
        this.element.reset();
        show(this.#result);
        this.#desk.pin(null);
        this.#fill(draft);
        for (const [n, field] of this.#places().entries()) if (!field.value && texts[n]) field.type(texts[n]);
        this.#caller.set(caller, rider);
        this.#riderId = rider;
        if (edited) edited.before ??= this.#besidesWay();
        this.#keep();
        void this.#offerSeries(edited);
        show(this.#aside, draftsAside() > 0 && 'The booking that you had begun comes back after this one.');
        (this.#isAboard() ? this.#destination : rider ? this.#pickup : this.#caller).input.focus();
    }

    /** Offers to move the rest of a series with the ride that is edited. @param {Edited | null} edited */
    async #offerSeries(edited) {
        this.#series.hidden = true;
        if (edited?.booking.status !== 'SCHEDULED') return;
        const { length } = await restOfSeries(edited.booking).catch(() => []);
        if (edited !== this.#edited) return;
        this.#series.hidden = !length;
        this.#series.lastChild?.replaceWith(
            h('span', `Move the ${some(length, 'later ride')} to this time too`),
        );
    }

    #isAboard() {
        return ['IN_PROGRESS', 'PAUSED'].includes(this.#edited?.trip?.status ?? '');
    }

    /** Returns the input that a trip cannot change. */
    #besidesWay() {
        return JSON.stringify([this.#pickup.value, { ...this.#draft().values, payment: this.#payment }]);
    }

    /** @returns {Start} */
    #input() {
        const { places, values } = this.#draft();
        return {
            draft: { places, values: { ...values, payment: this.#payment } },
            caller: this.#caller.input.value,
            rider: this.#caller.rider?.rider_id ?? this.#riderId,
            edited: this.#edited,
            texts: this.#places().map(({ input }) => input.value),
        };
    }

    #keep() {
        if (this.#isSending || this.#visit.aborted) return;
        const isTyped = this.#controls().some(({ localName, value }) => localName === 'input' && value);
        keepDraft(isTyped ? this.#input() : null);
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
            search: (body, signal) =>
                request('POST', url('/v1/places/search'), { body, signal, retry_timeout_ms: SEARCH_MS }),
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
        const day_ms = this.#edited?.booking.pickup_at_ms;
        if (day_ms && values.when) values.when = onDay(values.when, dateOf(day_ms, zoneOf(this.#city)));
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
        this.#keep();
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
                (error) => signal.aborted || this.#draw(adviceFor(error)),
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
        this.#drawDiary();
        show(this.#submit, this.#edited ? 'Save' : 'Book', h('kbd', 'Ctrl+Enter'));
        this.#submit.setAttribute('aria-busy', String(this.#isSending));
        this.#fields.inert = this.#isSending;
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
        const [focused, draft] = [document.activeElement, currentDraft()];
        this.#isSending = true;
        show(this.#result);
        this.#draw();
        /** @type {Order | undefined} */
        let order;
        try {
            order = await this.#order();
            // The desk may have been opened anew meanwhile, and shows this draft again.
            if (this.#visit.aborted && document.querySelector('form.booking')) return;
            dropDraft(draft);
            await this.#deliver(order);
        } catch (error) {
            // A draft that was opened meanwhile comes after this one.
            if (currentDraft() !== draft) setAside(draft);
            const said = await this.#afterRefusal(error, order);
            this.#isSending = false;

            this.#changed();
            show(this.#result, h('p', { class: 'bad' }, icon('warning'), said));
            const next = error instanceof Mistake ? this.#control(error.field) : focused;
            if (next instanceof HTMLElement) next.focus();
        }
    }

    /** Hands an order to the outbox, and goes on to the next booking. @param {Order} order */
    async #deliver(order) {
        const [edited, caller] = [this.#edited, this.#caller.rider?.name];
        const response = await submit(order, this.#visit);
        this.#isSending = false;
        if (this.#visit.aborted) return;
        const opened = currentDraft();
        if (opened) this.#begin(opened);
        else this.next();
        if (!response) return;
        // A new way has the trip as its response.
        /** @type {Booking} */
        const booking = order.steps[0]?.method === 'PUT' ? { ...edited?.booking, ...response } : response;
        const { length } = order.steps;
        const done = edited ? 'changed' : 'booked';
        const what = length > 1 ? `${length} rides ${done}` : sentence(done);
        const name = booking.passenger?.name ?? caller ?? 'a caller without a number';
        const code = booking.delivery?.code && ` The code for the handover is ${booking.delivery.code}.`;
        // After typing ahead, the dispatcher has not seen which places the search has chosen.
        const way = h('small', `${addressOf(booking.pickup)} → ${addressOf(booking.destination)}`);
        show(
            this.#result,
            h('p', { class: 'booked' }, icon('check'), h('span', `${what} for ${name}.`, code, way)),
        );
        this.#desk.booked(booking);
    }

    /**
     * Brings the form up to date after a refusal, and returns what to say.
     * @param {unknown} error
     * @param {Order | undefined} order
     */
    async #afterRefusal(error, order) {
        if (error instanceof Refusal && error.problem.code === 'PRICE_CHANGED') this.#quoted = null;
        const { steps = [], done = 0 } = order ?? {};
        const { when } = steps[done] ?? {};
        if (done && when) this.#control('when').value = when;
        if (done && this.#edited) {
            this.#isSending = false;
            this.next();
            return `Only ${done} of ${steps.length} rides have moved, without an SMS. Move the others, and call the passenger. ${adviceFor(error)}`;
        }
        const part = done
            ? ` ${done} of ${steps.length} rides are booked, without an SMS. The form now has the others.`
            : '';
        return (isConflict(error) ? await this.#takeOtherChange().catch(adviceFor) : adviceFor(error)) + part;
    }

    /** Takes over what another person has changed in the edited booking. Returns what to say about that. */
    async #takeOtherChange() {
        const edited = /** @type {Edited} */ (this.#edited);
        const newer = await get(url('/v1/bookings/{id}', { id: edited.booking.booking_id }));
        const valuesOf = (/** @type {Booking} */ booking) => copyOf(booking, 0).values;
        const [{ places, values: own }, theirs] = [this.#input().draft, valuesOf(newer)];
        const { values, taken, clashes } = merge(valuesOf(edited.booking), own, theirs);
        const placesOf = (/** @type {Booking} */ booking) => copyOf(booking, 0).places;
        const isSame = (/** @type {Draft['places']} */ a, /** @type {Draft['places']} */ b) =>
            String(a.map((it) => [it?.lat, it?.lng])) === String(b.map((it) => [it?.lat, it?.lng]));
        const hasNewWay = !isSame(placesOf(edited.booking), placesOf(newer));
        const takesWay = hasNewWay && isSame(placesOf(edited.booking), places);
        edited.booking = newer;
        this.#fill({ places: takesWay ? placesOf(newer) : places, values });
        const label = (/** @type {string} */ name) => this.#control(name).previousElementSibling?.textContent;
        return [
            'Not saved yet, because another change came first.',
            hasNewWay &&
                `The ride has a new route, which ${takesWay ? 'the form now has' : 'yours replaces'}.`,
            taken.length > 0 && `The form now has it: ${taken.map(label).join(', ')}.`,
            ...clashes.map((name) => `${label(name)} was saved as “${theirs[name]}”, and yours replaces it.`),
            'Check it, and save again.',
        ]
            .filter(Boolean)
            .join(' ');
    }

    /** @returns {Promise<Order>} */
    async #order() {
        const steps = await this.#steps();
        const start = this.#input();
        const who = start.draft.values.name || this.#caller.rider?.name || 'a caller without a number';
        const kind = this.#edited ? 'change' : steps.length > 1 ? 'series' : 'booking';
        const what = `the ${kind} for ${who} from ${this.#pickup.input.value}`;
        return { what, steps, done: 0, start, until_ms: Date.now() + REPEAT_MS };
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
        return { ...step(url('/v1/trips/{id}/stops', { id: trip.trip_id }), body), method: 'PUT' };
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
                throw new Mistake(
                    field.input.name,
                    field.isCutOff
                        ? `There is no connection, so “${field.input.value}” could not be looked up.`
                        : `“${field.input.value}” was not found.`,
                );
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
        if (!rider && phone) await this.#register({ name, phone });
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
        if (!this.#edited) return seriesSteps(body, times, values.when ?? '', this.#headers());
        const { booking } = this.#edited;
        const rest = this.#movesRest.checked && times[0] ? await restOfSeries(booking) : [];
        const path = url('/v1/bookings/{id}/replace', { id: booking.booking_id });
        // If this ride is refused, no other has moved. The last one sends the SMS about all.
        return [
            step(path, { ...body, confirm_rides: rest.length ? 0 : 1 }, ifMatch(booking)),
            ...movedSteps(rest, pickup_at_ms ?? 0, this.#desk.now()),
        ];
    }

    /** @param {{ name: string, phone: string }} body */
    async #register(body) {
        const key = this.#registrations.get(JSON.stringify(body)) ?? newKey();
        this.#registrations.set(JSON.stringify(body), key);
        this.#caller.registered(await request('POST', url('/v1/riders'), { body, key }));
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
function adviceFor(error) {
    if (!(error instanceof Refusal)) return String(error);
    if (error instanceof Mistake) return error.message;
    if (error.message.startsWith('agreed_minor:'))
        return 'The agreed price must be an amount that can be paid, and at most ten times the price by the tariff.';
    if (error.message.startsWith('pickup_at: must be from')) return OUT_OF_RANGE;
    return ADVICE[error.problem.code ?? ''] ?? explained(error.message);
}

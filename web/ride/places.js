// The screen on which the rider names the pickup, the stops and the destination.

import { h } from '../dom.js';
import { money } from '../format.js';
import { isPending, send } from '../phone/commands.js';
import { patiently } from '../phone/network.js';
import { actions, button, icon, lead, roundButton } from '../phone/parts.js';
import { exactPlace, here, point } from '../phone/position.js';
import { ask, complain, map, render } from '../phone/shell.js';
import { kept, placeInput } from '../place-input.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { choose, draft, revise, setDraft, wayOf } from './draft.js';
import { rider } from './rider.js';

/** @import { Screen } from '../phone/shell.js' */
/** @import { Place } from '../dev/types' */
/** @import { Draft } from './draft.js' */
/** @typedef {ReturnType<typeof placeInput>} Field */

const STOPS_MAX = 3;
const RECENT_MAX = 4;
/** The car drives on while the rider decides, so the estimate may rise by this factor. */
const PRICE_DRIFT = 1.05;

/** One for each of the draft's `places`. @type {Field[]} */
let fields = [];
/** The field whose place the rider is choosing on the map. @type {Field | null} */
let pinned = null;
/** The draft whose prices the rider has left to edit its places. Back returns to it. @type {Draft | null} */
let priced = null;

/** Returns the destinations of the last bookings, each once. */
export function recentPlaces() {
    const named = rider.bookings.map(({ destination }) => destination).filter(({ address }) => address);
    return [...new Map(named.map((place) => [place.address, place])).values()].slice(0, RECENT_MAX);
}

/** @param {string} label @param {Place | null} place */
function fieldFor(label, place) {
    const field = placeInput({
        label,
        placeholder: label === t('Destination') ? t('Where to?') : t('Street and number, or a place'),
        search: (body, signal) => patiently('POST', url('/v1/places/search'), { body, signal }),
        near: () => point(fields[0]?.value ?? here.last ?? map.centre()),
        suggestions: recentPlaces,
        onchange: () => fields.includes(field) && changed(field),
        onpin: () => pin(field),
    });
    field.value = place;
    return field;
}

/** @param {Field | null} field */
function pin(field) {
    pinned = field;
    render();
}

/** Moves the focus to the first place that is missing, once it is on the screen. */
function focusNext() {
    render();
    queueMicrotask(() => fields.find(({ value }) => !value)?.input.focus());
}

/**
 * Goes on by itself once the last place is chosen. The name of a pin may arrive after that.
 * @param {Field} field
 */
function changed(field) {
    const places = fields.map(({ value }) => value);
    if (!draft || draft.step === 'prices') return void choose({ places });
    const isDone = places.every(Boolean) && !draft.change;
    void revise({ places, step: isDone ? 'prices' : 'places' });
    if (field.value && document.activeElement === field.input) focusNext();
}

/**
 * Opens the screen. Without a pickup, it takes the phone's position, but only an exact one, because
 * the car would go to the wrong place.
 * @param {Omit<Draft, 'step'>} begun
 */
export function editPlaces(begun) {
    const last = begun.places.length - 1;
    fields = begun.places.map((place, n) =>
        fieldFor(n === 0 ? t('Pickup') : n === last ? t('Destination') : t('Stop'), place),
    );
    pinned = null;
    priced = begun === draft ? draft : null;
    void setDraft({ ...begun, step: 'places' });
    const place = exactPlace();
    if (!begun.places[0] && place) void fields[0]?.locate(place);
    focusNext();
}

/** @param {Field[]} next */
function rearrange(next) {
    fields = next;
    void revise({ places: fields.map(({ value }) => value) });
    focusNext();
}

/**
 * Goes on to the prices. A new route of a trip is saved once the rider has seen its price.
 * @param {Draft} draft
 */
async function save(draft) {
    if (!draft.change) return revise({ step: 'prices' });
    const { stops, destination } = wayOf(draft);
    const { trip_id, stops_version, currency } = draft.change;
    const [path, body] = [
        url('/v1/trips/{id}/stops', { id: trip_id }),
        { stops, destination, stops_version },
    ];
    const refusal = await patiently('PUT', path, { body: { ...body, max_fare_minor: 0 } }).catch(
        (error) => error,
    );
    const price_minor = refusal?.problem?.price_minor;
    if (!price_minor) {
        if (refusal instanceof Error) complain(refusal);
        return setDraft(null);
    }
    const price = t('The whole ride then costs about {amount}.', { amount: money(price_minor, currency) });
    if (await ask(t('Change your route'), () => [h('p', price)], t('Confirm')))
        await send('stops', 'PUT', path, { ...body, max_fare_minor: Math.ceil(price_minor * PRICE_DRIFT) });
}

/** @param {Draft} draft @returns {Screen} */
export function placesScreen(draft) {
    if (pinned) return pinScreen(pinned);
    const line = (/** @type {Field} */ field, /** @type {number} */ n) => {
        const kind = n === 0 ? 'pickup' : n === fields.length - 1 ? 'destination' : 'stop';
        const remove = () => rearrange(fields.filter((other) => other !== field));
        const item = { key: field.element.dataset.key, class: kind, hidden: n === 0 && !!draft.change };
        return h(
            'li',
            item,
            kept(field),
            kind === 'stop' && roundButton('close', t('Remove stop {number}', { number: n }), remove),
        );
    };
    const addStop = () => rearrange([...fields.slice(0, -1), fieldFor(t('Stop'), null), ...fields.slice(-1)]);
    const missing = fields.find(({ value }) => !value);
    const title = draft.change
        ? t('Change your route')
        : draft.delivery
          ? t('Send a parcel')
          : t('Your route');
    const back = () => setDraft(priced);
    return {
        name: 'places',
        back,
        tall: true,
        sheet: [
            h('div', { class: 'titled' }, roundButton('back', t('Back'), back), lead(title)),
            actions(
                !draft.delivery &&
                    button([icon('plus'), t('Add a stop')], addStop, 'chip', {
                        disabled: fields.length >= STOPS_MAX + 2,
                    }),
                button([icon('pin'), t('On the map')], () => pin(missing ?? fields.at(-1) ?? null), 'chip'),
            ),
            h('ol', { key: 'route', class: 'stops route' }, ...fields.map(line)),
            !missing && button(t('See prices'), () => save(draft), 'main', { disabled: isPending('stops') }),
        ],
    };
}

/** @param {Field} field @returns {Screen} */
function pinScreen(field) {
    const [title, confirm] =
        field === fields[0]
            ? [t('Set the pickup'), t('Confirm pickup')]
            : field === fields.at(-1)
              ? [t('Set the destination'), t('Confirm destination')]
              : [t('Set the stop'), t('Confirm stop')];
    const take = (/** @type {{ lat: number, lng: number }} */ at) => {
        pin(null);
        void field.locate(at);
    };
    const back = () => pin(null);
    return {
        name: 'pin',
        back,
        frame: [field.value ?? fields[0]?.value ?? here.last],
        sheet: [
            h('div', { class: 'crosshair' }),
            lead(title, t('Move the map under the pin.')),
            actions(
                button(t('Back'), back),
                button(confirm, () => take(map.centre()), 'main'),
            ),
        ],
    };
}

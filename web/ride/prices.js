// The screen on which the rider chooses a class, a time and a payment method, and books.

import { h } from '../dom.js';
import { distance, money, sentence, words } from '../format.js';
import { isPending } from '../phone/commands.js';
import {
    actions,
    boxCount,
    button,
    dotted,
    field,
    icon,
    lead,
    METHODS,
    minutes,
    pinsOf,
    progress,
    roundButton,
    row,
    rows,
    stopList,
    warning,
    when,
} from '../phone/parts.js';
import { ask, closePanel, openPanel } from '../phone/shell.js';
import { t } from '../texts.js';
import {
    book,
    canShare,
    choose,
    chosenMethod,
    chosenRide,
    methodsOf,
    walletMinor,
    prices,
    revise,
    rides,
    setDraft,
    wayOf,
} from './draft.js';
import { editPlaces } from './places.js';
import { addCard, billNotes, cardName, legalLinks } from './rider.js';

/** @import { Screen } from '../phone/shell.js' */
/** @import { NewDelivery, RideQuote } from '../dev/types' */
/** @import { Draft } from './draft.js' */

/** The capabilities that every firm has, and that riders ask for. */
const NEEDS = { wheelchair: t('Wheelchair'), child_seat: t('Child seat'), pet_friendly: t('Pet') };
/** The time that the form for a later ride proposes: in an hour, rounded up to a quarter. */
const QUARTER_MS = 900_000;

/**
 * Asks when the car shall come. Returns the local time, `''` for now, or `undefined`.
 * @param {string} [known]
 */
export async function askTime(known) {
    const soon = new Date((Math.ceil(Date.now() / QUARTER_MS) + 4) * QUARTER_MS);
    const value = known?.slice(0, 16) || soon.toLocaleString('sv').slice(0, 16).replace(' ', 'T');
    const fields = () => [
        field(t('Pickup time'), 'at', { type: 'datetime-local', value }),
        h(
            'p',
            { class: 'muted' },
            t(
                '15 minutes to 30 days ahead, in the local time of the pickup. You can cancel free of charge until you have a driver.',
            ),
        ),
        !!known && field(t('Leave now instead'), 'now', { type: 'checkbox' }),
    ];
    const answer = await ask(t('Ride later'), fields, t('Set the time'));
    return answer?.now ? '' : answer?.at;
}

/** Asks what is sent to whom. @param {NewDelivery} [known] @returns {Promise<NewDelivery | null>} */
export async function askParcel(known) {
    const fields = () => [
        field(t('Recipient'), 'name', { required: true, value: known?.recipient?.name }),
        field(t('Their phone'), 'phone', { type: 'tel', required: true, value: known?.recipient?.phone }),
        field(t('Boxes'), 'boxes', { type: 'number', min: 1, required: true, value: known?.boxes ?? 1 }),
        field(t('Note for the driver'), 'note', { value: known?.note }),
        field(t('Hand over only for a code, which they get by SMS'), 'code', {
            type: 'checkbox',
            checked: !known || !!known.proof,
        }),
    ];
    const answer = await ask(t('Send a parcel'), fields, t('Continue'));
    if (!answer) return null;
    const { name = '', phone, boxes, note, code } = answer;
    return {
        recipient: { name, phone },
        boxes: Number(boxes),
        note: note || null,
        proof: code ? 'CODE' : null,
    };
}

/** @param {Draft} draft */
async function askOptions({ seats = 1, capabilities = [], note }) {
    const own = (prices.vehicles?.capabilities ?? []).filter(({ name }) => name.startsWith('custom_'));
    const needs = [
        ...Object.entries(NEEDS),
        ...own.map(({ name, label }) => /** @type {const} */ ([name, t(label)])),
    ];
    const fields = () => [
        field(t('Passengers'), 'seats', { type: 'number', min: 1, required: true, value: seats }),
        ...needs.map(([name, label]) =>
            field(label, name, { type: 'checkbox', checked: capabilities.includes(name) }),
        ),
        field(t('Note for the driver'), 'note', { maxlength: 280, value: note }),
    ];
    const answer = await ask(t('Options'), fields, t('Done'));
    if (!answer) return;
    await revise({
        seats: Number(answer.seats),
        note: answer.note,
        capabilities: needs.map(([name]) => name).filter((name) => answer[name]),
    });
}

/** @param {string} method */
const methodName = (method) =>
    (method === 'CARD' && cardName()) ||
    (method === 'WALLET' &&
        t('Wallet: {amount}', { amount: money(walletMinor(), prices.quotes?.currency) })) ||
    METHODS[method] ||
    t('Other');
/** @param {string} method */
const methodIcon = (method) => (method === 'CARD' ? 'card' : method === 'CASH' ? 'cash' : 'receipt');

/** @param {RideQuote} ride */
function askMethod(ride) {
    const option = (/** @type {string} */ method) => {
        const onclick = () => choose({ method }).then(closePanel);
        return row({
            icon: methodIcon(method),
            title: methodName(method),
            chosen: method === chosenMethod(ride),
            onclick,
        });
    };
    openPanel(t('Pay with'), () => [rows(...methodsOf(ride).map(option))]);
}

/** @param {RideQuote} ride */
const labelOf = ({ vehicle_type }) =>
    t(
        prices.vehicles?.classes.find(({ name }) => name === vehicle_type)?.label ??
            sentence(words(vehicle_type)),
    );

/** @param {Draft} draft @param {RideQuote} ride */
function rideRow(draft, ride) {
    const { vehicle_type, seats, pickup_s, surge, low_minor, high_minor, expected_minor = low_minor } = ride;
    const wait =
        typeof pickup_s === 'number'
            ? t('{duration} away', { duration: minutes(pickup_s) })
            : ride.all_busy
              ? t('All cars are busy')
              : t('No car nearby');
    const kind =
        ride.fixed || low_minor === high_minor
            ? t('Fixed price')
            : ride.taximeter
              ? t('By taximeter')
              : t('Estimate');
    return row({
        icon: draft.delivery ? 'box' : 'car',
        title: labelOf(ride),
        detail: dotted(
            !draft.pickup_at && wait,
            !draft.delivery && (seats === 1 ? t('1 seat') : t('{count} seats', { count: seats })),
            surge > 1 && t('High demand'),
        ),
        end: h(
            'span',
            h('strong', money(expected_minor, prices.quotes?.currency)),
            h('span', { class: 'muted' }, kind),
        ),
        chosen: ride === chosenRide(),
        onclick: () => choose({ vehicle_type }),
    });
}

/**
 * The row of small buttons above the one that books. Shared appears with the first prices. Later ones add or
 * remove none, because the others would move under the rider's finger.
 * @param {Draft} draft
 * @param {RideQuote} [ride]
 */
function chips(draft, ride) {
    const { pickup_at, delivery, share } = draft;
    const { pickup_at_ms, time_zone } = prices.quotes ?? {};
    const method = ride && chosenMethod(ride);
    const setTime = () => askTime(pickup_at).then((at) => at === undefined || revise({ pickup_at: at }));
    const setParcel = () => askParcel(delivery).then((delivery) => delivery && revise({ delivery }));
    return actions(
        method
            ? button([icon(methodIcon(method)), methodName(method)], () => askMethod(ride), 'chip')
            : button(t('Payment'), () => {}, 'chip', { disabled: true }),
        button(
            [icon('clock'), pickup_at_ms ? when(pickup_at_ms, time_zone) : pickup_at ? t('Later') : t('Now')],
            setTime,
            'chip',
        ),
        canShare(draft) &&
            (share || prices.isShareable) &&
            button([icon('people'), t('Shared')], () => revise({ share: !share }), 'chip', {
                'aria-pressed': String(!!share),
            }),
        delivery && button([icon('box'), boxCount(delivery.boxes)], setParcel, 'chip'),
    );
}

/** @param {Draft} draft @param {RideQuote} [ride] */
function bookButton(draft, ride) {
    if (!ride) return button(t('Choose a ride'), () => {}, 'main', { disabled: true });
    if (isPending('book')) return button(t('Booking…'), () => {}, 'main', { disabled: true });
    if (chosenMethod(ride) === 'CARD' && !cardName())
        return h(
            'div',
            { class: 'stack' },
            legalLinks(),
            button(t('Add a card'), addCard, 'main', { disabled: isPending('card') }),
        );
    const car = labelOf(ride);
    if (draft.replaces) return button(t('Save the change'), () => book(draft, ride), 'main');
    const label = draft.pickup_at
        ? t('Schedule {car}', { car })
        : draft.delivery
          ? t('Send by {car}', { car })
          : draft.share && canShare(draft)
            ? t('Book shared {car}', { car })
            : t('Book {car}', { car });
    return button(label, () => book(draft, ride), 'main');
}

/** @param {Draft} draft @returns {Screen} */
export function pricesScreen(draft) {
    const way = wayOf(draft);
    const { quotes, problem } = prices;
    const ride = chosenRide();
    const hasOptions = (draft.seats ?? 1) > 1 || !!draft.capabilities?.length || !!draft.note;
    const options = button(icon('options'), () => askOptions(draft), hasOptions ? 'round set' : 'round', {
        'aria-label': t('Options'),
    });
    const length = quotes
        ? dotted(distance(quotes.distance_m), t('about {duration}', { duration: minutes(quotes.duration_s) }))
        : t('Finding prices…');
    const back = () => setDraft(null);
    return {
        name: 'prices',
        back,
        scene: { pins: pinsOf(way), route: prices.route ?? [] },
        frame: [...draft.places, ...(prices.route ?? [])],
        sheet: [
            h(
                'div',
                { class: 'titled' },
                roundButton('back', t('Back'), back),
                lead(draft.delivery ? t('Choose a car') : t('Choose a ride'), !problem && length),
                !draft.delivery && options,
            ),
            h(
                'div',
                { class: 'lead' },
                stopList(way),
                button(t('Edit'), () => editPlaces(draft), 'chip'),
            ),
            billNotes(),
            quotes?.rides.length === 0 && warning(t('No car has so many seats.')),
            problem
                ? warning(problem)
                : quotes
                  ? rows(...rides().map((ride) => rideRow(draft, ride)))
                  : progress(),
            ...(prices.times ?? []).map((pickup_at, n) =>
                button(n ? t('After the clocks go back') : t('Before the clocks go back'), () =>
                    revise({ pickup_at }),
                ),
            ),
            quotes && !ride && warning(t('No class of car fits these options.')),
            h('div', { key: 'foot', class: 'stack foot' }, chips(draft, ride), bookButton(draft, ride)),
        ],
    };
}

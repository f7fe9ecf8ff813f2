// A rider or a driver: details, ban, verification, and history.

/** @import { Url } from '../url.js' */
/** @import { Visit } from '../ui.js' */
/** @import { Child } from '../dom.js' */
/**
 * @import { BookingsPage, Driver, DriverMeta, Eligibility, Payment, Rider, TripsPage } from '../dev/types'
 */

import { get, Refusal, request } from '../api.js';
import { h, show } from '../dom.js';
import { ago, dateAndTime, duration, money, percent, sentence, time, typed, words } from '../format.js';
import { pointOf } from '../geo.js';
import { labelOf, loadNames, nameOf, readCurrency, remember, zoneOf } from '../names.js';
import { invitedText, paymentText, reasonText } from '../reasons.js';
import { explained } from '../refusals.js';
import { hasRole } from '../role.js';
import { smallMap } from '../small-map.js';
import {
    asCurl,
    call,
    card,
    change,
    empty,
    facts,
    failure,
    head,
    link,
    outdated,
    REASON,
    single,
    state,
    table,
    toSettings,
} from '../ui.js';
import { url } from '../url.js';
import { secondsUntil } from '../verification.js';
import { avoidedCard } from './avoided.js';
import { amountOf } from './bill-actions.js';
import { dutyButtons } from './duty.js';
import { notesCard } from './notes.js';
import { personalDataButtons } from './personal-data.js';
import { readCities } from './report-parts.js';

/** How often the position of a driver is read, in milliseconds. */
const AGAIN_MS = 2_000;

/** @param {Visit} visit */
export async function open(visit) {
    await (visit.id.startsWith('drv_') ? driver(visit) : rider(visit));
}

const HOUR = 3_600;
/** @type {[string, string][]} */
const BANS = [
    [String(HOUR), '1 hour'],
    [String(24 * HOUR), '1 day'],
    [String(7 * 24 * HOUR), '1 week'],
    [String(30 * 24 * HOUR), '30 days'],
    [String(10 * 365 * 24 * HOUR), 'For good'],
];

/**
 * Returns the button that sends a person the link to their page.
 * @param {string} id
 * @param {Rider | Driver} person
 */
function invite(id, { name, phone }) {
    const onclick = () =>
        change({
            title: `Invite ${name}?`,
            text: `An SMS to ${phone} has a link that signs one device in, within a day.`,
            button: 'Send the SMS',
            run: async () =>
                invitedText(await request('POST', url('/v1/invitations'), { body: { person: id } }), phone),
        });
    return hasRole('dispatcher') && phone && h('button', { type: 'button', onclick }, 'Invite');
}

/**
 * Returns the buttons for a ban.
 * @param {Url<'/v1/riders/{id}' | '/v1/drivers/{id}'>} path
 * @param {Rider | Driver} person
 * @param {() => void} again
 */
function ban(path, { name, banned_until_ms }, again) {
    if (!hasRole('support')) return null;
    const act = async (/** @type {Parameters<typeof change>[0]} */ wanted) => {
        if (await change(wanted)) again();
    };
    if (banned_until_ms && banned_until_ms > Date.now()) {
        return h(
            'button',
            {
                type: 'button',
                onclick: () =>
                    void act({
                        title: `Lift the ban of ${name}?`,
                        text: `${name} can take part in rides again at once.`,
                        button: 'Lift the ban',
                        run: () => request('DELETE', path.join('/ban')),
                    }),
            },
            'Lift ban',
        );
    }
    return h(
        'button',
        {
            type: 'button',
            onclick: () =>
                void act({
                    title: `Ban ${name}?`,
                    text: 'The ban begins at once. A ride that has begun continues.',
                    button: 'Ban',
                    danger: true,
                    fields: [
                        { name: 'for_s', label: 'For', value: String(24 * HOUR), options: BANS },
                        REASON,
                    ],
                    run: ({ for_s, reason }) =>
                        request('PUT', path.join('/ban'), {
                            body: { for_s: Number(for_s), reason: reason || null },
                        }),
                }),
        },
        'Ban',
    );
}

/**
 * Returns the button that corrects a caller's name. Operators have the form in the settings.
 * @param {Url<'/v1/riders/{id}'>} path
 * @param {Rider} rider
 * @param {() => void} again
 */
function rename(path, { name }, again) {
    const onclick = async () => {
        const done = await change({
            title: 'Correct the name?',
            text: 'New rides have the new name.',
            button: 'Save',
            fields: [{ name: 'name', label: 'Name', value: name, max: 128 }],
            run: (body, key) => request('PATCH', path, { body, key }),
        });
        if (done) again();
    };
    return !hasRole() && h('button', { type: 'button', onclick }, 'Correct the name');
}

/** @type {[string, string][]} */
const WALLET_CHANGES = [
    ['CREDIT', 'Credit: you have received money'],
    ['DEBIT', 'Debit: you give money back'],
];

/**
 * Returns the button that credits or debits a wallet. `null` for roles that may not.
 * @param {Url<'/v1/riders/{id}'>} path
 * @param {Rider} rider
 * @param {() => void} again
 */
function fund(path, { name, balances }, again) {
    if (!hasRole('accountant')) return null;
    const onclick = async () => {
        const done = await change({
            title: `Change the wallet of ${name}?`,
            text: 'This only records the amount. You collect it or pay it out yourself.',
            button: 'Record',
            fields: [
                { name: 'kind', label: 'Change', value: 'CREDIT', options: WALLET_CHANGES },
                { name: 'amount', label: 'Amount' },
                { name: 'code', label: 'Currency', value: balances?.[0]?.currency, hint: 'Such as EUR.' },
                { ...REASON, hint: 'The rider sees it.' },
            ],
            run: ({ kind, amount, code = '', reason }, key) => {
                const currency = code.trim().toUpperCase();
                if (!/^[A-Z]{3}$/.test(currency))
                    throw new Refusal({ detail: 'Enter a currency such as EUR.' });
                const body = { kind, amount_minor: amountOf(amount, currency), currency, reason };
                return request('POST', path.join('/wallet'), { body, key });
            },
        });
        if (done) again();
    };
    return h('button', { type: 'button', onclick }, 'Wallet');
}

/**
 * Returns the button that sets a payer's own allowance. `null` for all but operators.
 * @param {Url<'/v1/riders/{id}'>} path
 * @param {Rider} rider
 * @param {string} currency
 * @param {() => void} again
 */
function allowance(path, { name, daily_allowance_minor: own }, currency, again) {
    if (!hasRole()) return null;
    const value = typeof own === 'number' ? typed(own, currency) : '';
    const onclick = async () => {
        const done = await change({
            title: `Change the daily allowance of ${name}?`,
            text: "So much is charged in a day without their approval, beyond the prices that they have accepted. Without an amount, the tariff's allowance applies.",
            button: 'Save',
            fields: [{ name: 'amount', label: `Amount in ${currency}`, value, optional: true }],
            run: ({ amount }, key) =>
                request('PATCH', path, { body: { daily_allowance_minor: amountOf(amount, currency) }, key }),
        });
        if (done) again();
    };
    return h('button', { type: 'button', onclick }, 'Allowance');
}

/**
 * Returns the currency of a rider's last booking, or else of the first city.
 * @param {Url<'/v1/riders/{id}'>} path
 * @param {AbortSignal} signal
 */
async function currencyOf(path, signal) {
    const [last] = (await get(path.join('/bookings', { limit: 1 }), { signal })).bookings;
    return last?.currency ?? (await readCities(signal))[0].currency ?? readCurrency();
}

/** @param {Rider} rider */
const walletText = ({ balances = [] }) =>
    balances
        .map(({ balance_minor: minor, reserved_minor, currency }) =>
            minor < 0
                ? `owes ${money(-minor, currency)}`
                : money(minor, currency) +
                  (reserved_minor ? ` (${money(reserved_minor, currency)} set aside)` : ''),
        )
        .join(', ') || null;

/**
 * Returns the button that verifies a driver.
 * @param {Url<'/v1/drivers/{id}'>} path
 * @param {Driver} driver
 * @param {() => void} again
 */
function verify(path, { name, city_id }, again) {
    const onclick = async () => {
        const done = await change({
            title: `Verify ${name}?`,
            text: 'Do this after you have checked their papers and vehicle. They can then go on duty.',
            button: 'Verify',
            fields: [
                {
                    name: 'until',
                    label: 'Valid until',
                    type: 'date',
                    hint: 'When the first of the papers expires.',
                },
            ],
            run: async ({ until }) => {
                const for_s = await secondsUntil(until, city_id);
                if (!for_s) throw new Error('This day has passed.');
                return request('PUT', path.join('/kyc'), { body: { for_s } });
            },
        });
        if (done) again();
    };
    return h('button', { type: 'button', onclick }, 'Verify');
}

/**
 * Returns how long a ban lasts, and its reason. `null` without a ban.
 * @param {number | null | undefined} until
 * @param {Eligibility} eligibility
 * @param {number} [now]
 */
export function banText(until, { ban_reason }, now = Date.now()) {
    if (!until || until <= now) return null;
    return `for another ${duration((until - now) / 1_000)}${ban_reason ? `: ${reasonText(ban_reason)}` : ''}`;
}

/** @param {number | null | undefined} until @param {Eligibility} eligibility */
function banned(until, eligibility) {
    const text = banText(until, eligibility);
    return text ? h('strong', { class: 'bad' }, text) : null;
}

/**
 * Returns the eligibility without the name of a request, for which the page has a button.
 * @param {Eligibility} of
 */
const may = ({ allowed, detail }) =>
    allowed ? 'yes' : `no: ${explained(detail ?? 'no reason given').replace(/^./, (c) => c.toLowerCase())}`;

/**
 * Returns whether a driver gets offers. The record does not know whether their app is silent.
 * @param {Eligibility} eligibility
 * @param {boolean} isSilent true if no position has come for a minute
 */
export const getsOffers = (eligibility, isSilent) =>
    eligibility.allowed && isSilent ? 'no: their app has sent no position for a minute' : may(eligibility);

/** Returns true if a driver is verified now. @param {Driver} driver */
export const isVerified = ({ kyc_verified, kyc_until_ms }) =>
    kyc_verified && (kyc_until_ms ?? Infinity) > Date.now();

/** Returns what a driver has not received yet, or owes. @param {Driver['balances']} balances */
export const balanceText = (balances = []) =>
    balances
        .filter(({ balance_minor }) => balance_minor !== 0)
        .map(({ balance_minor: minor, currency }) =>
            minor > 0 ? `${money(minor, currency)} to be paid out` : `owes ${money(-minor, currency)}`,
        )
        .join(', ');

/** Returns the earnings that wait for a rider or for staff. @param {Driver['balances']} balances */
const held = (balances = []) =>
    balances
        .flatMap(({ held_minor, currency }) => (held_minor ? [money(held_minor, currency)] : []))
        .join(', ');

/** @param {number | null | undefined} rating */
const stars = (rating) => (rating ? `${rating.toFixed(2)} of 5` : 'fewer than five ratings');

/** @param {number | null | undefined} minor @param {string | null | undefined} currency */
const amount = (minor, currency) => (minor === null || minor === undefined ? '–' : money(minor, currency));

/** @param {{ driver_id?: string | null, city_id?: number }} row */
const unnamed = ({ driver_id, city_id }) => [driver_id, city_id];

/**
 * Reads a history page by page.
 * @template T
 * @param {Url} path @param {AbortSignal} signal @param {(rows: T[]) => Child} draw
 */
function history(path, signal, draw) {
    const place = h('div');
    /** @type {T[]} */
    const rows = [];
    let cursor = '';
    const more = single(async () => {
        try {
            const page = await get(path.after(cursor), { signal });
            rows.push(...page.bookings);
            await loadNames(page.bookings.flatMap(unnamed), signal);
            cursor = page.next_cursor ?? '';
            show(
                place,
                rows.length ? draw(rows) : h('p', { class: 'faint' }, 'There is none yet.'),
                cursor ? h('button', { type: 'button', onclick: () => void more() }, 'Show more') : null,
            );
        } catch (error) {
            if (!signal.aborted)
                show(
                    place,
                    failure(error, () => void more()),
                );
        }
    });
    void more();
    return place;
}

/** Returns the line of an unpaid ride. @param {Payment | null} payment @returns {[string, Child]} */
const owed = (payment) => [
    'Not paid',
    payment
        ? h(
              'span',
              link(payment.trip_id, money(payment.total_minor, payment.currency)),
              ` (${paymentText(payment)})`,
          )
        : 'a ride that could not be read',
];

/** @param {Visit} visit */
async function rider({ main, signal, id }) {
    const path = url('/v1/riders/{id}', { id });
    const rides = history(
        path.join('/bookings', { limit: 20 }),
        signal,
        (/** @type {BookingsPage['bookings']} */ rows) =>
            table(
                'Bookings',
                [
                    {
                        name: 'Booked',
                        kind: 'main',
                        cell: (row) => link(row.booking_id, time(row.created_at_ms, zoneOf(row.city_id))),
                    },
                    {
                        name: 'Pickup',
                        cell: ({ pickup_at_ms: at, city_id }) =>
                            at ? dateAndTime(at, zoneOf(city_id)) : 'at once',
                    },
                    { name: 'State', cell: (row) => state(row.status) },
                    {
                        name: 'From, to',
                        kind: 'wide',
                        cell: (row) =>
                            h(
                                'span',
                                { class: 'way' },
                                h('span', row.pickup.address || '–'),
                                h('span', row.destination.address || '–'),
                            ),
                    },
                    { name: 'Driver', cell: (row) => link(row.driver_id, nameOf(row.driver_id)) },
                    {
                        name: 'Expected price',
                        kind: 'number',
                        cell: (row) => money(row.estimated_fare_minor, row.currency),
                    },
                    {
                        name: 'Rider pays',
                        kind: 'number',
                        cell: (row) => amount(row.total_minor, row.currency),
                    },
                ],
                rows,
            ),
    );
    const notes = notesCard(path, signal);
    const draw = async () => {
        /** @type {[Rider, Eligibility, string | null]} */
        const [person, eligibility, currency] = await Promise.all([
            get(path, { signal }),
            get(path.join('/can_book'), { signal }),
            currencyOf(path, signal).catch(() => null),
        ]);
        const { rider_id, name, active_booking_id, daily_allowance_minor: own_minor } = person;
        remember(rider_id, name);
        /** @type {(Payment | null)[]} */
        const unpaid = await Promise.all(
            [...(person.unpaid_payment_ids ?? []), ...(person.waiting_payment_ids ?? [])].map((id) =>
                get(url('/v1/payments/{id}', { id }), { signal, retry_timeout_ms: 0 }).catch(() => null),
            ),
        );
        const avoided = await avoidedCard(path, person, signal, () => void draw());
        show(
            main,
            head({
                above: 'Rider',
                title: name || 'Rider without a name',
                actions: [
                    toSettings(`accounts?edit=${id}`, 'Edit'),
                    rename(path, person, () => void draw()),
                    invite(id, person),
                    fund(path, person, () => void draw()),
                    currency && allowance(path, person, currency, () => void draw()),
                    ban(path, person, () => void draw()),
                    ...personalDataButtons(path, id, person, (page) => show(main, page)),
                    asCurl(path, path.join('/bookings')),
                ],
            }),
            h(
                'div',
                { class: 'columns' },
                card(
                    'Now',
                    facts([
                        ['Booking', active_booking_id ? link(active_booking_id, 'under way') : 'none'],
                        ['May book', may(eligibility)],
                        ['Banned', banned(person.banned_until_ms, eligibility)],
                        ['Wallet', walletText(person)],
                        ...unpaid.map(owed),
                    ]),
                ),
                card(
                    'Details',
                    facts([
                        ['Phone', call(person.phone) ?? 'unknown'],
                        ['Card', person.card ? `${person.card.brand} ending in ${person.card.last4}` : null],
                        ['Rating', stars(person.rating)],
                        ['Daily allowance', typeof own_minor === 'number' && money(own_minor, currency)],
                        ['Language', person.locale],
                        ['Level', person.tier ? String(person.tier) : null],
                        ['Wish', person.quiet_ride ? 'a quiet ride' : null],
                        ['External id', person.external_id],
                    ]),
                ),
            ),
            notes,
            avoided,
            h('section', { class: 'card' }, h('h2', 'Bookings'), rides),
        );
    };
    await draw();
}

/** @param {Visit} visit */
async function driver({ main, signal, id }) {
    const path = url('/v1/drivers/{id}', { id });
    const map = smallMap('Position of the driver', signal);
    /** @type {Driver} */
    const { city_id: city } = await get(path, { signal });
    await loadNames([city], signal);
    const trips = history(
        path.join('/bookings', { limit: 20 }),
        signal,
        (/** @type {TripsPage['bookings']} */ rows) =>
            table(
                'Trips',
                [
                    {
                        name: 'Ended',
                        kind: 'main',
                        cell: (row) => link(row.booking_id, time(row.ended_at_ms, zoneOf(city))),
                    },
                    { name: 'State', cell: (row) => state(row.status) },
                    {
                        name: 'Rider pays',
                        kind: 'number',
                        cell: (row) => amount(row.total_minor, row.currency),
                    },
                    {
                        name: "Driver's part",
                        kind: 'number',
                        cell: (row) => amount(row.driver_minor, row.currency),
                    },
                    {
                        name: 'Pays with',
                        cell: (row) =>
                            words(row.payment_method ?? '–') + (row.cash_paid === false ? ', not paid' : ''),
                    },
                ],
                rows,
            ),
    );
    // The focus may be in the trips, so they do not move when the rest is drawn again.
    const past = h('section', { class: 'card' }, h('h2', 'Trips'), trips);
    const [top, notes] = [h('div'), notesCard(path, signal, { zone: () => zoneOf(known?.[0].city_id ?? 0) })];
    /** @typedef {[Driver, Eligibility, DriverMeta | 'silent' | null]} Known */
    /** @type {Known | null} */
    let known = null;
    const load = async () => {
        /** @type {Known} */
        const next = await Promise.all([
            get(path, { signal }),
            get(path.join('/can_accept_bookings'), { signal }),
            // It is missing for drivers off duty.
            get(path.join('/meta'), { signal, retry_timeout_ms: 0 }).catch((error) =>
                error instanceof Refusal && error.problem.code === 'DRIVER_NOT_SEEN' ? 'silent' : null,
            ),
        ]);
        const [{ driver_id, name, city_id }] = next;
        remember(driver_id, name);
        await loadNames([city_id], signal);
        known = next;
        draw();
    };
    let isErased = false;
    const showErased = (/** @type {Element} */ page) => {
        isErased = true;
        clearInterval(timer);
        show(main, page);
    };
    const draw = (/** @type {unknown} */ failed = null) => {
        if (!known || isErased || signal.aborted) return;
        const [person, eligibility, last] = known;
        const meta = last === 'silent' ? null : last;
        const { driver_id, name, vehicle, acceptance_rate: accepts } = person;
        const car = [vehicle.color, vehicle.make, vehicle.model].filter(Boolean).join(' ');
        show(main, top, notes, past);
        show(
            top,
            head({
                above: h('a', { href: '#/drivers' }, 'Drivers'),
                title: name || 'Driver without a name',
                below: state(person.status),
                actions: [
                    toSettings(`drivers?edit=${id}`, 'Edit'),
                    invite(id, person),
                    ...(isVerified(person) || !hasRole()
                        ? []
                        : [verify(path, person, () => void load().catch(draw))]),
                    ...dutyButtons(path, person, () => void load().catch(draw)),
                    ban(path, person, () => void load().catch(draw)),
                    ...personalDataButtons(path, id, person, showErased),
                    asCurl(path, path.join('/can_accept_bookings'), path.join('/meta')),
                ],
            }),
            outdated(failed),
            h(
                'div',
                { class: 'columns' },
                h(
                    'div',
                    { class: 'stack' },
                    card(
                        'Now',
                        facts([
                            ['Gets offers', getsOffers(eligibility, last === 'silent')],
                            [
                                'Booking',
                                person.current_booking_id
                                    ? link(person.current_booking_id, 'on the way')
                                    : 'none',
                            ],
                            [
                                'Next booking',
                                person.next_booking_id ? link(person.next_booking_id, 'accepted') : null,
                            ],
                            ['Last position', meta ? ago(meta.last_updated_ms) : 'unknown'],
                            ['Trips today', meta ? String(meta.trip_count_today) : null],
                            ['Banned', banned(person.banned_until_ms, eligibility)],
                            ['Balance', balanceText(person.balances)],
                            ['Held', held(person.balances)],
                            [
                                'Money',
                                hasRole('support', 'accountant')
                                    ? h('a', { href: `#/reports/statement/${id}` }, 'Statement')
                                    : null,
                            ],
                        ]),
                    ),
                    card(
                        'Details',
                        facts([
                            [
                                'Vehicle',
                                sentence(
                                    [car, labelOf(vehicle.type), `${vehicle.seats} seats`]
                                        .filter(Boolean)
                                        .join(', '),
                                ),
                            ],
                            ['Plate', vehicle.plate],
                            ['Licence of the car', vehicle.licence_number],
                            ['Licence of the driver', person.licence_number],
                            ['Offers', vehicle.capabilities.map(words).join(', ')],
                            ['Phone', call(person.phone) ?? 'unknown'],
                            ['Rating', stars(person.rating)],
                            [
                                'Accepts',
                                accepts === null || accepts === undefined
                                    ? 'no offers yet'
                                    : `${percent(accepts)} of the last offers`,
                            ],
                            ['Verified', isVerified(person) ? 'yes' : h('strong', { class: 'bad' }, 'no')],
                            ['City', nameOf(person.city_id) || String(person.city_id)],
                            ['Time zone', zoneOf(person.city_id)],
                            ['External id', person.external_id],
                        ]),
                    ),
                ),
                meta
                    ? h(
                          'section',
                          { class: 'card who' },
                          map.place,
                          h(
                              'a',
                              {
                                  class: 'button',
                                  href: `#/map?at=${meta.lat.toFixed(5)},${meta.lng.toFixed(5)},3&car=${driver_id.slice(4)}`,
                              },
                              'Show on the map of all cars',
                          ),
                      )
                    : card(
                          'Position',
                          empty('No node knows where the driver is.', 'Drivers off duty send no position.'),
                      ),
            ),
        );
        const colour = person.status === 'on_trip' ? 'ride' : 'free';
        map.update({ trail: [], car: meta ? pointOf(meta) : null, colour });
    };
    await load();
    const timer = setInterval(() => void load().catch(draw), AGAIN_MS);
    signal.addEventListener('abort', () => clearInterval(timer));
}

// Tariffs, fixed prices and extras. All are parts of the document `policy`: the standard tariff and the
// extras are in its `base`, and the others are `rules`, of which a later one overrides an earlier one.

/** @import { Field, Option, Values } from './fields.js' */
/** @import { Form } from './form.js' */
/** @import { Section } from './store.js' */

import { config } from '../api.js';
import { h } from '../dom.js';
import { money } from '../format.js';
import { change, empty, table } from '../ui.js';
import { datesField, dateText, hoursField } from './calendar.js';
import { amount, choice, Invalid, quantity, text, tick, ticks } from './fields.js';
import { same } from './form.js';
import { readZones } from './geography.js';
import {
    cityOptions,
    entryOf,
    kindOptions,
    labelIn,
    readCities,
    readDocument,
    readVehicles,
    withEntry,
    without,
} from './store.js';

/** @typedef {{ where: Values, set: Values }} Rule */

const MINUTE_MS = 60_000;
/** The id of the tariff in `base`. */
export const STANDARD = 'standard';
/** @type {Option[]} */
const METHODS = [
    ['CASH', 'Cash'],
    ['CARD', 'Saved card'],
    ['WALLET', 'Wallet, which you top up'],
    ['EXTERNAL', 'Directly to the driver, outside your accounts'],
];

/** Reads the policy, and the names of what its rules refer to. */
export async function readPrices() {
    const [policy, cities, vehicles, { zones }] = await Promise.all([
        readDocument('policy'),
        readCities(),
        readVehicles(),
        readZones(),
    ]);
    /** @type {{ base: Values, rules: Rule[] }} */
    const { base, rules } = policy.body;
    /** The city under some conditions: theirs, or else the first. */
    const cityOf = (/** @type {Values} */ { cities: ids }) =>
        (cities.find(({ id }) => ids?.includes(id)) ?? cities[0])?.body;
    const unitIn = (/** @type {Values | undefined} */ city) =>
        city?.distance_unit ?? config.countries[city?.country] ?? base.tariff.distance_unit ?? 'km';
    const units = new Set((cities.length ? cities : [{ body: {} }]).map(({ body }) => unitIn(body)));
    return {
        base,
        rules,
        cities: cityOptions(cities),
        classes: kindOptions(vehicles.body.classes),
        zones: zones.map(({ name }) => name),
        /** @returns {string} */
        currency: (/** @type {Values} */ where) => cityOf(where)?.currency ?? base.tariff.currency,
        unit: (/** @type {Values} */ where) => unitIn(cityOf(where)),
        /** Each city applies a price to its own unit. */
        perDistance: `Per ${[...units].map((unit) => (unit === 'mi' ? 'mile' : 'kilometre')).join(' or ')}`,
        save: (/** @type {{ base?: Values, rules?: Rule[] }} */ parts) =>
            policy.save({ base, rules, ...parts }),
    };
}
/** @typedef {Awaited<ReturnType<typeof readPrices>>} Prices */

/** Returns an object without the members that are `undefined`. @param {Values} values */
const defined = (values) => Object.fromEntries(Object.entries(values).filter(([, it]) => it !== undefined));

/** Rules have no names, and their numbers change. So their conditions identify them. @param {Values} where */
const idOf = (where) =>
    Object.entries(defined(where))
        .sort()
        .map((it) => it.join(':'))
        .join(';') || 'all';

/** @param {Rule} rule */
export const isFixed = ({ set }) => Boolean(set.tariff?.fixed_minor);

/**
 * Returns the rules with each new price in the place of an old one. A further price goes before the first of
 * its kind that has more conditions, so that the more specific one wins. What else an old rule sets is kept.
 * @param {Rule[]} rules
 * @param {Rule[]} old
 * @param {{ where: Values, tariff: Values }[]} prices
 */
export function withPrices(rules, old, prices) {
    const conditions = (/** @type {Rule} */ { where }) => Object.keys(where).length;
    const fresh = prices.map(({ where, tariff }) => ({ where: defined(where), set: { tariff } }));
    const rivals = (/** @type {Rule} */ rule, /** @type {Rule} */ other) =>
        other.set.tariff && isFixed(other) === isFixed(rule);
    const isTaken = (/** @type {Rule} */ rule) =>
        rules.some((it) => !old.includes(it) && rivals(rule, it) && idOf(it.where) === idOf(rule.where));
    const isKept = (/** @type {Rule} */ rule) => old.some(({ where }) => idOf(where) === idOf(rule.where));
    if (fresh.some((rule) => isTaken(rule) && !isKept(rule)))
        throw new Invalid('These rides have a price already. Change that one instead.');
    // Only tariffs can be put in order by hand.
    const moves = (/** @type {Rule} */ rule, /** @type {number} */ n) =>
        !old[n] || (isFixed(rule) && conditions(rule) !== conditions(old[n]));
    const placed = fresh.filter(moves);
    const all = rules.flatMap((rule) => {
        if (!old.includes(rule)) return [rule];
        const price = fresh[old.indexOf(rule)];
        const rest = defined({ ...rule.set, tariff: undefined });
        if (price && idOf(price.where) === idOf(rule.where))
            return [{ ...rule, set: { ...rest, ...price.set } }];
        return [
            ...(same(rest, {}) ? [] : [{ ...rule, set: rest }]),
            ...(price && !placed.includes(price) ? [price] : []),
        ];
    });
    for (const rule of placed) {
        const next = all.findIndex((other) => rivals(rule, other) && conditions(other) > conditions(rule));
        all.splice(next < 0 ? all.length : next, 0, rule);
    }
    return all;
}

/** Says which rides meet conditions, apart from their zones. @param {Values} where @param {Prices} prices */
function ridesOf({ vehicles, cities, hours, dates, from: _, to: __, ...rest }, prices) {
    const named = (/** @type {any[] | undefined} */ values, /** @type {Option[]} */ options) =>
        values?.map((value) => labelIn(options, value)).join(' or ');
    const parts = [
        named(vehicles, prices.classes),
        named(cities, prices.cities),
        dates?.map(dateText).join(' or '),
        hours,
    ];
    return (
        [...parts, ...Object.keys(rest).map((name) => `by ${name}`)].filter(Boolean).join(', ') || 'All rides'
    );
}

/**
 * Returns the field for the cities of a rule. It precedes all amounts, which have their currency.
 * @param {Prices} prices
 */
const cityField = ({ cities }) =>
    cities.length > 1
        ? [ticks({ name: 'cities', label: 'Only these cities', optional: true, options: cities })]
        : [];

/** Returns the fields for its other conditions. @param {Prices} prices */
const conditionFields = ({ classes }) => [
    ticks({ name: 'vehicles', label: 'Only these classes', optional: true, options: classes }),
    datesField({
        name: 'dates',
        label: 'Only these dates',
        optional: true,
        wide: true,
        hint: 'Such as "24 Dec, 25 Dec" for every year, or "28 Mar 2027" for one.',
    }),
    hoursField({
        name: 'hours',
        label: 'Only these hours',
        optional: true,
        wide: true,
        hint: 'In the time of the city, such as "22:00-06:00", "Sat, Sun" or "Mon-Fri 7:00-9:30".',
    }),
];

/**
 * Returns the fields of a tariff. In a rule, each may stay empty, and then shows the standard tariff.
 * @param {Prices} prices
 * @param {boolean} isRule
 */
function tariffGroups({ base, currency, perDistance }, isRule) {
    const about = (/** @type {string} */ name, /** @type {string} */ label) => ({
        name,
        label,
        ...(isRule && { optional: true, usual: base.tariff[name] ?? undefined }),
    });
    const price = (/** @type {string} */ name, /** @type {string} */ label, hint = '') =>
        amount({ ...about(name, label), currency, hint });
    const minutes = (/** @type {string} */ name, /** @type {string} */ label, hint = '') =>
        quantity({ ...about(name, label), unit: 'min', scale: MINUTE_MS, max: 60, hint });
    const share = (/** @type {string} */ name, /** @type {string} */ label, hint = '') =>
        quantity({ ...about(name, label), unit: '%', scale: 100, max: 100, hint });
    /** @type {(name: string, label: string, no: string, yes: string) => Field} */
    const either = (name, label, no, yes) => {
        /** @type {Option[]} */
        const options = [
            [false, no],
            [true, yes],
        ];
        if (isRule) options.unshift([undefined, 'As standard']);
        return choice({ name, label, optional: true, options });
    };
    return [
        {
            title: 'Fare',
            about: isRule
                ? 'An empty field keeps the value of the last tariff above this one that fits the ride.'
                : '',
            fields: [
                price('base_minor', 'Starting price'),
                price('per_distance_minor', perDistance),
                price('per_minute_minor', 'Per minute on the way'),
                price('minimum_minor', 'Minimum fare'),
                price('per_paused_minute_minor', 'Per minute of waiting'),
                minutes('wait_free_ms', 'Free waiting at the pickup'),
                amount({
                    ...about('round_to_minor', 'Round fares to'),
                    optional: true,
                    currency,
                    hint: 'Such as your smallest coin. Fixed and taximeter prices stay exact.',
                }),
                either('taximeter', 'Final price by', 'Distance and time', 'Taximeter'),
            ],
        },
        {
            title: 'Tax and commission',
            fields: [
                share('tax_bp', 'Tax rate'),
                either('tax_included', 'The prices above', 'Are before tax', 'Include tax'),
                share('platform_bp', 'Your commission', 'Of the fare before tax. The driver gets the rest.'),
            ],
        },
        {
            title: 'Cancellations',
            about: 'A caller who pays cash is never charged for one.',
            fields: [
                price('cancel_fee_minor', 'Cancellation fee'),
                minutes('cancel_free_ms', 'Free to cancel for', 'From when a driver accepts.'),
            ],
        },
        {
            title: 'Cards and wallets',
            fields: [
                amount({
                    ...about('daily_allowance_minor', 'Daily allowance'),
                    optional: true,
                    currency,
                    hint: 'The most that one payer is charged in a day beyond the prices that they have accepted. By default it is ten minimum fares, or an hour with 30 km if that costs more.',
                }),
            ],
        },
    ];
}

/**
 * Shows what a ride costs, so that a slip of the decimal point stands out.
 * @param {Values} tariff
 * @param {string} currency
 * @param {string} unit
 */
function example(
    { base_minor, per_distance_minor, per_minute_minor, minimum_minor, tax_bp, tax_included, round_to_minor },
    currency,
    unit,
) {
    const fare = Math.max(minimum_minor, base_minor + 5 * per_distance_minor + 12 * per_minute_minor);
    const exact = Math.round(tax_included ? fare : fare * (1 + tax_bp / 10_000));
    const step = round_to_minor || 1;
    const total = Math.round(exact / step) * step;
    return Number.isNaN(total)
        ? ''
        : `A ride of 5 ${unit} and 12 minutes costs ${money(total, currency)} with tax.`;
}

/** @param {Prices} prices @returns {Form} */
function standardTariff(prices) {
    const { base } = prices;
    const methods = ticks({
        name: 'payment_methods',
        label: 'Riders pay by',
        options: METHODS,
        hint: 'Cards need a payment service in the configuration file. Customers with an account need no entry here.',
    });
    const largerCars = ticks({
        name: 'also_vehicles',
        label: 'These classes also take the rides of other classes',
        optional: true,
        options: prices.classes,
        hint: 'Such as a six-seater on an ordinary job. The rider pays the price of the class that they booked. At most three.',
    });
    return {
        title: 'Standard tariff',
        values: { ...base.tariff, payment_methods: base.payment_methods, also_vehicles: base.also_vehicles },
        groups: [
            { title: 'Payment', fields: [methods] },
            ...tariffGroups(prices, false),
            { title: 'Larger cars', fields: [largerCars] },
        ],
        advice: (values) =>
            example(values, prices.currency({}), prices.unit({})) +
            (values.cancel_fee_minor && values.payment_methods?.includes('CARD') === false
                ? ' Without cards, riders pay a cancellation fee at the office, and two unpaid ones block their app.'
                : ''),
        save: ({ payment_methods, also_vehicles = [], ...tariff }) =>
            prices.save({
                base: { ...base, payment_methods, also_vehicles, tariff: { ...base.tariff, ...tariff } },
            }),
    };
}

/** @param {Prices} prices */
const tariffRules = ({ rules }) => rules.filter((rule) => rule.set.tariff && !isFixed(rule));

/** @type {Section} */
export const tariffs = {
    title: 'Tariffs',
    about: 'The standard tariff applies unless one below it fits the ride. If several fit, each overrides those above it, in the fields that it sets.',
    add: 'New tariff',
    async list({ link, again }) {
        const prices = await readPrices();
        /** @type {Rule} */
        const standard = { where: {}, set: {} };
        const column = (/** @type {string} */ name, /** @type {string} */ key) => ({
            name,
            kind: /** @type {const} */ ('number'),
            cell: (/** @type {Rule} */ { where, set }) =>
                money(set.tariff?.[key] ?? prices.base.tariff[key], prices.currency(where)),
        });
        const name = (/** @type {Rule} */ rule) =>
            rule === standard
                ? link(STANDARD, 'Standard tariff')
                : link(idOf(rule.where), ridesOf(rule.where, prices));
        const own = tariffRules(prices);
        const moveUp = (/** @type {Rule} */ rule) => {
            const above = own[own.indexOf(rule) - 1];
            if (!above) return null;
            const rules = prices.rules.map((it) => (it === rule ? above : it === above ? rule : it));
            const onclick = async () => {
                const text = `For rides that fit both, “${ridesOf(above.where, prices)}” then overrides it.`;
                const title = `Move “${ridesOf(rule.where, prices)}” up?`;
                await change({ title, text, button: 'Move it', run: () => prices.save({ rules }) });
                again();
            };
            return h('button', { type: 'button', class: 'small', onclick }, 'Move up');
        };
        return table(
            'Tariffs',
            [
                { name: 'Tariff', kind: 'main', cell: name },
                column('Start', 'base_minor'),
                column(prices.perDistance, 'per_distance_minor'),
                column('Per minute', 'per_minute_minor'),
                column('Minimum', 'minimum_minor'),
                ...(own.length > 1 ? [{ name: 'Order', cell: moveUp }] : []),
            ],
            [standard, ...own],
        );
    },
    async form(id) {
        const prices = await readPrices();
        if (id === STANDARD) return standardTariff(prices);
        const old = entryOf(tariffRules(prices), id, ({ where }) => idOf(where));
        const save = (/** @type {Parameters<typeof withPrices>[2]} */ wanted) =>
            prices.save({ rules: withPrices(prices.rules, old ? [old] : [], wanted) });
        return {
            title: old ? `Tariff for ${ridesOf(old.where, prices)}` : 'New tariff',
            values: { ...old?.where, ...old?.set.tariff },
            groups: [
                { title: 'Rides', fields: [...cityField(prices), ...conditionFields(prices)] },
                ...tariffGroups(prices, true),
            ],
            advice: (values) =>
                example(
                    { ...prices.base.tariff, ...defined(values) },
                    prices.currency(values),
                    prices.unit(values),
                ),
            save(values) {
                const { vehicles, cities, hours, dates, ...own } = /** @type {Values} */ ({
                    cities: old?.where.cities,
                    ...values,
                });
                const where = { ...old?.where, vehicles, cities, hours, dates };
                const tariff = defined({ ...old?.set.tariff, ...own });
                if (idOf(where) === idOf({}))
                    throw new Invalid('Choose classes, dates or hours for this tariff.', 'vehicles');
                if (same(tariff, {})) throw new Invalid('Fill in at least one price.', 'base_minor');
                return save([{ where, tariff }]);
            },
            removal: old && { text: 'The other tariffs then apply to these rides.', run: () => save([]) },
        };
    },
};

/** @param {Values} where */
const reversed = (where) => ({ ...where, from: where.to, to: where.from });

/**
 * Returns the fixed prices. Each has its rule, and that of the way back if it is equal.
 * @param {Rule[]} rules
 */
export function fixedIn(rules) {
    /** @type {{ rule: Rule, back?: Rule }[]} */
    const found = [];
    for (const rule of rules.filter(isFixed)) {
        const there = found.find(
            (it) =>
                !it.back && idOf(reversed(it.rule.where)) === idOf(rule.where) && same(it.rule.set, rule.set),
        );
        if (there) there.back = rule;
        else found.push({ rule });
    }
    return found;
}

/** @param {{ rule: Rule, back?: Rule }} price */
const wayOf = ({ rule: { where }, back }) =>
    [where.from, where.to].map((zones) => zones?.join(' or ') ?? 'Anywhere').join(back ? ' ↔ ' : ' → ');

/** @type {Section} */
export const fixedPrices = {
    title: 'Fixed prices',
    about: 'A fixed price replaces the tariff for rides to or from a zone. It includes tax.',
    add: 'New fixed price',
    async list({ link }) {
        const prices = await readPrices();
        const all = fixedIn(prices.rules);
        if (!all.length) return empty('There is no fixed price yet.', 'Many firms have one for the airport.');
        return table(
            'Fixed prices',
            [
                { name: 'Way', kind: 'main', cell: (it) => link(idOf(it.rule.where), wayOf(it)) },
                { name: 'For', cell: ({ rule }) => ridesOf(rule.where, prices) },
                {
                    name: 'Price',
                    kind: 'number',
                    cell: ({ rule }) => money(rule.set.tariff.fixed_minor, prices.currency(rule.where)),
                },
            ],
            all,
        );
    },
    async form(id) {
        const prices = await readPrices();
        const old = entryOf(fixedIn(prices.rules), id, ({ rule }) => idOf(rule.where));
        const save = (/** @type {Parameters<typeof withPrices>[2]} */ wanted) => {
            const rules = [old?.rule, old?.back].filter((rule) => rule !== undefined);
            return prices.save({ rules: withPrices(prices.rules, rules, wanted) });
        };
        /** @type {Option[]} */
        const options = [
            [undefined, 'Anywhere'],
            ...prices.zones.map((name) => /** @type {Option} */ ([[name], name])),
        ];
        const fields = [
            choice({ name: 'from', label: 'From', optional: true, options }),
            choice({ name: 'to', label: 'To', optional: true, options }),
            amount({ name: 'fixed_minor', label: 'Price with tax', min: 1, currency: prices.currency }),
            tick({ name: 'back', label: 'The way back costs the same' }),
        ];
        return {
            title: old ? wayOf(old) : 'New fixed price',
            values: old
                ? { ...old.rule.where, ...old.rule.set.tariff, back: Boolean(old.back) }
                : { to: options.at(-1)?.[0], back: true },
            groups: [
                { fields: [...cityField(prices), ...fields] },
                {
                    title: 'Rides',
                    about: 'The price applies to all rides on this way, unless you limit it.',
                    fields: conditionFields(prices),
                },
            ],
            advice: () =>
                !prices.zones.length &&
                h(
                    'span',
                    'A fixed price needs a zone. ',
                    h('a', { href: '#/settings/zones?new' }, 'Draw one first.'),
                ),
            save({ fixed_minor, back, ...conditions }) {
                const where = { ...old?.rule.where, ...conditions };
                if (!where.from && !where.to)
                    throw new Invalid('Choose a zone for one end of the way.', 'to');
                const ways = back && !same(where.from, where.to) ? [where, reversed(where)] : [where];
                return save(
                    ways.map((where) => ({ where, tariff: { ...old?.rule.set.tariff, fixed_minor } })),
                );
            },
            removal: old && { text: 'The tariff then applies to new bookings.', run: () => save([]) },
        };
    },
};

/** @typedef {{ name: string, max_minor: number }} Extra */

/** @type {Section} */
export const extras = {
    title: 'Extras',
    about: 'What a driver may add to the fare at the end of a ride, such as a toll or luggage. The driver keeps it.',
    add: 'New extra',
    async list({ link }) {
        const { base, currency } = await readPrices();
        if (!base.extras.length) return empty('There is no extra yet.', 'Drivers can add nothing to a fare.');
        return table(
            'Extras',
            [
                { name: 'Extra', kind: 'main', cell: (/** @type {Extra} */ { name }) => link(name, name) },
                { name: 'At most', kind: 'number', cell: ({ max_minor }) => money(max_minor, currency({})) },
            ],
            base.extras,
        );
    },
    async form(id) {
        const prices = await readPrices();
        /** @type {Values[]} */
        const all = prices.base.extras;
        const old = entryOf(all, id, ({ name }) => name);
        const save = (/** @type {Values[]} */ extras) => prices.save({ base: { ...prices.base, extras } });
        const fields = [
            text({ name: 'name', label: 'Name', max: 32, hint: 'Drivers see it.' }),
            amount({ name: 'max_minor', label: 'At most', min: 1, currency: prices.currency }),
        ];
        return {
            title: old?.name ?? 'New extra',
            values: old ?? {},
            groups: [{ fields }],
            save: (values) => save(withEntry(all, old, values)),
            removal: old && { text: 'Drivers can no longer add it.', run: () => save(without(all, old)) },
        };
    },
};

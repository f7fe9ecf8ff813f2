// Drivers with their cars, customers with an account, staff, and payouts.

/** @import { Column } from '../ui.js' */
/** @import { Driver, ListedDriver, Rider } from '../dev/types' */
/** @import { Option, Values } from './fields.js' */
/** @import { Form } from './form.js' */
/** @import { Section } from './store.js' */

import { claims, get, newKey, request } from '../api.js';
import { h } from '../dom.js';
import { ifMatch } from '../edits.js';
import { money, some } from '../format.js';
import { loadNames, readCurrency } from '../names.js';
import { paged } from '../paged.js';
import { latest, progressIn, readTotals } from '../pages/report-parts.js';
import { explained } from '../refusals.js';
import { card, empty, filled, state, table } from '../ui.js';
import { url } from '../url.js';
import { lastDay, secondsUntil } from '../verification.js';
import { DAY_MS } from '../zones.js';
import { confirmIfKnown } from './duplicates.js';
import { amount, choice, day, Invalid, phone, quantity, text, tick, ticks } from './fields.js';
import { signInCard } from './sign-in.js';
import {
    cityOptions,
    entryOf,
    kindOptions,
    labelIn,
    nameFrom,
    readCities,
    readDocument,
    readDrivers,
    readEach,
    readVehicles,
    withEntry,
    without,
} from './store.js';

const PHONE_HINT = 'With its country code: +351 912 345 678. A new number needs a new invitation.';

/** @param {[string, string][]} links addresses and their labels */
const linksCard = (links) =>
    card('More', h('ul', ...links.map(([href, label]) => h('li', h('a', { href }, label)))));

/** @param {number} ms */
const dayOf = (ms) => new Date(ms).toLocaleDateString('sv');

/** @param {Driver} driver @returns {Values} */
function driverValues({ name, phone, city_id, vehicle, licence_number, kyc_verified, kyc_until_ms }) {
    const verified = kyc_verified && (kyc_until_ms ?? Infinity) > Date.now();
    return {
        name,
        phone,
        city_id,
        driver_licence: licence_number,
        ...vehicle,
        verified,
        until: verified && kyc_until_ms ? lastDay(kyc_until_ms, city_id) : undefined,
    };
}

/** @param {Option[]} cities @param {Record<string, any>} vehicles */
const driverGroups = (cities, vehicles) => [
    {
        title: 'Driver',
        fields: [
            text({ name: 'name', label: 'Name' }),
            phone({ name: 'phone', label: 'Phone', optional: true, hint: PHONE_HINT }),
            text({ name: 'driver_licence', label: 'Licence of the driver', optional: true, max: 40 }),
            ...(cities.length > 1 ? [choice({ name: 'city_id', label: 'City', options: cities })] : []),
        ],
    },
    {
        title: 'Car',
        fields: [
            text({
                name: 'call_sign',
                label: 'Call sign',
                optional: true,
                max: 8,
                hint: 'The map shows it, such as 42.',
            }),
            text({ name: 'plate', label: 'Number plate', optional: true }),
            text({ name: 'licence_number', label: 'Licence of the car', optional: true, max: 40 }),
            choice({ name: 'type', label: 'Class', options: kindOptions(vehicles.classes) }),
            quantity({
                name: 'seats',
                label: 'Seats for riders',
                optional: true,
                min: 1,
                max: 64,
                hint: 'If empty, those of the class.',
            }),
            text({ name: 'make', label: 'Make', optional: true }),
            text({ name: 'model', label: 'Model', optional: true }),
            text({ name: 'color', label: 'Colour', optional: true }),
            quantity({
                name: 'boxes',
                label: 'Room for parcels',
                unit: 'boxes',
                max: 8,
                hint: 'With 0, the car takes none.',
            }),
            ticks({
                name: 'capabilities',
                label: 'Equipment',
                optional: true,
                options: kindOptions(vehicles.capabilities),
            }),
        ],
    },
    {
        title: 'Verification',
        fields: [
            tick({
                name: 'verified',
                label: 'I have checked the papers of this driver and this car',
                hint: 'Only then can they go on duty.',
            }),
            day({
                name: 'until',
                label: 'Valid until',
                optional: true,
                hint: 'When the first of the papers expires.',
                when: ({ verified }) => verified,
            }),
        ],
    },
];

/**
 * Registers or changes a driver, and then their verification, which a change of the car ends.
 * @param {Driver | null} old @param {Values} values @param {string} key
 */
async function saveDriver(
    old,
    { name, phone = null, city_id, driver_licence, verified, until, ...vehicle },
    key,
) {
    const for_s = await secondsUntil(until, city_id);
    if (!for_s) throw new Invalid('This day has passed.', 'until');
    // Not every role may write the field, so it is sent only if there is a number to set or remove.
    const licence_number = driver_licence ?? (old?.licence_number ? null : undefined);
    const body = { name, phone, city_id, licence_number, vehicle };
    await confirmIfKnown(old, { phone, plate: vehicle.plate, call_sign: vehicle.call_sign }, key);
    /** @type {Driver} */
    const driver = await (old
        ? request('PATCH', url('/v1/drivers/{id}', { id: old.driver_id }), {
              body,
              key,
              headers: ifMatch(old),
          })
        : request('POST', url('/v1/drivers'), { body, key }));
    const [path, now] = [url('/v1/drivers/{id}/kyc', { id: driver.driver_id }), driverValues(driver)];
    if (verified && !(now.verified && now.until === until)) await request('PUT', path, { body: { for_s } });
    if (!verified && now.verified) await request('DELETE', path);
    return driver.driver_id;
}

/** @type {Section} */
export const drivers = {
    title: 'Drivers and cars',
    about: 'Each driver has one car. After an invitation, they go on duty in the browser of their phone.',
    add: 'New driver',
    async list({ signal, link }) {
        const [all, vehicles] = await Promise.all([readDrivers(signal), readVehicles()]);
        if (!all.length) return empty('There is no driver yet.');
        const classes = kindOptions(vehicles.body.classes);
        /** @type {Column<ListedDriver>[]} */
        const columns = [
            { name: 'Driver', kind: 'main', cell: ({ driver_id, name }) => link(driver_id, name) },
            { name: 'Call sign', cell: ({ call_sign }) => call_sign || '–' },
            { name: 'Plate', cell: ({ plate }) => plate || '–' },
            { name: 'Class', cell: ({ vehicle_type }) => labelIn(classes, vehicle_type) },
            { name: 'Now', cell: ({ status }) => state(status) },
        ];
        return paged(
            all,
            (page) => page,
            (rows) => table('Drivers', columns, rows),
        );
    },
    async form(id, signal) {
        /** @type {Driver | null} */
        const old = id ? await get(url('/v1/drivers/{id}', { id })) : null;
        const [cities, vehicles] = await Promise.all([readCities(), readVehicles()]);
        const city_id = old?.city_id ?? cities[0]?.id;
        await loadNames([city_id], signal);
        const type = cities[0]?.body.classes?.[0] ?? 'SEDAN';
        return {
            title: old?.name ?? 'New driver',
            values: old ? driverValues(old) : { city_id, type, boxes: 0 },
            groups: driverGroups(cityOptions(cities), vehicles.body),
            advice(values) {
                const city = cities.find((it) => it.id === (values.city_id ?? city_id))?.body;
                const isOffered = !city?.classes?.length || city.classes.includes(values.type);
                return isOffered
                    ? ''
                    : `${city.name} does not offer this class, so this car will get no rides.`;
            },
            async save(values, key) {
                const saved = await saveDriver(old, { city_id, ...values }, key);
                // A new driver needs an invitation next.
                return old ? undefined : saved;
            },
            beside:
                old &&
                h(
                    'div',
                    signInCard({ ...old, id: old.driver_id }, signal),
                    linksCard([
                        [`#/drivers/${id}`, 'Position and trips'],
                        [`#/reports/statement/${id}`, 'Statement'],
                        [`#/settings/payouts?edit=${id}`, 'Record a payout'],
                    ]),
                ),
        };
    },
};

/** @param {Rider} rider @returns {Values} */
const accountValues = ({ name, phone, account }) => ({ name, phone, account });

/** The accounts that this tab has opened. No endpoint lists riders. @type {Set<string>} */
const opened = new Set();

/**
 * Returns the ids of the riders that match a text, or without one those that rode on account lately.
 * @param {string} text
 * @param {AbortSignal} signal
 * @param {(text: string) => void} progress
 * @returns {Promise<string[]>}
 */
async function findAccounts(text, signal, progress) {
    if (text) {
        const { results } = await request('POST', url('/v1/search'), { body: { text }, signal });
        return results.flatMap((/** @type {{ id: string }} */ { id }) => (id.startsWith('rdr_') ? [id] : []));
    }
    // It may be tomorrow in the city.
    const days = { from: dayOf(Date.now() - 29 * DAY_MS), to: dayOf(Date.now() + DAY_MS) };
    const cities = await readCities();
    const reports = await readEach(cities, ({ id }) =>
        readTotals({ by: 'account', city: id, ...days }, signal, progress),
    );
    return [...new Set([...opened, ...reports.flat().map((total) => total.key)])];
}

/** @type {Section} */
export const accounts = {
    title: 'Accounts',
    about: 'A hotel or firm with an account can have many bookings at once, and gets a monthly bill.',
    add: 'New account',
    async list({ signal, link }) {
        const input = h('input', {
            type: 'search',
            placeholder: 'Name or phone',
            'aria-label': 'Find a customer',
        });
        const found = h('div');
        const turn = latest(signal);
        const again = filled(found, signal, async () => {
            const text = input.value.trim();
            // A big city's accounts take minutes. A search ends that reading, which then shows nothing.
            const own = turn();
            /** @type {string[]} */
            const ids = await findAccounts(text, own, progressIn(found, own)).catch((error) =>
                own.aborted ? new Promise(() => {}) : Promise.reject(error),
            );
            /** @type {(Rider | null)[]} */
            const read = await readEach(ids, (id) =>
                // A rider who has been erased is still in the daybook.
                get(url('/v1/riders/{id}', { id }), { signal }).catch((error) =>
                    error.problem?.status === 404 ? null : Promise.reject(error),
                ),
            );
            const riders = read.filter((it) => it !== null).sort((a, b) => a.name.localeCompare(b.name));
            const which =
                'These are the accounts with rides in the last month. Search for any other customer.';
            if (!riders.length)
                return [
                    text
                        ? empty('No customer matches.')
                        : empty(
                              'No account has had a ride in the last month.',
                              'Search for one by its name.',
                          ),
                ];
            const list = table(
                'Accounts',
                [
                    { name: 'Customer', kind: 'main', cell: ({ rider_id, name }) => link(rider_id, name) },
                    { name: 'Phone', cell: ({ phone }) => phone ?? '–' },
                    {
                        name: 'Account',
                        cell: ({ rider_id, account }) =>
                            account
                                ? h('a', { href: `#/reports/bill/${rider_id}` }, 'Show the bill')
                                : 'none',
                    },
                ],
                riders,
            );
            return [list, !text && h('p', { class: 'hint' }, which)];
        });
        const onsubmit = (/** @type {Event} */ event) => {
            event.preventDefault();
            void again();
        };
        return h('div', h('form', { class: 'lookup', onsubmit }, input, h('button', 'Find')), found);
    },
    async form(id, signal) {
        const path = url('/v1/riders/{id}', { id: id ?? '' });
        /** @type {Rider | null} */
        const old = id ? await get(path) : null;
        const fields = [
            text({ name: 'name', label: 'Name' }),
            phone({
                name: 'phone',
                label: 'Phone',
                optional: true,
                hint: 'The desk finds the account by this number. After a change, invite them again, and check the passengers’ numbers in their open bookings.',
            }),
            tick({
                name: 'account',
                label: 'May ride on account',
                hint: 'Turn it off to close the account. Its bills stay.',
            }),
        ];
        return {
            title: old?.name ?? 'New account',
            values: old ? accountValues(old) : { account: true },
            groups: [{ fields }],
            async save(values, key) {
                const options = { body: { ...values, phone: values.phone ?? null }, key };
                const rider = await (old
                    ? request('PATCH', path, { ...options, headers: ifMatch(old) })
                    : request('POST', url('/v1/riders'), options));
                opened.add(rider.rider_id);
            },
            beside:
                old &&
                h(
                    'div',
                    signInCard({ ...old, id: old.rider_id }, signal),
                    linksCard([
                        [`#/riders/${id}`, 'Bookings'],
                        [`#/reports/bill/${id}`, 'Monthly bill'],
                    ]),
                ),
        };
    },
};

/** @type {Option[]} */
const ROLES = [
    ['dispatcher', 'Dispatcher: takes calls and sends cars'],
    ['support', 'Support: handles emergencies and refunds'],
    ['accountant', 'Accountant: reads reports and records payouts'],
    ['operator', 'Operator: may do everything'],
];
/** The longest id of a member of staff. */
const STAFF_ID_MAX = 32;

/** @typedef {{ id: string, name: string, role: string, phone?: string }} Member */

export const readStaff = () => readDocument('staff', { members: [] });

/** @type {Section} */
export const staff = {
    title: 'Staff',
    about: 'The people who use this console. Each signs in by invitation, and sees only what their role needs.',
    add: 'New member',
    async list({ link }) {
        /** @type {Member[]} */
        const members = (await readStaff()).body.members;
        if (!members.length) return empty('There is no member of staff yet.');
        return table(
            'Staff',
            [
                { name: 'Name', kind: 'main', cell: ({ id, name }) => link(id, name) },
                { name: 'Role', cell: ({ role }) => labelIn(ROLES, role).split(':')[0] },
                { name: 'Phone', cell: ({ phone }) => phone ?? '–' },
            ],
            members,
        );
    },
    async form(id, signal) {
        const { body, save } = await readStaff();
        /** @type {Member[]} */
        const members = body.members;
        const old = entryOf(members, id, (member) => member.id);
        // An operator who gave up their own role could not take it back.
        const isSelf = old?.id === claims().sub && id !== null;
        const { documents } = await get(url('/v1/documents'), { signal });
        const hasTenants = documents.some((/** @type {any} */ { name }) => name === 'tenants');
        const tenants = hasTenants ? Object.keys((await readDocument('tenants')).body) : [];
        /** @type {Option[]} */
        const firms = [...tenants.map((name) => /** @type {Option} */ ([name, name])), ['*', 'The platform']];
        const fields = [
            text({ name: 'name', label: 'Name' }),
            phone({ name: 'phone', label: 'Phone', optional: true, hint: PHONE_HINT }),
            choice({
                name: 'role',
                label: 'Role',
                wide: true,
                options: ROLES,
                locked: isSelf,
                hint: isSelf ? 'Only another operator can change your role.' : '',
            }),
            ...(hasTenants
                ? [choice({ name: 'tenant', label: 'Tenant', options: firms, locked: isSelf })]
                : []),
        ];
        return {
            title: old?.name ?? 'New member of staff',
            values: old ?? { role: 'dispatcher', tenant: tenants[0] },
            groups: [{ fields }],
            async save(values) {
                const ids = members.map((member) => member.id);
                const member = /** @type {Member} */ ({
                    id: id ?? nameFrom(values.name, ids, '.', STAFF_ID_MAX),
                    ...values,
                });
                await save({ ...body, members: withEntry(members, old, member) });
                return old ? undefined : member.id;
            },
            removal:
                old && !isSelf
                    ? {
                          text: 'They are signed out at once, on all their devices.',
                          run: async () => {
                              // A later member may get the same id, and must not inherit the devices.
                              await request('DELETE', url('/v1/logins/{person}', { person: id ?? '' }));
                              await save({ ...body, members: without(members, old) });
                          },
                      }
                    : undefined,
            beside: old && signInCard(old, signal),
        };
    },
};

/**
 * What each kind of adjustment is, and whether it raises what the firm owes.
 * @type {[string, string, number][]}
 */
const ADJUSTMENTS = [
    ['PAYOUT', 'You have paid the driver', -1],
    ['DEPOSIT', 'The driver has paid you', 1],
    ['CREDIT', 'A bonus for the driver', 1],
    ['DEBIT', 'A charge to the driver, such as rent', -1],
];

/** @param {number} minor what the firm owes @param {string} currency */
const owing = (minor, currency) =>
    minor === 0
        ? 'Nothing is owed'
        : `${minor > 0 ? 'You owe' : 'The driver owes'} ${money(Math.abs(minor), currency)}`;

/**
 * Returns the form that charges many drivers the same amount.
 * @param {AbortSignal} signal
 * @returns {Promise<Form>}
 */
async function rentForm(signal) {
    const [all, cities, standard] = await Promise.all([readDrivers(signal), readCities(), readCurrency()]);
    const city = (/** @type {Values} */ { city_id }) => cities.find(({ id }) => id === city_id) ?? cities[0];
    const currency = (/** @type {Values} */ values) => city(values)?.body.currency ?? standard;
    const groups = (cities.length > 1 ? cities.map(({ id }) => id) : [undefined]).map((id) => ({
        id,
        name: `drivers_${id}`,
        members: all.filter(({ city_id }) => id === undefined || city_id === id),
    }));
    const chosen = (/** @type {Values} */ values) =>
        /** @type {string[]} */ (values[`drivers_${values.city_id}`] ?? []);
    const fields = [
        ...(cities.length > 1
            ? [choice({ name: 'city_id', label: 'City', options: cityOptions(cities) })]
            : []),
        amount({ name: 'amount_minor', label: 'Amount for each', min: 1, currency }),
        text({
            name: 'reason',
            label: 'Note',
            wide: true,
            max: 200,
            hint: 'The statements show it, such as "rent, week 51".',
        }),
        ...groups.map(({ id, name, members }) =>
            ticks({
                name,
                label: 'Drivers',
                options: members.map((it) => [
                    it.driver_id,
                    [it.call_sign, it.name].filter(Boolean).join(' '),
                ]),
                when: ({ city_id }) => city_id === id,
            }),
        ),
    ];
    // A driver keeps one key while this form is open, so a second try after a failure charges nobody twice.
    const key = newKey();
    const charged = new Set();
    return {
        title: 'Charge rent',
        button: 'Record',
        values: {
            city_id: groups[0]?.id,
            ...Object.fromEntries(
                groups.map(({ name, members }) => [name, members.map((it) => it.driver_id)]),
            ),
        },
        groups: [{ about: 'The amount is deducted from the balance of each driver that you tick.', fields }],
        advice: (values) =>
            `${some(chosen(values).length, 'driver')}, ${money(chosen(values).length * (values.amount_minor ?? 0), currency(values))} in all.`,
        async save(values) {
            const { amount_minor, reason } = values;
            const body = { kind: 'DEBIT', amount_minor, reason, currency: currency(values) };
            const charge = (/** @type {string} */ id) =>
                request('POST', url('/v1/drivers/{id}/adjustments', { id }), {
                    body,
                    key: `${key}-${id}`,
                }).then(
                    () => void charged.add(id),
                    (error) => `${all.find((it) => it.driver_id === id)?.name} (${explained(error.message)})`,
                );
            const failed = (
                await readEach(
                    chosen(values).filter((id) => !charged.has(id)),
                    charge,
                )
            ).filter(Boolean);
            if (failed.length)
                throw new Invalid(
                    `Charged so far: ${some(charged.size, 'driver')}. Not confirmed: ${failed.join(', ')}. Stay on this form and press Record again, which charges nobody twice.`,
                );
        },
    };
}

/** @type {Section} */
export const payouts = {
    title: 'Payouts',
    add: 'Charge rent',
    about: 'Rides by card or on account raise what you owe a driver. For cash rides, they owe you commission and tax.',
    async list({ signal, link }) {
        const all = await readDrivers(signal);
        const read = (/** @type {ListedDriver[]} */ page) =>
            readEach(page, ({ driver_id }) => get(url('/v1/drivers/{id}', { id: driver_id }), { signal }));
        if (!all.length) return empty('There is no driver yet.');
        const column = (/** @type {string} */ name, /** @type {(balance: any) => number} */ part) => ({
            name,
            kind: /** @type {const} */ ('number'),
            cell: (/** @type {Driver} */ { balances = [] }) =>
                balances.flatMap((it) => (part(it) > 0 ? [money(part(it), it.currency)] : [])).join(', ') ||
                '–',
        });
        /** @type {Column<Driver>[]} */
        const columns = [
            { name: 'Driver', kind: 'main', cell: ({ driver_id, name }) => link(driver_id, name) },
            column('You owe', ({ balance_minor }) => balance_minor),
            column('They owe', ({ balance_minor }) => -balance_minor),
            column('Held', ({ held_minor }) => held_minor),
            {
                name: 'Rides',
                kind: 'number',
                cell: ({ driver_id }) => h('a', { href: `#/reports/statement/${driver_id}` }, 'Statement'),
            },
        ];
        return paged(all, read, (rows) => table('Balances of drivers', columns, rows));
    },
    async form(id, signal) {
        if (!id) return rentForm(signal);
        const path = url('/v1/drivers/{id}', { id });
        /** @type {Driver} */
        const { name, city_id, version, balances = [] } = await get(path);
        const city = await readDocument(`city.${city_id}`, { currency: await readCurrency() });
        const all = [...new Set([...balances.map(({ currency }) => currency), city.body.currency])];
        const currency = (/** @type {Values} */ values) => values.currency ?? all[0];
        const balance = (/** @type {Values} */ values) =>
            balances.find((it) => it.currency === currency(values))?.balance_minor ?? 0;
        const fields = [
            choice({
                name: 'kind',
                label: 'What happened',
                options: ADJUSTMENTS.map(([kind, text]) => [kind, text]),
            }),
            ...(all.length > 1
                ? [choice({ name: 'currency', label: 'Currency', options: all.map((it) => [it, it]) })]
                : []),
            amount({ name: 'amount_minor', label: 'Amount', min: 1, currency }),
            text({
                name: 'reason',
                label: 'Note',
                optional: true,
                wide: true,
                max: 200,
                hint: 'The statement shows it, such as "week 51".',
            }),
            tick({
                name: 'force',
                label: 'It is an advance: more than you owe',
                when: (values) => values.kind === 'PAYOUT' && values.amount_minor > balance(values),
            }),
        ];
        return {
            title: `Settle with ${name}`,
            button: 'Record',
            values: {
                kind: balance({}) < 0 ? 'DEPOSIT' : 'PAYOUT',
                currency: all[0],
                amount_minor: Math.abs(balance({})) || undefined,
            },
            groups: [
                {
                    about: 'Hansom moves no money. Record here what was paid in cash or through your bank.',
                    fields,
                },
            ],
            advice(values) {
                const sign = ADJUSTMENTS.find(([kind]) => kind === values.kind)?.[2] ?? 0;
                const after = balance(values) + sign * (values.amount_minor ?? 0);
                return `Now: ${owing(balance(values), currency(values))}. Afterwards: ${owing(after, currency(values))}.`;
            },
            async save(values, key) {
                await request('POST', path.join('/adjustments'), {
                    body: { ...values, currency: currency(values) },
                    headers: ifMatch({ version }),
                    key,
                });
            },
            beside: linksCard([[`#/reports/statement/${id}`, 'Statement']]),
        };
    },
};

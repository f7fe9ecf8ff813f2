// The classes of cars, in the document `vehicles`. Cars and past rides name them, so none is ever removed.

/** @import { Kind, Section } from './store.js' */

import { h } from '../dom.js';
import { table } from '../ui.js';
import { Invalid, quantity, text, tick } from './fields.js';
import { entryOf, nameFrom, readVehicles, withEntry } from './store.js';

/** @param {{ name: string }} kind */
const apiName = ({ name }) => h('details', h('summary', 'Details'), h('code', name));

/** The longest name of a class in the API. */
const NAME_MAX = 12;

/** @type {Section} */
export const classes = {
    title: 'Classes',
    about: 'Riders book a class, and each car has one. Each city lists the classes that it offers.',
    add: 'New class',
    async list({ link }) {
        /** @type {Kind[]} */
        const all = (await readVehicles()).body.classes;
        return table(
            'Classes',
            [
                {
                    name: 'Class',
                    kind: 'main',
                    cell: ({ name, label, retired }) => link(name, retired ? `${label} (retired)` : label),
                },
                { name: 'Seats', cell: ({ seats }) => seats ?? '–' },
                { name: 'For programs', cell: apiName },
            ],
            all,
            { faint: ({ retired }) => Boolean(retired) },
        );
    },
    async form(id) {
        const { body, save } = await readVehicles();
        /** @type {Kind[]} */
        const all = body.classes;
        const old = entryOf(all, id, ({ name }) => name);
        const fields = [
            text({
                name: 'label',
                label: 'Name',
                max: 40,
                hint: 'Riders see it, once a city offers the class.',
            }),
            quantity({ name: 'seats', label: 'Seats for riders', min: 1, max: 64 }),
            tick({
                name: 'retired',
                label: 'Retired',
                hint: 'It can no longer be booked. Past rides name the class, so it cannot be removed.',
                when: () => Boolean(old),
            }),
        ];
        return {
            title: old?.label ?? 'New class',
            values: old ?? {},
            groups: [{ fields }],
            save({ label, ...values }) {
                if (all.some((other) => other !== old && other.label === label))
                    throw new Invalid('Another class has this name.', 'label');
                const names = all.map(({ name }) => name);
                const name = id ?? nameFrom(label, names, '_', NAME_MAX).toUpperCase();
                return save({ ...body, classes: withEntry(all, old, { name, label, ...values }) });
            },
        };
    },
};

/** The names that a firm's own equipment can have in the API. */
const OWN = Array.from({ length: 8 }, (_, n) => `custom_${n + 1}`);

/** @type {Section} */
export const equipment = {
    title: 'Equipment',
    about: 'What a car can offer, and a booking can ask for, such as a child seat.',
    add: 'New equipment',
    async list({ link }) {
        /** @type {Kind[]} */
        const all = (await readVehicles()).body.capabilities;
        return table(
            'Equipment',
            [
                { name: 'Equipment', kind: 'main', cell: ({ name, label }) => link(name, label) },
                { name: 'For programs', cell: apiName },
            ],
            all,
        );
    },
    async form(id) {
        const { body, save } = await readVehicles();
        /** @type {Kind[]} */
        const all = body.capabilities;
        const old = entryOf(all, id, ({ name }) => name);
        return {
            title: old?.label ?? 'New equipment',
            values: old ?? {},
            groups: [{ fields: [text({ name: 'label', label: 'Name', max: 40, hint: 'Riders see it.' })] }],
            save({ label }) {
                const name = id ?? OWN.find((own) => all.every((other) => other.name !== own));
                if (!name) throw new Invalid(`You can add at most ${OWN.length} kinds of equipment.`);
                return save({ ...body, capabilities: withEntry(all, old, { name, label }) });
            },
        };
    },
};

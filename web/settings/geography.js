// The settings that lie on the map: cities, zones, and the firm's own places.

/** @import { Ring } from './borders.js' */
/** @import { Option, Values } from './fields.js' */
/** @import { Section } from './store.js' */

import { config, get, request } from '../api.js';
import { some } from '../format.js';
import { readCountry } from '../names.js';
import { empty, table } from '../ui.js';
import { url } from '../url.js';
import { choice, Invalid, quantity, text, texts, tick, ticks } from './fields.js';
import { border, position } from './map-fields.js';
import {
    cityOptions,
    entryOf,
    kindOptions,
    readCities,
    readDocument,
    readVehicles,
    withEntry,
    without,
} from './store.js';

/** @param {{ rings: [number, number][][] }} city @returns {Ring[]} */
const ringsOf = ({ rings }) => rings.map((ring) => ring.map(([lat, lng]) => ({ lat, lng })));

/** @returns {Option[]} */
function currencies() {
    const names = new Intl.DisplayNames('en', { type: 'currency' });
    return Intl.supportedValuesOf('currency').map((code) => [code, `${code}, ${names.of(code)}`]);
}

/** @returns {Option[]} */
function countries() {
    const names = new Intl.DisplayNames('en', { type: 'region' });
    /** @type {Option[]} */
    const all = Object.keys(config.countries).map((code) => [code, names.of(code) ?? code]);
    return [[undefined, 'None'], ...all.sort(([, a], [, b]) => a.localeCompare(b))];
}

/** Returns the country of a time zone; `undefined` if the browser cannot tell. @param {string} timeZone */
const countryOf = (timeZone) =>
    Object.keys(config.countries).find((code) =>
        /** @type {any} */ (new Intl.Locale(`und-${code}`)).getTimeZones?.()?.includes(timeZone),
    );

/** @param {Option[]} classes @param {{ id: number, body: any }[]} others */
const cityGroups = (classes, others) => [
    {
        fields: [
            text({ name: 'name', label: 'Name', hint: 'Riders see it.' }),
            choice({
                name: 'country',
                label: 'Country',
                optional: true,
                hint: 'It decides how distances and times are shown, and the emergency number. A change affects no price.',
                options: countries(),
            }),
            choice({
                name: 'distance_unit',
                label: 'Prices are per',
                optional: true,
                hint: 'Left open, a new city follows its country, and an existing one keeps its unit. A change converts no price.',
                options: [
                    [undefined, 'Left open'],
                    ['km', 'Kilometre'],
                    ['mi', 'Mile'],
                ],
            }),
            choice({
                name: 'currency',
                label: 'Currency',
                hint: 'A change converts no price.',
                options: currencies(),
            }),
            choice({
                name: 'time_zone',
                label: 'Time zone',
                options: Intl.supportedValuesOf('timeZone').map((zone) => [zone, zone.replaceAll('_', ' ')]),
            }),
            texts({ name: 'languages', label: 'Languages', hint: 'Of SMS and mail, as in: pt, en' }),
        ],
    },
    {
        title: 'Where you pick up',
        fields: [
            border({
                name: 'rings',
                label: 'Border of the city',
                others: others.flatMap(({ body }) =>
                    ringsOf(body).map((corners) => ({ corners, label: body.name, colour: 'ink-3' })),
                ),
            }),
        ],
    },
    {
        title: 'Rides',
        fields: [
            ticks({ name: 'classes', label: 'Classes that riders can book', options: classes }),
            tick({
                name: 'to_anywhere',
                label: 'Rides may end anywhere outside the border, and the desk may book the way back',
            }),
            ticks({
                name: 'to',
                label: 'Other cities where rides may end',
                optional: true,
                options: cityOptions(others),
                when: ({ to_anywhere }) => !to_anywhere && others.length > 0,
            }),
            quantity({ name: 'ride_max_km', label: 'Longest ride', unit: 'km', min: 1, max: 500 }),
        ],
    },
    {
        title: 'Your firm',
        about: 'Receipts, statements, SMS and the pages for phones name it.',
        fields: [
            text({ name: 'seller_name', label: 'Legal name', optional: true, max: 128 }),
            text({ name: 'tax_number', label: 'Tax number', optional: true }),
            text({ name: 'phone', label: 'Phone of the office', optional: true, max: 32 }),
            text({ name: 'address', label: 'Address', optional: true, wide: true, max: 256 }),
            text({
                name: 'terms_url',
                label: 'Link to your terms',
                optional: true,
                max: 200,
                hint: 'Riders see both links before they save a card.',
            }),
            text({ name: 'privacy_url', label: 'Link to your privacy notice', optional: true, max: 200 }),
        ],
    },
];

/** @type {Section} */
export const cities = {
    title: 'Cities',
    about: 'A city is the area in which you pick riders up. It has one country, one currency and one time zone.',
    add: 'New city',
    async list({ link }) {
        const all = await readCities();
        if (!all.length) return empty('There is no city yet.', 'Until then, rides may begin anywhere.');
        return table(
            'Cities',
            [
                { name: 'City', kind: 'main', cell: ({ id, body }) => link(String(id), body.name) },
                { name: 'Currency', cell: ({ body }) => body.currency },
                { name: 'Time zone', cell: ({ body }) => body.time_zone },
                { name: 'Seller', cell: ({ body }) => body.seller?.name ?? '–' },
            ],
            all,
        );
    },
    async form(id) {
        const [all, vehicles] = await Promise.all([readCities(), readVehicles()]);
        const old = entryOf(all, id, (city) => city.id);
        const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
        // It proposes no currency, because a wrong guess would reach every receipt.
        const fresh = {
            country: all[0]?.body.country ?? countryOf(timeZone),
            time_zone: timeZone,
            languages: [new Intl.Locale(navigator.language).language],
            classes: ['SEDAN'],
            to_anywhere: true,
            rings: [],
        };
        const { body, save } = old ?? (await readDocument(`city.${(all.at(-1)?.id ?? 0) + 1}`, fresh));
        const classes = kindOptions(vehicles.body.classes);
        const { name: seller_name, ...seller } = body.seller ?? {};
        return {
            title: old ? body.name : 'New city',
            values: {
                ride_max_km: 80,
                ...body,
                ...seller,
                seller_name,
                rings: ringsOf(body),
                // A city that lists no class offers all.
                classes: body.classes?.length ? body.classes : classes.map(([name]) => name),
            },
            groups: cityGroups(classes, old ? without(all, old) : all),
            async save({
                seller_name: name,
                address = '',
                tax_number = '',
                phone,
                terms_url,
                privacy_url,
                ...values
            }) {
                if (!name && (address || tax_number || phone || terms_url || privacy_url))
                    throw new Invalid('Receipts need it.', 'seller_name');
                const rings = values.rings.map((/** @type {Ring} */ ring) =>
                    ring.map(({ lat, lng }) => [lat, lng]),
                );
                await save({
                    ...body,
                    ...values,
                    rings,
                    seller: name && { name, address, tax_number, phone, terms_url, privacy_url },
                });
                void readCountry();
            },
        };
    },
};

/** @typedef {{ zone_id: string, name: string, ring: Ring, queue?: boolean }} Zone */

/** @returns {Promise<{ version: number, zones: Zone[] }>} */
export const readZones = () => get(url('/v1/zones'));

/** @type {Section} */
export const zones = {
    title: 'Zones',
    about: 'A zone is an area with a fixed price, or with a queue of drivers, such as an airport or a rank.',
    add: 'New zone',
    async list({ link }) {
        const { zones } = await readZones();
        if (!zones.length) return empty('There is no zone yet.', 'Draw one to give it a fixed price.');
        return table(
            'Zones',
            [
                { name: 'Zone', kind: 'main', cell: (zone) => link(zone.zone_id, zone.name) },
                {
                    name: 'Offers go to',
                    cell: ({ queue }) => (queue ? 'the first in the queue' : 'the nearest'),
                },
                { name: 'Border', cell: ({ ring }) => some(ring.length, 'corner') },
            ],
            zones,
        );
    },
    async form(id) {
        const { version, zones } = await readZones();
        const old = entryOf(zones, id, (zone) => zone.zone_id);
        const others = old ? without(zones, old) : zones;
        const save = async (/** @type {Values[]} */ all) => {
            const body = { version, zones: all.map(({ zone_id: _, ...zone }) => zone) };
            await request('PUT', url('/v1/zones'), { body });
        };
        const when = (/** @type {Values} */ { queue }) => queue;
        const fields = [
            text({ name: 'name', label: 'Name', locked: Boolean(old), hint: 'It cannot change later.' }),
            border({
                name: 'rings',
                label: 'Border of the zone',
                within: true,
                others: others.map(({ name, ring }) => ({ corners: ring, label: name, colour: 'ink-3' })),
            }),
            tick({
                name: 'queue',
                label: 'Drivers queue here',
                hint: 'They get the rides of the zone in the order of their arrival, and no other rides.',
            }),
            quantity({ name: 'grace_s', label: 'They may leave for', unit: 'min', scale: 60, max: 60, when }),
            quantity({
                name: 'refusals',
                label: 'They lose their place after',
                unit: 'refusals',
                min: 1,
                max: 99,
                when,
            }),
        ];
        return {
            title: old?.name ?? 'New zone',
            values: { grace_s: 180, refusals: 1, ...old, rings: old && [old.ring] },
            groups: [{ fields }],
            save({ rings: [ring], ...values }) {
                if (others.some(({ name }) => name === values.name))
                    throw new Invalid('Another zone has this name.', 'name');
                return save(withEntry(/** @type {Values[]} */ (zones), old, { ...old, ...values, ring }));
            },
            removal: old && {
                text: 'Its queue ends. A zone that has a fixed price cannot be removed.',
                run: () => save(others),
            },
        };
    },
};

/** @typedef {{ name: string, address?: string, aliases?: string[], lat: number, lng: number }} Place */

const readPlaces = () => readDocument('places', { places: [] });
/** Two places may have one name. @param {Place} place */
const idOfPlace = ({ name, lat, lng }) => `${name},${lat},${lng}`;

/** @type {Section} */
export const places = {
    title: 'Places',
    about: 'Places that callers name, and the map does not know. Every search shows them first.',
    add: 'New place',
    async list({ link }) {
        /** @type {Place[]} */
        const all = (await readPlaces()).body.places;
        if (!all.length)
            return empty('There is no place of your own yet.', 'Searches find those of the map.');
        return table(
            'Places',
            [
                { name: 'Place', kind: 'main', cell: (place) => link(idOfPlace(place), place.name) },
                { name: 'Address', cell: ({ address }) => address || '–' },
                { name: 'Also called', cell: ({ aliases }) => aliases?.join(', ') || '–' },
            ],
            all.toSorted((a, b) => a.name.localeCompare(b.name)),
        );
    },
    async form(id) {
        const { body, save } = await readPlaces();
        const old = entryOf(body.places, id, idOfPlace);
        const fields = [
            text({ name: 'name', label: 'Name', max: 100 }),
            text({ name: 'address', label: 'Address', optional: true, max: 100 }),
            texts({
                name: 'aliases',
                label: 'Also called',
                optional: true,
                wide: true,
                hint: 'What callers say instead, with commas between: old mill, the mill',
            }),
            position({ name: 'at', label: 'Position of the place' }),
        ];
        return {
            title: old?.name ?? 'New place',
            values: { ...old, at: old && { lat: old.lat, lng: old.lng } },
            groups: [{ fields }],
            save: ({ at, ...values }) =>
                save({ ...body, places: withEntry(body.places, old, { ...values, ...at }) }),
            removal: old && {
                text: 'Searches no longer find it. Bookings keep their address.',
                run: () => save({ ...body, places: without(body.places, old) }),
            },
        };
    },
};

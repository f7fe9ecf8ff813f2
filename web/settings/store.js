// What the settings are stored in: documents, each with the version that was read, and the list of drivers.

/** @import { Child } from '../dom.js' */
/** @import { ListedDriver } from '../dev/types' */
/** @import { Option } from './fields.js' */
/** @import { Form } from './form.js' */

import { get, Refusal, request } from '../api.js';
import { url } from '../url.js';

/**
 * A part of the settings: a list, and the form of one entry or of a new one.
 * @typedef {object} Section
 * @property {string} title
 * @property {string} about
 * @property {string} [add] the label of the button for a new entry
 * @property {(page: Page) => Promise<Child>} list
 * @property {(id: string | null, signal: AbortSignal) => Promise<Form>} [form]
 */
/**
 * `link` opens the form of an id, and `again` reads the list again.
 * @typedef {{ signal: AbortSignal, link: (id: string, label: Child) => Child, again: () => void }} Page
 */
/**
 * `save` replaces the version that was read, or fails.
 * @typedef {{ body: any, save: (body: any) => Promise<void> }} Stored
 */

/** Requests for single records at a time. */
const AT_ONCE = 4;

/** What this tab has saved. Other nodes have a change only after a moment. @type {Map<string, any>} */
const saved = new Map();

/**
 * Reads a document.
 * @param {string} name
 * @param {any} [missing] its body while there is none
 * @returns {Promise<Stored>}
 */
export async function readDocument(name, missing) {
    const path = url('/v1/documents/{name}', { name });
    const read = await get(path).catch((error) => {
        if (error.problem?.code !== 'DOCUMENT_NOT_FOUND') throw error;
        return { version: 0, body: missing };
    });
    const { version, body } = saved.get(name)?.version > read.version ? saved.get(name) : read;
    const save = async (/** @type {any} */ body) =>
        void saved.set(name, await request('PUT', path, { body: { version, body, why: 'in the console' } }));
    return { body, save };
}

/** Returns all cities, by their numbers. @returns {Promise<(Stored & { id: number })[]>} */
export async function readCities() {
    const { documents } = await get(url('/v1/documents'));
    const names = new Set([...documents.map((/** @type {any} */ { name }) => name), ...saved.keys()]);
    const ids = [...names].flatMap((name) => (name.startsWith('city.') ? [Number(name.slice(5))] : []));
    ids.sort((a, b) => a - b);
    return readEach(ids, async (id) => ({ id, ...(await readDocument(`city.${id}`)) }));
}

/** @param {{ id: number, body: any }[]} cities @returns {Option[]} */
export const cityOptions = (cities) => cities.map(({ id, body }) => [id, body.name]);

/** @typedef {{ name: string, label: string, seats?: number, retired?: boolean }} Kind */

/** Returns the classes and the equipment of cars. */
export const readVehicles = () => readDocument('vehicles');

/** Returns those that are not retired. @param {Kind[]} kinds @returns {Option[]} */
export const kindOptions = (kinds) =>
    kinds.flatMap(({ name, label, retired }) => (retired ? [] : [[name, label]]));

/** Returns the text of a value. @param {Option[]} options @param {any} value */
export const labelIn = (options, value) => options.find(([known]) => known === value)?.[1] ?? String(value);

/** Returns all drivers, by name. @param {AbortSignal} signal */
export async function readDrivers(signal) {
    /** @type {ListedDriver[]} */
    const drivers = [];
    let cursor = '';
    do {
        const page = await get(url('/v1/drivers', { limit: 200, cursor }), { signal });
        if (page.partial) throw new Refusal({ detail: 'A part of the cluster does not respond.' });
        drivers.push(...page.drivers);
        cursor = page.next_cursor ?? '';
    } while (cursor);
    return drivers.sort((a, b) => a.name.localeCompare(b.name));
}

/**
 * Reads something for each item, a few at a time.
 * @template T, R
 * @param {T[]} items
 * @param {(item: T) => Promise<R>} read
 */
export async function readEach(items, read) {
    /** @type {R[]} */
    const results = [];
    const left = items.entries();
    const work = async () => {
        for (const [n, item] of left) results[n] = await read(item);
    };
    await Promise.all(Array.from({ length: AT_ONCE }, work));
    return results;
}

/**
 * Returns the entry of a list that a form edits; `undefined` for a new one. Fails if it has gone.
 * @template T
 * @param {T[]} list
 * @param {string | null} id
 * @param {(entry: T) => unknown} idOf
 */
export function entryOf(list, id, idOf) {
    const entry = list.findLast((it) => String(idOf(it)) === id);
    if (id !== null && !entry) throw new Refusal({ detail: 'This entry has been removed or renamed.' });
    return entry;
}

/**
 * Returns a list in which `entry` replaces `old`, or comes last if there is no old one.
 * @template T
 * @param {T[]} list @param {T | undefined} old @param {T} entry
 */
export const withEntry = (list, old, entry) =>
    old ? list.map((it) => (it === old ? entry : it)) : [...list, entry];

/** @template T @param {T[]} list @param {T} old */
export const without = (list, old) => list.filter((it) => it !== old);

/**
 * Returns a name for the API that follows from a label, and is not taken: "Large van" becomes `large_van`.
 * @param {string} label
 * @param {string[]} taken
 * @param {string} joint what stands between the words
 * @param {number} max its greatest length
 */
export function nameFrom(label, taken, joint, max) {
    const plain = label.normalize('NFKD').replace(/\p{M}/gu, '').toLowerCase();
    // A name begins with a letter, and a label may have no Latin one.
    const words = plain.replace(/^[^a-z]+/, '').match(/[a-z0-9]+/g) ?? ['no'];
    const stem = words.join(joint);
    let name = stem.slice(0, max);
    for (let n = 2; taken.some((it) => it.toLowerCase() === name); n += 1)
        name = stem.slice(0, max - String(n).length) + n;
    return name;
}

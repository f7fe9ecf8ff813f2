// Names of people and cities for pages that get only ids, and the time zones and countries of cities.

/** @import { Vehicles } from './dev/types' */

import { get } from './api.js';
import { sentence, setCountry, setZone, words } from './format.js';
import { personUrl, url } from './url.js';

/** Names that the tab keeps. */
const KEPT_MAX = 5_000;
/** Requests for names at a time. */
const AT_ONCE = 4;

/** @type {Map<string, string>} */
const known = new Map();
/** The time zones of cities by their numbers. @type {Map<string, string>} */
const zones = new Map();
/** The borders of cities by their numbers. @type {Map<string, [number, number][][]>} */
const borders = new Map();

/** The names of all documents. A cluster may have no cities. @type {Promise<string[]> | null} */
let documents = null;

/**
 * Returns the name in the record of an id.
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function read(id, signal) {
    const options = { signal, retry_timeout_ms: 0 };
    if (/^(drv|rdr)_/.test(id)) return (await get(personUrl(id, { stale_ok: true }), options)).name;
    documents ??= get(url('/v1/documents')).then((list) =>
        list.documents.map((/** @type {{ name: string }} */ { name }) => name),
    );
    const city = `city.${id}`;
    const names = await documents.catch((error) => {
        documents = null;
        throw error;
    });
    if (!names.includes(city)) return '';
    const { body } = await get(url('/v1/documents/{name}', { name: city }), options);
    const { name, time_zone, rings } = /** @type {any} */ (body);
    borders.set(id, rings);
    if (isZone(time_zone)) zones.set(id, time_zone);
    return name;
}

/** Returns true if the browser knows a time zone. Older ones lack new names. @param {string} timeZone */
function isZone(timeZone) {
    try {
        return Boolean(new Intl.DateTimeFormat(undefined, { timeZone }));
    } catch {
        return false;
    }
}

/**
 * Returns the name of a person, or of the city with a number. Empty if it is not known.
 * @param {string | number | null | undefined} id
 */
export const nameOf = (id) => known.get(String(id)) ?? '';

/**
 * Returns the time zone of a city whose name is known. Without one, times are those of the browser.
 * @param {number | undefined} city
 */
export const zoneOf = (city) => zones.get(String(city));

/** The key under which the browser keeps the city that was last open at the desk. */
export const DESK_CITY = 'hansom.city';

/**
 * Lets the console use the units, clock, dates and time zone of the desk's city. A failure leaves them as
 * they are.
 */
export async function readCountry() {
    const path = url('/v1/city', { city_id: Number(localStorage.getItem(DESK_CITY)) || null });
    const city = await get(path, { retry_timeout_ms: 0, response_timeout_ms: 2_000 }).catch(() => null);
    if (!city) return;
    setCountry(city.country);
    setZone(city.time_zone && isZone(city.time_zone) ? city.time_zone : undefined);
}

/** Returns the currency of the standard tariff, which applies without cities. @returns {Promise<string>} */
export const readCurrency = async () =>
    /** @type {any} */ (await get(url('/v1/policy'))).policy.tariff.currency;

/** Returns the rings of a city whose name is known, or else none. @param {number} city */
export const borderOf = (city) => borders.get(String(city)) ?? [];

/** How long a call sign is shown before it is read again, in milliseconds. */
const SIGN_KEPT_MS = 300_000;
/**
 * The call signs of cars by their drivers, and when they were requested.
 * @type {Map<string, { text: string, at: number }>}
 */
const signs = new Map();
let signsPending = 0;

/**
 * Returns the call sign of a driver's car; empty if it has none, or if it is not known yet. Positions carry
 * no text, so it is read from the driver's record.
 * @param {string} driver
 * @param {() => void} loaded called when a sign has arrived
 */
export function signOf(driver, loaded) {
    const { text = '', at = -Infinity } = signs.get(driver) ?? {};
    const now = performance.now();
    if (now - at < SIGN_KEPT_MS || signsPending >= AT_ONCE / 2) return text;
    if (signs.size > KEPT_MAX) signs.clear();
    const entry = { text, at: now };
    signs.set(driver, entry);
    signsPending += 1;
    void get(url('/v1/drivers/{id}', { id: driver, stale_ok: true }))
        .then(({ vehicle }) => (entry.text = vehicle.call_sign ?? ''))
        .catch(() => {})
        .finally(() => {
            signsPending -= 1;
            loaded();
        });
    return text;
}

/** @param {string} id @param {string} name */
export const remember = (id, name) => void known.set(id, name);

/**
 * Reads the names that are not known yet. Names that cannot be read stay empty until the next call.
 * Fails when the signal ends, so that a page that was left draws nothing more.
 * @param {Iterable<string | number | null | undefined>} ids
 * @param {AbortSignal} signal
 */
export async function loadNames(ids, signal) {
    if (known.size > KEPT_MAX) known.clear();
    const missing = [...new Set([...ids].filter((id) => id !== null && id !== undefined).map(String))].filter(
        (id) => !known.has(id),
    );
    const work = async () => {
        for (let id = missing.pop(); id && !signal.aborted; id = missing.pop()) {
            const name = await read(id, signal).catch(() => '');
            if (name && !signal.aborted) known.set(id, name);
        }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, work));
    signal.throwIfAborted();
}

/**
 * The firm's words for its classes and capabilities, by their names in the API.
 * @type {Map<string, string>}
 */
const labels = new Map();

/** @param {Vehicles} vehicles */
export function learnLabels({ classes, capabilities = [] }) {
    for (const { name, label } of [...classes, ...capabilities]) labels.set(name, label);
}

/** Returns the word for a class or a capability. @param {string} name */
export const labelOf = (name) => labels.get(name) ?? sentence(words(name));

/** Reads the firm's words for its classes, so that all pages use the same. */
export const readLabels = () => get(url('/v1/vehicles'), { retry_timeout_ms: 0 }).then(learnLabels, () => {});

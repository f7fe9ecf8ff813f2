// Texts for times, lengths, amounts and ids.

import { locale, t } from './texts.js';

/** @import { Country } from './dev/types' */

const MINUTE = 60;
const HOUR = 3_600;
const DAY = 86_400;
const FOOT_M = 0.3048;
const MILE_M = 1_609.344;

const whole = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const tenth = new Intl.NumberFormat(locale, { maximumFractionDigits: 1 });
const tenths = new Intl.NumberFormat(locale, { minimumFractionDigits: 1, maximumFractionDigits: 1 });

/**
 * The country whose forms the page uses; `null` until it is known, or if the city names none.
 * @type {Country | null}
 */
export let country = null;

/** @param {Country | null | undefined} next */
export const setCountry = (next) => void (country = next ?? null);

/**
 * The time zone of the console's city. Until it is known, times are the browser's.
 * @type {string | undefined}
 */
let cityZone;

/** @param {string | undefined} zone */
export const setZone = (zone) => void (cityZone = zone);

/** Returns true if a country writes the month before the day. @param {Country | null} [place] */
export const isMonthFirst = (place = country) => !!place?.date_pattern.startsWith('m');

/** @param {number} value */
export const number = (value) => whole.format(value);

/** Returns a count with its noun. @param {number} count @param {string} one @param {string} [many] */
export const some = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`;

/** @param {number} share 0 to 1 */
export const percent = (share) => `${whole.format(share * 100)} %`;

/**
 * Returns a duration in its two largest units: `41 s`, `3 min`, `1 h 20 min`.
 * @param {number} seconds
 */
export function duration(seconds) {
    const s = Math.max(0, seconds);
    if (s >= 0.05 && s < 10 && s % 1 !== 0) return `${tenths.format(s)} s`;
    if (Math.round(s) < 100) return `${Math.round(s)} s`;
    if (s < HOUR) return `${Math.round(s / MINUTE)} min`;
    if (s < DAY) {
        const minutes = Math.floor((s % HOUR) / MINUTE);
        return `${Math.floor(s / HOUR)} h${minutes ? ` ${minutes} min` : ''}`;
    }
    const days = Math.floor(s / DAY);
    return days === 1 ? t('1 day') : t('{count} days', { count: days });
}

/** @param {number} ms */
export const milliseconds = (ms) => (ms < 1_000 ? `${whole.format(ms)} ms` : duration(ms / 1_000));

/** Returns the length of a unit of distance, in metres. @param {string | undefined} unit `km` or `mi` */
export const metresOf = (unit) => (unit === 'mi' ? MILE_M : 1_000);

/** Returns a distance in the unit of the country. @param {number} metres */
export function distance(metres) {
    const unit = country?.distance_unit ?? 'km';
    const length = metres / metresOf(unit);
    if (unit === 'km' && length < 1) return `${whole.format(metres)} m`;
    if (length < 0.1) return `${whole.format(metres / FOOT_M)} ft`;
    return `${(length < 100 ? tenth : whole).format(length)} ${unit}`;
}

/**
 * Returns the length of a ride to a tenth of the unit, for paper.
 * @param {number} metres
 * @param {Country | null} place
 */
export function lengthOfRide(metres, place) {
    const unit = place?.distance_unit ?? 'km';
    return `${tenths.format(metres / metresOf(unit))} ${unit}`;
}

/**
 * Formats a time with the clock of a country. In English, the country also orders day and month, because the
 * browser may be set up for another one.
 * @param {number} ms since 1970
 * @param {Intl.DateTimeFormatOptions} options
 * @param {Country | null} [place]
 */
export function moment(ms, options, place = country) {
    if (!place) return new Date(ms).toLocaleString(locale, options);
    const english = isMonthFirst(place) ? 'en-US' : 'en-GB';
    const hourCycle = place.clock_hours === 12 ? 'h12' : 'h23';
    return new Date(ms).toLocaleString(locale ?? english, { ...options, hourCycle });
}

/**
 * Returns the time of day, with the date if it is not today, and with the year if it is another.
 * @param {number} ms since 1970
 * @param {string} [timeZone]
 */
export function time(ms, timeZone = cityZone) {
    const [at, now] = [new Date(ms), new Date()];
    const clock = moment(ms, { timeStyle: 'medium', hourCycle: 'h23', timeZone });
    const day = (/** @type {Date} */ date) => date.toLocaleDateString('sv', { timeZone });
    if (day(at) === day(now)) return clock;
    const year = day(at).slice(0, 4) === day(now).slice(0, 4) ? undefined : 'numeric';
    const date = moment(ms, { day: 'numeric', month: 'short', year, timeZone });
    return `${date}, ${clock}`;
}

/**
 * Returns date and time to the minute, for paper.
 * @param {number} ms since 1970
 * @param {string} [timeZone]
 * @param {Country | null} [place]
 */
export const dateAndTime = (ms, timeZone = cityZone, place = country) =>
    moment(ms, { dateStyle: 'medium', timeStyle: 'short', hourCycle: 'h23', timeZone }, place);

/** @param {number} ms since 1970 @param {number} [now] */
export const ago = (ms, now = Date.now()) => `${duration(Math.max(0, Math.round((now - ms) / 1_000)))} ago`;

/**
 * The currencies without two decimal places, as in `Currency::decimals`. Browsers have other
 * numbers, such as 0 for IDR.
 * @type {[number, string][]}
 */
const DECIMALS = [
    [0, 'BIF CLP DJF GNF ISK JPY KMF KRW MGA PYG RWF UGX VND VUV XAF XOF XPF'],
    [3, 'BHD IQD JOD KWD LYD OMR TND'],
];

/** @param {string | null | undefined} currency */
const decimalsOf = (currency) => DECIMALS.find(([, names]) => names.includes(currency ?? ''))?.[0] ?? 2;

/**
 * Returns an amount in minor units as people type it: `1234` as `12.34`.
 * @param {number} minor
 * @param {string} currency
 */
export function typed(minor, currency) {
    const decimals = decimalsOf(currency);
    return (minor / 10 ** decimals).toFixed(decimals);
}

/**
 * Returns an amount that was typed in minor units. `null` if it has letters, thousands separators or
 * too many decimal places.
 * @param {string} text
 * @param {string} currency
 */
export function minorOf(text, currency) {
    const decimals = decimalsOf(currency);
    // Some currencies have three decimals, but `5,000` may still mean five thousand.
    if (/^[1-9]\d{0,2},\d{3}$/.test(text.trim())) return null;
    const [, units, part = ''] = /^(\d{1,9})(?:[.,](\d+))?$/.exec(text.trim()) ?? [];
    return units === undefined || part.length > decimals ? null : Number(units + part.padEnd(decimals, '0'));
}

/**
 * Returns an amount in minor units as money.
 * @param {number} minor
 * @param {string | null | undefined} currency ISO 4217
 */
export function money(minor, currency) {
    const decimals = decimalsOf(currency);
    try {
        const format = new Intl.NumberFormat(locale, {
            style: 'currency',
            currency: currency ?? '',
            minimumFractionDigits: decimals,
            maximumFractionDigits: decimals,
        });
        return format.format(minor / 10 ** decimals);
    } catch {
        return `${whole.format(minor)} ${currency ?? ''}`;
    }
}

/**
 * Returns a constant of the API as words: `WHEELCHAIR_RAMP` as `wheelchair ramp`.
 * @param {string} name
 */
export const words = (name) => name.toLowerCase().replaceAll('_', ' ');

/** @param {string} text */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The page of each kind of id. @type {Record<string, string>} */
const PAGES = { bkg: 'bookings', trp: 'trips', drv: 'drivers', rdr: 'riders', sos: 'emergencies' };

/** Returns the address of an id's page; `null` if the text is no id. @param {string} text */
export function pageOf(text) {
    const id = text.trim();
    const [, kind] = /^([a-z]{3})_[0-9a-z]{13,26}$/i.exec(id) ?? [];
    const page = kind && PAGES[kind.toLowerCase()];
    return page ? `#/${page}/${id}` : null;
}

// Reads the time of a pickup as a dispatcher types it, and writes times as the desk shows them.

import { country, isMonthFirst, moment } from '../format.js';
import { DAY_MS, isSecondPass, local, offsetIfRepeated } from '../zones.js';

const MINUTE_MS = 60_000;
/** How many days ahead staff may book. */
export const DAYS_MAX = 366;
/** A date that is more days ahead is shown with its year. */
const DAYS_WITHOUT_YEAR = 300;
const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];
const MONTHS = 'january february march april may june july august september october november december'.split(
    ' ',
);
/** Hour, minute, and the letter of AM or PM. */
const TIME = String.raw`(\d\d?)(?:[:.]?([0-5]\d))?(?: ?([ap])\.?(?:m\.?)?)?`;
const PICKUP = new RegExp(String.raw`^(?:(.+?),? +(?:at +)?)?${TIME} ?([+-][01]\d:[0-5]\d)?$`);
const SERIES = /^([a-z, -]+) (\d.*?) +(?:from +(.+?) +)?until +(.+)$/;

/**
 * Returns the time of day as the country writes it: `06:30` or `6:30 AM`.
 * @param {number} ms
 * @param {string | undefined} timeZone
 */
export function clock(ms, timeZone) {
    const time = local(ms, timeZone).slice(-5);
    if (country?.clock_hours !== 12) return time;
    const hour = Number(time.slice(0, 2));
    return `${hour % 12 || 12}${time.slice(2)} ${hour < 12 ? 'AM' : 'PM'}`;
}

/** Returns an evening and two dates as a dispatcher of this country types them, for hints. */
export function examples() {
    const pattern = country?.date_pattern ?? 'd.m.y';
    /** @type {(day: number, month: number) => string} */
    const date = (day, month) =>
        pattern.startsWith('y')
            ? `${MONTHS[month - 1]?.slice(0, 3)} ${day}`
            : pattern
                  .replaceAll('-', '/')
                  .replace(/\/?y/, '')
                  .replace('d', String(day))
                  .replace('m', String(month));
    return {
        evening: country?.clock_hours === 12 ? '6:30 pm' : '18:30',
        day: date(24, 12),
        lastDay: date(31, 1),
    };
}

/** Returns the date, as in `2030-05-17`. @param {number} ms @param {string | undefined} timeZone */
export const dateOf = (ms, timeZone) => local(ms, timeZone).slice(0, 10);

/**
 * Returns a time as a dispatcher says it: `tomorrow at 06:30`.
 * @param {number} ms
 * @param {number} now
 * @param {string | undefined} timeZone
 */
export function dayAndTime(ms, now, timeZone) {
    const which = `, ${isSecondPass(ms, timeZone) ? 'after' : 'before'} the clocks go back`;
    return `${dayOf(ms, now, timeZone)} at ${clock(ms, timeZone)}${offsetIfRepeated(ms, timeZone) && which}`;
}

/**
 * Returns the day of a time in words: `today`, `tomorrow` or `Friday 17 May`.
 * @param {number} ms
 * @param {number} now
 * @param {string | undefined} timeZone
 * @param {'long' | 'short'} [length] of the names of day and month
 */
export function dayOf(ms, now, timeZone, length = 'long') {
    const day = midnight(ms, timeZone);
    const near = ['yesterday', 'today', 'tomorrow'][(day - midnight(now, timeZone)) / DAY_MS + 1];
    const parts = /** @type {const} */ ({ weekday: length, day: 'numeric', month: length, timeZone: 'UTC' });
    // A time that has just passed on today's date means next year, which must stand out.
    const year = day - now > DAYS_WITHOUT_YEAR * DAY_MS ? 'numeric' : undefined;
    return (
        near ??
        (country
            ? moment(day, { ...parts, year })
            : new Date(day).toLocaleDateString('en-GB', { ...parts, year }))
    );
}

/**
 * Returns the local date of a time as a midnight in UTC, where all days have the same length.
 * @param {number} ms
 * @param {string | undefined} timeZone
 */
const midnight = (ms, timeZone) => Date.parse(dateOf(ms, timeZone));

/**
 * Returns the `pickup_at` of a booking: `undefined` for a ride at once, and `null` if the text is no time.
 * The text is `+45` for minutes from now, or a time such as `6:30`, `0630`, `18` or `5:30 pm`. A day may
 * stand before it: `tomorrow`, `fri`, `24.12.`, `12/24`, `dec 24` or `2030-05-17`. An incomplete date means
 * the next such one. An offset from UTC may follow, as in `1:30+01:00`.
 * @param {string} text
 * @param {number} now
 * @param {string | undefined} timeZone of the city. The node then checks for changes of the clocks.
 * @returns {string | null | undefined}
 */
export function pickupAt(text, now, timeZone) {
    const typed = text.trim().toLowerCase();
    if (typed === '' || typed === 'now') return undefined;
    const [, ahead] = /^\+ ?(\d{1,4})$/.exec(typed) ?? [];
    if (ahead) return new Date((Math.ceil(now / MINUTE_MS) + Number(ahead)) * MINUTE_MS).toISOString();
    const [, day = '', digits, minute = '00', half, offset = ''] = PICKUP.exec(typed) ?? [];
    const [least, most] = half ? [1, 12] : [0, 23];
    if (!(Number(digits) >= least && Number(digits) <= most)) return null;
    const hour = half ? (Number(digits) % 12) + (half === 'p' ? 12 : 0) : Number(digits);
    const time = `${String(hour).padStart(2, '0')}:${minute}`;
    const today = midnight(now, timeZone);
    const isPast = offset
        ? Date.parse(`${dateOf(now, timeZone)}T${time}${offset}`) < now
        : time < local(now, timeZone).slice(-5);
    for (let days = day === 'today' || !isPast ? 0 : 1; days <= DAYS_MAX; days += 1) {
        const date = new Date(today + days * DAY_MS);
        if (!names(day, date, days)) continue;
        const at = `${date.toISOString().slice(0, 10)}T${time}${offset}`;
        return timeZone ? at : new Date(at).toISOString();
    }
    return null;
}

/**
 * Puts a date before a text that has only a time of day. Other texts stay as they are.
 * @param {string} text
 * @param {string} date
 */
export function onDay(text, date) {
    const [whole, day] = PICKUP.exec(text.trim().toLowerCase()) ?? [];
    return whole && !day ? `${date} ${text}` : text;
}

/**
 * Returns the `pickup_at` of each ride that a text names: none for a ride at once, and `null` if the text is
 * no time. Besides what {@link pickupAt} reads, it may be a series: `mon-fri 7:30 until 31.1.`, or
 * `mon,thu 7:30 from 7.1. until 31.1.`.
 * @param {string} text
 * @param {number} now
 * @param {string | undefined} timeZone
 * @returns {string[] | null}
 */
export function pickupsAt(text, now, timeZone) {
    const series = SERIES.exec(text.trim().toLowerCase());
    if (!series) {
        const at = pickupAt(text, now, timeZone);
        return at === null ? null : at ? [at] : [];
    }
    const [, list = '', time, from = '', until = ''] = series;
    const weekdays = weekdaysOf(list);
    const today = midnight(now, timeZone);
    const dates = Array.from({ length: DAYS_MAX + 1 }, (_, days) => new Date(today + days * DAY_MS));
    const first = dates.findIndex((date, days) => names(from, date, days));
    const last = dates.findIndex((date, days) => days >= first && names(until, date, days));
    if (!weekdays || first < 0) return null;
    const times = dates
        .slice(first, last + 1)
        .filter((date) => weekdays.includes(date.getUTCDay()))
        .flatMap((date) => pickupAt(`${date.toISOString().slice(0, 10)} ${time}`, now, timeZone) ?? []);
    return times.length ? times : null;
}

/** Reads `mon-wed,fri` as the numbers of these days; `null` if it is no such list. @param {string} list */
function weekdaysOf(list) {
    const numberOf = (/** @type {string} */ name) =>
        WEEKDAYS.findIndex((day) => name.length >= 3 && day.startsWith(name));
    const ranges = list.split(',').map((range) => range.split('-').map((name) => numberOf(name.trim())));
    if (ranges.some((range) => range.length > 2 || range.includes(-1))) return null;
    return ranges.flatMap(([first = 0, last = first]) =>
        Array.from({ length: ((last - first + 7) % 7) + 1 }, (_, n) => (first + n) % 7),
    );
}

/**
 * Returns true if a text names a date.
 * @param {string} text
 * @param {Date} date
 * @param {number} days from today to the date
 */
function names(text, date, days) {
    const { day, month, year } = partsOf(text) ?? {};
    const isYear = !year || String(date.getUTCFullYear()).endsWith(year);
    if (day) return day === date.getUTCDate() && month === date.getUTCMonth() + 1 && isYear;
    const words = [WEEKDAYS[date.getUTCDay()], ['today', 'tomorrow'][days]];
    const isWord = text.length >= 3 && words.some((word) => word?.startsWith(text));
    return text === '' || isWord || text === date.toISOString().slice(0, 10);
}

/**
 * Reads a date such as `dec 24`, `24th december` or `12/24/2030`. The country orders the digits. Without a
 * country, `1/5` could be two dates, so only points count, with the day first. Countries that write the year
 * first have no common order without it, and need the name of the month.
 * @param {string} text
 */
function partsOf(text) {
    const [, first, joint, second, year] = /^(\d\d?)([./])(\d\d?)(?:\2(\d\d|\d{4})?)?$/.exec(text) ?? [];
    if (first && (country ? !country.date_pattern.startsWith('y') : joint === '.')) {
        const [day, month] = isMonthFirst() ? [second, first] : [first, second];
        return { day: Number(day), month: Number(month), year };
    }
    const [, before, day, after] =
        /^(?:([a-z]{3,})\.? )?(\d\d?)(?:st|nd|rd|th)?(?: ([a-z]{3,})\.?)?$/.exec(text) ?? [];
    const name = before && after ? undefined : (before ?? after);
    const month = name ? MONTHS.findIndex((it) => it.startsWith(name)) + 1 : 0;
    return month ? { day: Number(day), month, year: undefined } : null;
}

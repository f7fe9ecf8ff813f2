// Reads the time of a pickup as a dispatcher types it, and writes times as the desk shows them.

import { DAY_MS, isSecondPass, local, offsetIfRepeated } from '../zones.js';

const MINUTE_MS = 60_000;
/** How many days ahead staff may book. */
export const DAYS_MAX = 366;
const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];

/** Returns the time of day, as in `06:30`. @param {number} ms @param {string | undefined} timeZone */
export const clock = (ms, timeZone) => local(ms, timeZone).slice(-5);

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
    return near ?? new Date(day).toLocaleDateString('en-GB', parts);
}

/**
 * Returns the local date of a time as a midnight in UTC, where all days have the same length.
 * @param {number} ms
 * @param {string | undefined} timeZone
 */
const midnight = (ms, timeZone) => Date.parse(dateOf(ms, timeZone));

/**
 * Returns the `pickup_at` of a booking: `undefined` for a ride at once, and `null` if the text is no time.
 * The text is `+45` for minutes from now, or a time such as `6:30`, `0630` or `18`. A day may stand
 * before it: `tomorrow`, `fri`, `24.12.` or `2030-05-17`. An incomplete date means the next such one.
 * An offset from UTC may follow, as in `1:30+01:00`.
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
    const [, day = '', hour, minute = '00', offset = ''] =
        /^(?:(\S+) +)?(\d\d?)(?:[:.]?([0-5]\d))? ?([+-][01]\d:[0-5]\d)?$/.exec(typed) ?? [];
    if (hour === undefined || Number(hour) > 23) return null;
    const time = `${hour.padStart(2, '0')}:${minute}`;
    const today = midnight(now, timeZone);
    const isPast = offset
        ? Date.parse(`${dateOf(now, timeZone)}T${time}${offset}`) < now
        : time < clock(now, timeZone);
    for (let days = day === 'today' || !isPast ? 0 : 1; days <= DAYS_MAX; days += 1) {
        const date = new Date(today + days * DAY_MS);
        if (!names(day, date, days)) continue;
        const at = `${date.toISOString().slice(0, 10)}T${time}${offset}`;
        return timeZone ? at : new Date(at).toISOString();
    }
    return null;
}

/**
 * Returns the `pickup_at` of each ride that a text names: none for a ride at once, and `null` if the text is no
 * time. Besides what {@link pickupAt} reads, it may be a series: `mon-fri 7:30 until 31.1.`, or
 * `mon,thu 7:30 from 7.1. until 31.1.`.
 * @param {string} text
 * @param {number} now
 * @param {string | undefined} timeZone
 * @returns {string[] | null}
 */
export function pickupsAt(text, now, timeZone) {
    const series = /^([a-z, -]+) ([\d:.]+) +(?:from +(\S+) +)?until +(\S+)$/.exec(text.trim().toLowerCase());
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
    const [, day, month] = /^(\d\d?)\.(\d\d?)\.?$/.exec(text) ?? [];
    if (day) return Number(day) === date.getUTCDate() && Number(month) === date.getUTCMonth() + 1;
    const words = [WEEKDAYS[date.getUTCDay()], ['today', 'tomorrow'][days]];
    const isWord = text.length >= 3 && words.some((word) => word?.startsWith(text));
    return text === '' || isWord || text === date.toISOString().slice(0, 10);
}

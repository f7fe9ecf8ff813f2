// The fields for the hours and the dates of a price. They read what people type, and give what rules take.

/** @import { About } from './fields.js' */

import { Invalid, line } from './fields.js';

const DAYS = ['monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday'];
const MONTHS = 'January February March April May June July August September October November December'.split(
    ' ',
);
const TIME = String.raw`(\d\d?)(?:[:.](\d\d))? ?(am|pm)?`;
const HOURS = new RegExp(String.raw`^([a-z,-]*) ?(?:${TIME}-${TIME})?$`);

/**
 * Returns the place of the name that begins with a word, or -1.
 * @param {string[]} names
 * @param {string} word
 */
const placeOf = (names, word) =>
    names.findIndex((name) => word.length >= 3 && name.toLowerCase().startsWith(word.toLowerCase()));

/**
 * Reads `Sat, Sun` or `22:00 - 06:00`, and returns `sat,sun 00:00-24:00` or `22:00-06:00`.
 * @param {string} text
 */
export function hoursOf(text) {
    const wrong = new Invalid('Write hours such as 22:00-06:00, days such as Sat, Sun, or both.');
    const tight = text
        .toLowerCase()
        .replace(/\s*(?:\p{Dash}|\bto\b)\s*/gu, '-')
        .replace(/\s*,\s*/g, ',');
    const [whole, list = '', ...span] = HOURS.exec(tight) ?? [];
    if (!whole) throw wrong;
    const days = list.replace(/,$/, '').replace(/[a-z]+/g, (word) => {
        const day = DAYS[placeOf(DAYS, word)];
        if (!day) throw wrong;
        return day.slice(0, 3);
    });
    const clock = (/** @type {(string | undefined)[]} */ [digits, minute = '00', half]) => {
        const hour = half ? (Number(digits) % 12) + (half === 'pm' ? 12 : 0) : Number(digits);
        return `${String(hour).padStart(2, '0')}:${minute}`;
    };
    return `${days} ${span[0] ? `${clock(span.slice(0, 3))}-${clock(span.slice(3))}` : '00:00-24:00'}`.trim();
}

/**
 * Reads `24 Dec`, `March 28 2027` or `2027-03-28`. Digits alone could have either order.
 * @param {string} text
 */
export function dateOf(text) {
    if (/^\d{4}-\d\d-\d\d$/.test(text)) return text;
    const [, before, day = '', after, year] =
        /^(?:([a-z]+)\.? )?(\d\d?)(?:st|nd|rd|th|\.)?(?: ([a-z]+)\.?)?(?: (\d{4}))?$/i.exec(text) ?? [];
    const month = placeOf(MONTHS, before ?? after ?? '') + 1;
    if (!month) throw new Invalid(`Write “${text}” with the name of its month, such as 24 Dec.`);
    return [year, String(month).padStart(2, '0'), day.padStart(2, '0')].filter(Boolean).join('-');
}

/** Returns a date of a rule as people write it. @param {string} date */
export function dateText(date) {
    const [day, month, year] = date.split('-').reverse();
    return [Number(day), MONTHS[Number(month) - 1]?.slice(0, 3), year].filter(Boolean).join(' ');
}

/** @param {About} about */
export const hoursField = (about) => line(about, { parse: hoursOf });

/** @param {About} about */
export const datesField = (about) =>
    line(about, {
        parse: (text) =>
            text
                .split(/[,;]/)
                .flatMap((part) => part.trim() || [])
                .map(dateOf),
        format: (dates) => dates.map(dateText).join(', '),
    });

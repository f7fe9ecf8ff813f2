// Converts between moments and the clocks of a time zone, which skip or repeat an hour when they change.

const MINUTE_MS = 60_000;
export const DAY_MS = 86_400_000;

/** Formats by time zone. Creating one takes a hundred times as long as using it. */
const formats = new Map();

/**
 * Returns the date and the time on the clocks of a zone, as in `2030-05-17 06:30`.
 * @param {number} ms since 1970
 * @param {string | undefined} timeZone that of the browser by default
 * @returns {string}
 */
export function local(ms, timeZone) {
    if (!formats.has(timeZone))
        formats.set(
            timeZone,
            new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'short', timeZone }),
        );
    return formats.get(timeZone).format(ms);
}

/** Reads a local time as if it were UTC. @param {string} text */
const asUtc = (text) => Date.parse(`${text.replace(' ', 'T')}Z`);

/** @param {number} ms @param {string | undefined} timeZone */
const offsetMs = (ms, timeZone) => asUtc(local(ms, timeZone)) - Math.floor(ms / MINUTE_MS) * MINUTE_MS;

/**
 * Returns the moments at which the clocks show a time, in order: none if they skip it, and two if they repeat
 * it.
 * @param {string} text such as `2030-05-17T06:30`. With an offset, it names one moment.
 * @param {string | undefined} timeZone
 */
export function momentsOf(text, timeZone) {
    const shown = asUtc(text);
    if (Number.isNaN(shown)) return [Date.parse(text)];
    const candidates = [shown - DAY_MS, shown + DAY_MS].map((near) => shown - offsetMs(near, timeZone));
    return [...new Set(candidates)].filter((ms) => asUtc(local(ms, timeZone)) === shown);
}

/**
 * Returns the offset from UTC, such as `+01:00`, if the clocks show this time twice. Otherwise it is empty.
 * @param {number} ms
 * @param {string | undefined} timeZone
 */
export function offsetIfRepeated(ms, timeZone) {
    if (momentsOf(local(ms, timeZone), timeZone).length < 2) return '';
    const offset = offsetMs(ms, timeZone);
    return (offset < 0 ? '-' : '+') + new Date(Math.abs(offset)).toISOString().slice(11, 16);
}

/**
 * Returns true if the clocks have shown this time before.
 * @param {number} ms
 * @param {string | undefined} timeZone
 */
export const isSecondPass = (ms, timeZone) => ms >= (momentsOf(local(ms, timeZone), timeZone)[1] ?? Infinity);

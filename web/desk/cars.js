// The cars on duty in the desk's city: their number, and a list that opens on request. The map has only the
// cars in its view.

/** @import { ListedDriver } from '../dev/types' */

import { get, sleep } from '../api.js';
import { h, show } from '../dom.js';
import { glyph } from '../icons.js';
import { duration, number } from '../format.js';
import { seen } from '../sight.js';
import { url } from '../url.js';

/** How often the cars are read, in milliseconds. */
const POLL_INTERVAL_MS = 5_000;
/** The most cars of each state that are read. The page Drivers has more. */
const CARS_MAX = 200;

/**
 * Returns the list, which keeps itself up to date.
 * @param {number} city 0 in a cluster without cities
 * @param {(booking: string) => void} choose
 * @param {AbortSignal} signal
 */
export function carList(city, choose, signal) {
    const [summary, list] = [h('summary', 'Cars'), h('ul', { tabindex: 0, 'aria-label': 'Cars on duty' })];
    const element = h('details', { class: 'panel cars' }, summary, list);
    async function update() {
        const [free, busy] = await Promise.all([read('online', city, signal), read('on_trip', city, signal)]);
        const count = (/** @type {(typeof free)[]} */ ...parts) =>
            number(parts.flatMap(({ cars }) => cars).length) + (parts.some((it) => it.hasMore) ? '+' : '');
        show(summary, glyph('F'), `${count(free)} free`, h('small', `of ${count(free, busy)} on duty`));
        const rows = [...free.cars, ...busy.cars].map((car) => row(car, choose));
        show(list, ...(rows.length ? rows : [h('li', 'No car is on duty.')]));
    }
    async function poll() {
        for (;;) {
            await update().catch(() => show(summary, 'The cars could not be read'));
            await sleep(POLL_INTERVAL_MS, signal);
            await seen(signal);
        }
    }
    poll().catch((error) => signal.aborted || reportError(error));
    return element;
}

/**
 * Reads the cars in one state. Those that have had it for longest come first.
 * @param {'online' | 'on_trip'} state
 * @param {number} city
 * @param {AbortSignal} signal
 */
async function read(state, city, signal) {
    const path = url('/v1/drivers', { state, city: city || null, limit: CARS_MAX });
    /** @type {ListedDriver[]} */
    const cars = [];
    let [cursor, partial] = ['', false];
    do {
        const page = await get(path.after(cursor), { signal });
        cars.push(...page.drivers);
        cursor = page.next_cursor ?? '';
        partial ||= page.partial;
    } while (cursor && cars.length < CARS_MAX);
    cars.sort((a, b) => (a.since_ms ?? 0) - (b.since_ms ?? 0));
    return { cars, hasMore: partial || cursor !== '' };
}

/** @param {ListedDriver} car @param {(booking: string) => void} choose */
function row({ driver_id, name, status, call_sign, plate, since_ms, booking_id }, choose) {
    const isFree = status === 'online';
    const waited = since_ms ? duration(Math.max(0, Math.round((Date.now() - since_ms) / 1_000))) : '';
    return h(
        'li',
        { key: driver_id },
        glyph(isFree ? 'F' : 'R'),
        h('b', call_sign || plate),
        h('a', { href: `#/drivers/${driver_id}` }, name),
        !isFree && booking_id
            ? h('button', { type: 'button', onclick: () => choose(booking_id) }, 'Show job')
            : h('small', `free ${waited}`),
    );
}

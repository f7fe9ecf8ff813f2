// The chart of the service in some days: the rides that were served and lost, and how long riders waited.

/** @import { DaybookTotal } from '../dev/types' */

import { h } from '../dom.js';
import { duration, number } from '../format.js';
import { card } from '../ui.js';
import { dateText, sum } from './report-parts.js';

/**
 * Returns the wait that a share of riders have not exceeded, in seconds; 0 if no car has arrived.
 * @param {DaybookTotal[]} hours
 * @param {number} share
 * @returns {number}
 */
export function percentile(hours, share) {
    const waits = hours.flatMap((hour) => Object.entries(hour.waits ?? {}));
    let left = share * sum(waits, ([, count]) => count);
    for (const [seconds, count] of waits.sort(([a], [b]) => Number(a) - Number(b))) {
        left -= count;
        if (left <= 0) return Number(seconds);
    }
    return 0;
}

/**
 * @param {string} label
 * @param {DaybookTotal[]} hours
 */
function columnOf(label, hours) {
    const [served, lost] = [sum(hours, (it) => it.completed), sum(hours, (it) => it.cancelled + it.expired)];
    return { label, served, lost, p50: percentile(hours, 0.5), p90: percentile(hours, 0.9) };
}

/**
 * @param {string} title
 * @param {ReturnType<typeof columnOf>[]} columns
 * @returns {HTMLElement}
 */
function chart(title, columns) {
    const most = Math.max(1, ...columns.map((it) => it.served + it.lost));
    const longest = Math.max(1, ...columns.map((it) => it.p90));
    const column = (/** @type {typeof columns[0]} */ { label, served, lost, p50, p90 }) => {
        const waits = p90 ? `, half waited up to ${duration(p50)}, nine in ten up to ${duration(p90)}` : '';
        const text = `${label}: ${number(served)} served, ${number(lost)} lost${waits}`;
        const vars = { '--served': served / most, '--lost': lost / most };
        return h(
            'div',
            { role: 'img', title: text, 'aria-label': text, vars },
            h('i', { class: 'lost' }),
            h('i', { class: 'served' }),
            p90 ? h('i', { class: 'p90', vars: { '--wait': p90 / longest } }) : null,
            p90 ? h('i', { class: 'p50', vars: { '--wait': p50 / longest } }) : null,
            h('span', label),
        );
    };
    const key = (/** @type {string} */ kind, /** @type {string} */ text) =>
        h('span', h('i', { class: kind }), text);
    return card(
        title,
        h('div', { class: 'service-chart' }, ...columns.map(column)),
        h(
            'p',
            { class: 'service-key' },
            key('served', 'Served'),
            key('lost', 'Cancelled or without a driver'),
            key('p50', 'Median wait'),
            key('p90', 'Wait of nine in ten'),
            h('span', `The top is ${number(most)} rides, or ${duration(longest)}.`),
        ),
    );
}

/**
 * Returns a chart by the hour of the day, and for several days also one by day.
 * @param {DaybookTotal[]} hours
 * @param {string[]} dates
 * @returns {HTMLElement[]}
 */
export function serviceCharts(hours, dates) {
    const byHour = Array.from({ length: 24 }, (_, n) => {
        const hour = String(n).padStart(2, '0');
        return columnOf(
            hour,
            hours.filter(({ key }) => key.endsWith(hour)),
        );
    });
    const byDay = dates.map((date) =>
        columnOf(
            dateText(date, { day: 'numeric' }),
            hours.filter(({ key }) => key.startsWith(date)),
        ),
    );
    return [chart('Rides by hour', byHour), ...(dates.length > 1 ? [chart('Rides by day', byDay)] : [])];
}

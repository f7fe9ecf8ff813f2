// Long lists are drawn a page at a time. A browser needs seconds to lay out thousands of rows.

/** @import { Child } from './dom.js' */

import { h, show } from './dom.js';
import { number } from './format.js';
import { failure, single } from './ui.js';

export const PAGE_ROWS = 100;

/**
 * Returns how many rows a list shows, and the button for more.
 * @param {number} shown
 * @param {number} all
 * @param {() => unknown} more
 */
export const pageFooter = (shown, all, more) =>
    h(
        'footer',
        shown < all && h('button', { type: 'button', onclick: more }, 'Show more'),
        h(
            'span',
            { class: 'faint' },
            shown < all ? `${number(shown)} of ${number(all)}` : `${number(all)} in all`,
        ),
    );

/**
 * Returns a list that grows on request.
 * @template T, Row
 * @param {T[]} all
 * @param {(page: T[]) => Row[] | Promise<Row[]>} read returns the rows for some entries
 * @param {(rows: Row[]) => Child} draw
 */
export async function paged(all, read, draw) {
    const place = h('div', { class: 'list' });
    /** @type {Row[]} */
    const rows = [];
    const grow = async () => {
        rows.push(...(await read(all.slice(rows.length, rows.length + PAGE_ROWS))));
        show(place, draw(rows), all.length > PAGE_ROWS && pageFooter(rows.length, all.length, more));
    };
    const more = single(() => grow().catch((error) => place.append(failure(error))));
    await grow();
    return place;
}

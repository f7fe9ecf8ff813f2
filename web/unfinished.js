// The banners for a dispatcher's unfinished work, above every page of the console: calls that wait, and
// bookings that the cluster has not confirmed.

/** @import { Order } from './outbox.js' */

import { drafts, openDraft, waitingCalls } from './desk/drafts.js';
import { h, show } from './dom.js';
import { forget, outbox, resumeOutbox, sendAgain, unconfirmed } from './outbox.js';
import { explained } from './refusals.js';
import { say } from './ui.js';

export const unfinished = h('section', {
    class: 'unfinished',
    'aria-label': 'Unfinished work',
    'aria-live': 'polite',
});

export function startUnfinished() {
    outbox.addEventListener('change', draw);
    drafts.addEventListener('change', draw);
    outbox.addEventListener('booked', (event) =>
        say(`Confirmed: ${/** @type {CustomEvent<Order>} */ (event).detail.what}.`),
    );
    // Closing the tab would delete them.
    addEventListener('beforeunload', (event) => {
        if (unconfirmed().length) event.preventDefault();
    });
    resumeOutbox();
}

function draw() {
    const calls = waitingCalls();
    const calling = `${calls.join(', ')} ${calls.length > 1 ? 'are' : 'is'} calling.`;
    show(
        unfinished,
        calls.length > 0 && h('p', { key: 'calls' }, h('strong', calling), 'Alt+N takes the next call.'),
        ...unconfirmed().map(banner),
    );
}

/** @param {string} label @param {() => void} onclick */
const button = (label, onclick) =>
    h('button', { type: 'button', class: 'small', key: label, onclick }, label);

/** @param {Order} order */
function banner(order) {
    const { what, steps, done, start, refusal, until_ms } = order;
    const key = steps[0]?.key;
    const part = done > 0 && `${done} of ${steps.length} rides are done.`;
    const dismiss = button('Dismiss', () => forget(order));
    if (refusal) {
        const reopen = () => {
            const { when = start.draft.values.when } = steps[done] ?? {};
            openDraft({ ...start, draft: { ...start.draft, values: { ...start.draft.values, when } } });
            forget(order);
            location.hash = '#/desk';
        };
        const why = h('span', explained(refusal), ' ', part);
        const open = button('Open it in the form', reopen);
        return h('p', { key, class: 'urgent' }, h('strong', `Refused: ${what}.`), why, open, dismiss);
    }
    const isRepeated = Date.now() < until_ms;
    const next = isRepeated ? 'It is sent again until a node responds' : 'Look for it, or send it again';
    return h(
        'p',
        { key },
        h('strong', `Not confirmed: ${what}.`),
        h('span', `It may be booked. ${next}, which books it only once. `, part),
        button('Send again', () => sendAgain(order)),
        !isRepeated && dismiss,
    );
}

// Parts that several pages use: links, states, tables, errors, and dialogs for changes.

/** @import { Url } from './url.js' */
/** @import { Child } from './dom.js' */

import { curl, newKey, Refusal } from './api.js';
import { h, show } from './dom.js';
import { glyph, icon } from './icons.js';
import { pageOf, sentence, words } from './format.js';
import { explained, fieldAndRule } from './refusals.js';
import { mayOpen } from './role.js';

/**
 * A page that is open. `signal` ends with it.
 * @typedef {{ main: HTMLElement, signal: AbortSignal, id: string, query: URLSearchParams }} Visit
 */

/** What stands for an id without a name, by its prefix. @type {Record<string, string>} */
const KINDS = { bkg: 'Booking', trp: 'Trip', drv: 'Driver', rdr: 'Rider', sos: 'Emergency' };
/** What accountants open in the place of a record. @type {Record<string, string>} */
const PAPERS = { drv: 'statement', trp: 'receipt' };

/**
 * Returns a link to the page of an id, or only the label if the user may open none.
 * @param {string | null | undefined} id
 * @param {Child} [label]
 */
export function link(id, label) {
    if (!id) return h('span', { class: 'faint' }, '–');
    const kind = id.slice(0, 3);
    const href = mayOpen('desk') ? pageOf(id) : PAPERS[kind] && `#/reports/${PAPERS[kind]}/${id}`;
    return h(href ? 'a' : 'span', { href }, label || KINDS[kind]);
}

/** Returns a link to a node on the cluster page. @param {string | null | undefined} node */
export const nodeLink = (node) =>
    node
        ? mayOpen('cluster')
            ? h('a', { class: 'id', href: `#/cluster?node=${node}` }, node)
            : h('span', { class: 'id' }, node)
        : h('span', { class: 'faint' }, 'none');

/** Returns true if riders wait, or data may be lost. @param {string} kind of a warning */
export const isUrgent = (kind) =>
    [
        'CUT_OFF',
        'NO_LEADER',
        'NODE_MISSING',
        'NODE_DEGRADED',
        'DISK_STALLED',
        'FOREIGN_CLUSTER',
        'UNDER_REPLICATED',
        'CRITICAL_NODES',
        'DAMAGE',
        'LOSSY',
    ].includes(kind);

/**
 * What each status means, with the shape that the map has for it.
 * @type {Record<string, [string, string]>}
 */
const STATES = {
    OPEN: ['S', 'Nobody has taken over'],
    ACKNOWLEDGED: ['taken', 'Taken over'],
    CLOSED: ['done', 'Closed'],
    PENDING: ['W', 'Searching'],
    SCHEDULED: ['O', 'For later'],
    ASSIGNED: ['P', 'Has a driver'],
    COMPLETED: ['done', 'Completed'],
    PAID: ['done', 'Paid'],
    CANCELLED: ['off', 'Cancelled'],
    REQUEST_EXPIRED: ['off', 'No driver found'],
    DRIVER_ASSIGNED: ['P', 'To the pickup'],
    DRIVER_ARRIVED: ['P', 'At the pickup'],
    IN_PROGRESS: ['R', 'With the rider'],
    PAUSED: ['R', 'Paused'],
    offline: ['off', 'Off duty'],
    online: ['F', 'On duty'],
    on_trip: ['R', 'On a trip'],
};

/** @param {string} status */
export const stateText = (status) => STATES[status]?.[1] ?? sentence(words(status));

/** Returns a status with its shape. @param {string} status */
export function state(status) {
    const [shape] = STATES[status] ?? ['off'];
    return h('span', { class: 'state' }, glyph(shape), stateText(status));
}

/**
 * Returns a button that copies a text.
 * @param {string} label
 * @param {() => string} text
 * @param {Parameters<typeof icon>[0]} [image]
 */
export function copy(label, text, image = 'copy') {
    return h(
        'button',
        {
            class: `quiet ${image}`,
            type: 'button',
            onclick: () => void copied(text()),
            title: `Copy: ${label}`,
        },
        icon(image),
        h('span', label),
    );
}

/** Copies a text, and says so. @param {string} text */
export async function copied(text) {
    // Browsers have a clipboard on HTTPS and loopback only.
    const done = await navigator.clipboard?.writeText(text).then(
        () => true,
        () => false,
    );
    say(done ? 'Copied.' : 'The browser does not allow the page to copy.');
}

/** Folds away what only programmers need. @param {Child[]} children */
export const technical = (...children) =>
    h('details', { class: 'menu technical' }, h('summary', 'Details'), h('div', ...children));

/** Returns the details of a page: the id in its address, and its requests. @param {Url[]} paths */
export function asCurl(...paths) {
    const [id] = /[a-z]{3}_\w+/.exec(location.hash) ?? [];
    return technical(
        id && copy('Copy the id', () => id),
        copy('Copy as curl', () => paths.map((path) => curl('GET', path)).join('\n'), 'terminal'),
    );
}

/**
 * Returns a button that leads to a form of the settings. `settings.css` hides it from those who cannot use
 * it.
 * @param {string} address such as `drivers?new`
 * @param {string} label
 */
export const toSettings = (address, label) =>
    h('a', { class: 'button to-settings', href: `#/settings/${address}` }, label);

/** @param {string} text */
export function say(text) {
    const place = document.querySelector('#said');
    if (!place) return;
    const line = h('div', { class: 'said' }, text);
    place.replaceChildren(line);
    setTimeout(() => line.remove(), 4_000);
}

/**
 * Returns the head of a page.
 * @param {{ title: Child, above?: Child, below?: Child, actions?: Child[] }} parts
 */
export function head({ title, above, below, actions = [] }) {
    return h(
        'header',
        { class: 'head', key: 'head' },
        h(
            'div',
            { class: 'titles' },
            above ? h('div', { class: 'above' }, above) : null,
            h('h1', { tabindex: -1 }, title),
            below ? h('div', { class: 'below' }, below) : null,
        ),
        h('div', { class: 'actions' }, ...actions),
    );
}

/** Returns a box with a title. @param {Child} title @param {Child[]} children */
export function card(title, ...children) {
    return h('section', { class: 'card' }, title ? h('h2', title) : null, ...children);
}

/**
 * Returns names with their values. Values that are `null` are left out.
 * @param {[string, Child][]} rows
 */
export function facts(rows) {
    const shown = rows.filter(
        ([, value]) => value !== null && value !== undefined && value !== '' && value !== false,
    );
    return h('dl', { class: 'facts' }, ...shown.flatMap(([name, value]) => [h('dt', name), h('dd', value)]));
}

/**
 * @template T
 * @typedef {{ name: string, cell: (row: T) => Child, kind?: 'number' | 'wide' | 'main' }} Column
 */

/**
 * Returns a table. On a phone, each row becomes a block in which the names stand before the cells.
 * @template T
 * @param {string} caption for screen readers
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 * @param {{ key?: (row: T) => string, faint?: (row: T) => boolean }} [options]
 */
export function table(caption, columns, rows, { key, faint } = {}) {
    const line = (/** @type {T} */ row) =>
        h(
            'tr',
            { key: key?.(row), class: faint?.(row) ? 'faint' : null },
            ...columns.map(({ name, cell, kind }) => h('td', { class: kind, 'data-name': name }, cell(row))),
        );
    return h(
        'div',
        { class: 'scroll', tabindex: 0, role: 'region', 'aria-label': caption },
        h(
            'table',
            h('caption', caption),
            h(
                'thead',
                h('tr', ...columns.map(({ name, kind }) => h('th', { class: kind, scope: 'col' }, name))),
            ),
            h('tbody', ...rows.map(line)),
        ),
    );
}

/** @param {Child} title @param {Child} [text] */
export const empty = (title, text) =>
    h('div', { class: 'empty' }, h('strong', title), text ? h('p', text) : null);

/**
 * Returns a refusal as a box: what failed, and what to quote when asking for help.
 * @param {unknown} error
 * @param {() => void} [again]
 */
export function failure(error, again) {
    const problem =
        error instanceof Refusal
            ? error.problem
            : { detail: error instanceof Error ? error.message : String(error) };
    const { title, detail, code, trace_id: trace } = problem;
    return h(
        'div',
        { class: 'failure', role: 'alert' },
        icon('warning'),
        h(
            'div',
            h('strong', explained(detail ?? title ?? 'The request failed.')),
            (code || trace) &&
                h(
                    'details',
                    h('summary', 'Details'),
                    h('p', { class: 'trace' }, h('code', code), detail, trace && h('code', `trace ${trace}`)),
                ),
        ),
        again ? h('button', { type: 'button', onclick: again }, 'Try again') : null,
    );
}

/**
 * Returns a function that does nothing while its last call runs. A double click then counts once.
 * @param {() => Promise<void>} run
 * @returns {() => Promise<void>}
 */
export function single(run) {
    /** @type {Promise<void> | null} */
    let running = null;
    return () =>
        (running ??= run().finally(() => {
            running = null;
        }));
}

/**
 * Returns a note that the page may be old. Without an error it is empty, and keeps its place.
 * @param {unknown} error why the last request had no response
 */
export function outdated(error) {
    const why = error instanceof Refusal ? explained(error.message) : 'No node responds.';
    const note = h('p', { class: 'note' }, h('strong', 'This page may be old.'), ` ${why}`);
    return h('div', { key: 'outdated', role: 'status' }, error ? note : null);
}

/**
 * Fills an element with what `load` returns, or with the reason why there is nothing. Shows it
 * again when the returned function is called.
 * @param {Element} place
 * @param {AbortSignal} signal
 * @param {() => Promise<Child[]>} load
 */
export function filled(place, signal, load) {
    const again = async () => {
        place.setAttribute('aria-busy', 'true');
        try {
            const children = await load();
            if (!signal.aborted) show(place, ...children);
        } catch (error) {
            if (signal.aborted) return;
            show(
                place,
                failure(error, () => void again()),
            );
        } finally {
            place.removeAttribute('aria-busy');
        }
    };
    void again();
    return again;
}

/**
 * @typedef {{ name: string, label: string, value?: string, hint?: string, optional?: boolean,
 *     options?: [string, string][], rows?: number, max?: number, max_bytes?: number,
 *     type?: 'date' }} Field
 *     `rows` shows so many options or lines at once. `max` counts characters, and `max_bytes` replaces it
 *     for a text that the node limits in bytes of UTF-8
 */

/**
 * Asks for confirmation, and then makes a change. The dialog stays open until the node has
 * responded, and shows a refusal. If `run` returns a text, the page says it. Returns true if the
 * change was made, or may have been made.
 * @param {{ title: string, text: Child, button: string, danger?: boolean, fields?: Field[],
 *     run: (values: Record<string, string>, key: string) => Promise<unknown> }} change
 * @returns {Promise<boolean>}
 */
export function change({ title, text, button, danger = false, fields = [], run }) {
    return new Promise((resolve) => {
        const refused = h('div');
        const submit = h(
            'button',
            { type: 'submit', class: danger ? 'danger' : 'primary', autofocus: !fields.length },
            button,
        );
        const cancel = h('button', { type: 'button', onclick: () => end() }, 'Go back');
        let done = false;
        let key = newKey();
        const onsubmit = async (/** @type {SubmitEvent} */ event) => {
            event.preventDefault();
            const values = Object.fromEntries(
                [...new FormData(form)].map(([name, value]) => [name, String(value).trim()]),
            );
            submit.disabled = true;
            // Going back would not stop the request.
            cancel.disabled = true;
            submit.setAttribute('aria-busy', 'true');
            refused.replaceChildren();
            try {
                const result = await run(values, key);
                done = true;
                end();
                if (typeof result === 'string') say(result);
            } catch (error) {
                refused.replaceChildren(failure(error));
                focusRefused(form, error);
                // Without a response, the change may have been made. All later clicks then keep the
                // key.
                done ||= error instanceof Refusal && error.problem.retryable === true;
                if (!done) key = newKey();
            } finally {
                submit.disabled = false;
                cancel.disabled = false;
                submit.removeAttribute('aria-busy');
            }
        };
        // Ctrl+Enter confirms wherever the focus is, and Enter does so in any field of one line.
        const onkeydown = (/** @type {KeyboardEvent} */ event) => {
            const confirms = event.ctrlKey || event.metaKey || event.target instanceof HTMLSelectElement;
            if (event.key !== 'Enter' || !confirms) return;
            event.preventDefault();
            event.stopPropagation();
            if (!submit.disabled) form.requestSubmit();
        };
        const form = h(
            'form',
            { onsubmit, onkeydown },
            h('h2', { id: 'dialog-title' }, title),
            h('p', text),
            ...fields.map(field),
            refused,
            h('div', { class: 'buttons' }, cancel, submit),
        );
        const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' }, form);
        const end = () => {
            dialog.close();
            dialog.remove();
            removeEventListener('page', end);
            resolve(done);
        };
        showDialog(dialog, () => cancel.disabled, end);
        // It must not stand over another page, whose user would confirm the wrong change.
        addEventListener('page', end);
    });
}

/** Moves the focus to the field that a refusal names. @param {HTMLFormElement} form @param {unknown} error */
function focusRefused(form, error) {
    const [name] = error instanceof Refusal ? fieldAndRule(error.message) : [];
    const input = name && form.elements.namedItem(name.replace(/_minor$/, ''));
    if (input instanceof HTMLInputElement) input.select();
}

/**
 * Shows a dialog until it is removed. The Escape key calls `escaped`, unless the dialog must stay.
 * @param {HTMLDialogElement} dialog
 * @param {() => boolean} stays
 * @param {() => void} [escaped]
 */
export function showDialog(dialog, stays, escaped) {
    // A page can refuse only the first Escape in a row. So the dialog closes, and opens again.
    dialog.addEventListener('close', () => {
        if (!dialog.isConnected) return;
        if (stays()) dialog.showModal();
        else escaped?.();
    });
    document.body.append(dialog);
    dialog.showModal();
}

/** Returns how many characters fit into so many bytes. @param {string} text @param {number} bytes */
function fitting(text, bytes) {
    const { read } = new TextEncoder().encodeInto(text, new Uint8Array(bytes));
    return Array.from(text.slice(0, read)).length;
}

/** @param {Field} field */
function field({ name, label, value = '', hint, optional = false, options, rows, type, ...limits }) {
    const attributes = { name, required: !optional, autocomplete: 'off' };
    // `maxlength` would drop the end of a pasted text without a word.
    const excess = h('p', { class: 'bad', 'aria-live': 'polite' });
    const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        const text = target.value.trim();
        const length = Array.from(text).length;
        const max = limits.max_bytes ? fitting(text, limits.max_bytes) : (limits.max ?? 256);
        excess.textContent = length > max ? `This has ${length} characters, and at most ${max} fit.` : '';
        target.setCustomValidity(excess.textContent);
    };
    const input = options
        ? h(
              'select',
              { ...attributes, size: rows },
              ...options.map(([key, text]) => h('option', { value: key, selected: key === value }, text)),
          )
        : rows
          ? h('textarea', { ...attributes, rows, oninput }, value)
          : h('input', { ...attributes, type, value, oninput });
    return h(
        'div',
        { class: 'field' },
        h('label', h('span', label, optional ? h('em', 'optional') : null), input),
        excess,
        hint ? h('p', { class: 'hint' }, hint) : null,
    );
}

/**
 * Returns a link that calls a number; `null` without one. An emergency accepts any text as a number, so codes
 * for the dialler such as `*21*` lose their signs.
 * @param {string | null | undefined} phone
 */
export const call = (phone) =>
    phone ? h('a', { href: `tel:${phone.replace(/[^\d+() .-]/g, '')}` }, phone) : null;

/** The field for the reason of a change, which the record keeps. @type {Field} */
export const REASON = { name: 'reason', label: 'Reason', optional: true, hint: 'The record keeps it.' };

// The kinds of fields that forms are made of. A field converts between what people type and what the API
// takes: "12,50" becomes 1250, and an empty field becomes `undefined`.

/** @import { Child } from '../dom.js' */

import { h } from '../dom.js';
import { minorOf, typed } from '../format.js';

/** The values of a form by the names of its fields. @typedef {Record<string, any>} Values */
/**
 * What all fields have. A field is shown and read only while `when` holds for the fields before it.
 * @typedef {{ name: string, label: string, hint?: string, optional?: boolean, locked?: boolean,
 *     wide?: boolean, when?: (values: Values) => boolean }} About
 */
/**
 * A field in a page. `get` throws {@link Invalid}. `text` is its content as the user would say it.
 * @typedef {{ element: HTMLElement, get: (values: Values) => any, set: (value: any, values: Values) => void,
 *     text: () => string, update?: (values: Values) => void }} Control
 */
/** @typedef {About & { control: (signal: AbortSignal) => Control }} Field */
/** A value, and the text that stands for it. @typedef {[any, string]} Option */

/** Input that cannot be saved. The message says what to do instead. */
export class Invalid extends Error {
    /** @param {string} message @param {string} [field] the name of the field, if the form should mark one */
    constructor(message, field) {
        super(message);
        this.field = field;
    }
}

/** @param {About} about */
export const caption = ({ label, optional }) => h('span', label, optional ? h('em', ' optional') : null);

/**
 * Returns a field of one line. `usual` is shown while it is empty.
 * @param {About & { usual?: any }} about
 * @param {{ parse: (text: string, values: Values) => any, format?: (value: any, values: Values) => string,
 *     unit?: (values: Values) => string, attributes?: Record<string, string | number> }} kind
 * @returns {Field}
 */
export function line(about, { parse, format = String, unit, attributes }) {
    const control = () => {
        const { optional, locked, usual } = about;
        const input = h('input', {
            required: !optional,
            readonly: locked,
            autocomplete: 'off',
            ...attributes,
        });
        const suffix = h('small');
        return /** @type {Control} */ ({
            element: h(
                'label',
                caption({ ...about, optional: optional && usual === undefined }),
                unit ? h('div', { class: 'with-unit' }, input, suffix) : input,
            ),
            get: (values) => (input.value.trim() ? parse(input.value.trim(), values) : undefined),
            set: (value, values) => (input.value = (value ?? null) === null ? '' : format(value, values)),
            text: () => input.value,
            update(values) {
                suffix.textContent = unit?.(values) ?? '';
                if (usual !== undefined) input.placeholder = format(usual, values);
            },
        });
    };
    return { ...about, control };
}

/** @param {About & { max?: number, usual?: string }} about `max` counts characters */
export const text = (about) =>
    line(about, { parse: String, format: (text) => text, attributes: { maxlength: about.max ?? 64 } });

/** @param {About} about */
export const phone = (about) => line(about, { parse: String, attributes: { type: 'tel', maxlength: 32 } });

/** Returns a field for several texts, with commas between them. @param {About} about */
export const texts = (about) =>
    line(about, {
        parse: (text) => text.split(',').flatMap((part) => part.trim() || []),
        format: (parts) => parts.join(', '),
    });

/** Returns a field for a day, as `2030-05-17`. @param {About} about */
export const day = (about) => line(about, { parse: String, attributes: { type: 'date' } });

/**
 * Returns a field for money. People type major units, with a comma or a point, and the value has minor units.
 * @param {About & { currency: (values: Values) => string, min?: number, usual?: number }} about
 */
export function amount(about) {
    const { currency, min = 0 } = about;
    const format = (/** @type {number} */ minor, /** @type {Values} */ values) =>
        typed(minor, currency(values));
    const parse = (/** @type {string} */ text, /** @type {Values} */ values) => {
        const minor = minorOf(text, currency(values));
        if (minor === null) throw new Invalid(`Write an amount such as ${format(1_250, values)}.`);
        if (minor < min) throw new Invalid(`Write at least ${format(min, values)}.`);
        return minor;
    };
    return line(about, { parse, format, unit: currency, attributes: { inputmode: 'decimal' } });
}

/**
 * Returns a field for a number from `min` to `max`. The value is the typed number times `scale`, and whole.
 * @param {About & { min?: number, max: number, unit?: string, scale?: number, usual?: number }} about
 */
export function quantity(about) {
    const { min = 0, max, unit, scale = 1 } = about;
    const parse = (/** @type {string} */ text) => {
        const form = scale === 1 ? /^\d+$/ : /^\d+([.,]\d+)?$/;
        const number = form.test(text) ? Number(text.replace(',', '.')) : NaN;
        if (number >= min && number <= max) return Math.round(number * scale);
        throw new Invalid(`Write a ${scale === 1 ? 'whole ' : ''}number from ${min} to ${max}.`);
    };
    // Six decimals give back each millisecond of a minute.
    const format = (/** @type {number} */ value) => String(Number((value / scale).toFixed(6)));
    return line(about, { parse, format, unit: () => unit ?? '', attributes: { inputmode: 'decimal' } });
}

/**
 * Returns a list to choose from. A stored value that is not among the options is added, so that saving
 * does not change it.
 * @param {About & { options: Option[] }} about
 * @returns {Field}
 */
export function choice(about) {
    const control = () => {
        const options = [...about.options];
        const select = h('select', { disabled: about.locked });
        return /** @type {Control} */ ({
            element: h('label', h('span', about.label), select),
            get: () => options[select.selectedIndex]?.[0],
            set(value) {
                const isIt = (/** @type {Option} */ [known]) =>
                    JSON.stringify(known) === JSON.stringify(value);
                if (!options.some(isIt)) options.unshift([value, String(value ?? 'Choose…')]);
                select.replaceChildren(...options.map((it) => h('option', { selected: isIt(it) }, it[1])));
            },
            text: () => options[select.selectedIndex]?.[1] ?? '',
        });
    };
    return { ...about, control };
}

/** @param {HTMLInputElement} box @param {Child} label */
const ticked = (box, label) => h('label', { class: 'tick' }, box, label);

/** Returns a checkbox. @param {About} about @returns {Field} */
export function tick(about) {
    const control = () => {
        const box = h('input', { type: 'checkbox' });
        return /** @type {Control} */ ({
            element: ticked(box, about.label),
            get: () => box.checked,
            set: (value) => (box.checked = Boolean(value)),
            text: () => (box.checked ? 'on' : 'off'),
        });
    };
    return { wide: true, ...about, control };
}

/**
 * Returns a checkbox for each option. The value is the list of those that are on. Stored values keep their
 * order, and stay if they are not among the options.
 * @param {About & { options: Option[] }} about
 * @returns {Field}
 */
export function ticks(about) {
    const control = () => {
        const boxes = about.options.map(([value, label]) => ({
            value,
            label,
            box: h('input', { type: 'checkbox' }),
        }));
        const on = () => boxes.filter(({ box }) => box.checked);
        /** @type {any[]} */
        let stored = [];
        const all = h('div', { class: 'ticks' }, ...boxes.map(({ box, label }) => ticked(box, label)));
        return /** @type {Control} */ ({
            element: h('fieldset', h('legend', caption(about)), all),
            get() {
                const kept = stored.filter(
                    (it) => boxes.find(({ value }) => value === it)?.box.checked ?? true,
                );
                const chosen = [...new Set([...kept, ...on().map(({ value }) => value)])];
                return chosen.length ? chosen : undefined;
            },
            set(values) {
                stored = values ?? [];
                for (const { value, box } of boxes) box.checked = stored.includes(value);
            },
            text: () =>
                on()
                    .map(({ label }) => label)
                    .join(', '),
        });
    };
    return { wide: true, ...about, control };
}

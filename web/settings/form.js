// Shows a form from its description, checks the input, and saves it.
//
// A form saves over the version that it has read. If there is a newer one, it reads that, and merges field by
// field: what the user has changed stays, and the rest takes the new values. Then the user saves again.

/** @import { Child } from '../dom.js' */
/** @import { Field, Values } from './fields.js' */

import { newKey, Refusal } from '../api.js';
import { h, show } from '../dom.js';
import { isConflict } from '../edits.js';
import { icon } from '../icons.js';
import { sentence } from '../format.js';
import { fieldAndRule } from '../refusals.js';
import { change, failure, say } from '../ui.js';
import { Invalid } from './fields.js';

/**
 * @typedef {object} Form
 * @property {string} title
 * @property {Values} values as they are stored, or the defaults of something new
 * @property {{ title?: string, about?: string, fields: Field[] }[]} groups
 * @property {(values: Values, key: string) => Promise<string | void>} save gets an idempotency key. If it
 *     returns an id, the form of that id opens next
 * @property {(values: Values) => Child} [advice] a remark on the input so far, shown above the buttons
 * @property {{ text: string, run: () => Promise<unknown> }} [removal] `text` says what the removal does
 * @property {string} [button] "Save" by default
 * @property {Child} [beside] what stands beside the form
 */

/** @param {unknown} a @param {unknown} b */
export const same = (a, b) => JSON.stringify(a) === JSON.stringify(b);

let fields = 0;

/** A field in the page, with its hint and its error. */
class Entry {
    #id = `field-${(fields += 1)}`;
    #error = h('p', { class: 'bad', id: `${this.#id}-error`, hidden: true });
    /** The text of the control when it got its stored value. */
    #stored = '';

    /** @param {Field} field @param {AbortSignal} signal */
    constructor(field, signal) {
        this.field = field;
        this.control = field.control(signal);
        const hint = h('p', { class: 'hint', id: `${this.#id}-hint`, hidden: !field.hint }, field.hint);
        const attributes = { class: field.wide ? 'field wide' : 'field', oninput: () => this.mark('') };
        this.element = h('div', attributes, this.control.element, this.#error, hint);
        this.#input()?.setAttribute('aria-describedby', `${this.#error.id} ${hint.id}`);
    }

    #input = () => /** @type {HTMLElement | null} */ (this.control.element.querySelector('input, select'));

    /** @param {Values} values */
    load(values) {
        this.control.set(values[this.field.name], values);
        this.#stored = this.control.text();
    }

    /**
     * Takes a newer stored value, unless the user has changed the field. If both have changed it, the field
     * says what is stored now.
     * @param {Values} values
     * @param {Field} field as the newer version describes it
     * @param {AbortSignal} signal
     */
    merge(values, field, signal) {
        if (this.control.text() === this.#stored) return this.load(values);
        const theirs = field.control(signal);
        theirs.set(values[field.name], values);
        const text = theirs.text();
        if (text !== this.#stored && text !== this.control.text())
            this.mark(`Meanwhile, this was saved as: ${text || 'empty'}`);
        this.#stored = text;
    }

    /** @param {string} error empty if there is none */
    mark(error) {
        this.#error.textContent = error;
        this.#error.hidden = !error;
        this.#input()?.setAttribute('aria-invalid', String(Boolean(error)));
    }

    focus() {
        this.#input()?.focus({ preventScroll: true });
        this.element.scrollIntoView({ block: 'center' });
    }
}

/**
 * Reads the fields in their order, and hides those that do not apply.
 * @param {Entry[]} entries
 */
function read(entries) {
    /** @type {Values} */
    const values = {};
    /** @type {Map<Entry, string>} */
    const errors = new Map();
    for (const entry of entries) {
        const { field, control, element } = entry;
        element.hidden = field.when?.(values) === false;
        if (element.hidden) continue;
        control.update?.(values);
        try {
            values[field.name] = control.get(values);
            if (values[field.name] === undefined && !field.optional) throw new Invalid('This is needed.');
        } catch (error) {
            if (!(error instanceof Invalid)) throw error;
            errors.set(entry, error.message);
        }
    }
    return { values, errors };
}

/** @param {string} title @param {Child} text */
export const notice = (title, text) =>
    h(
        'div',
        { class: 'caution', role: 'alert' },
        icon('warning'),
        h('div', h('strong', title), h('p', text)),
    );

/**
 * Returns a form as an element.
 * @param {Form} form
 * @param {{ signal: AbortSignal, back: string, reload: () => Promise<Form>, done: (id?: string) => void }}
 *     page `back` is the address for giving up, and `reload` describes the form again with the newest version
 */
export function formView(form, { signal, back, reload, done }) {
    const groups = form.groups.map((it) => ({
        ...it,
        own: it.fields.map((field) => new Entry(field, signal)),
    }));
    const entries = groups.flatMap(({ own }) => own);
    const [advice, outcome] = [h('div', { role: 'status' }), h('div')];
    const submit = h('button', { type: 'submit', class: 'primary' }, form.button ?? 'Save');
    const oninput = () => {
        const { values } = read(entries);
        const text = form.advice?.(values);
        show(advice, text ? h('p', { class: 'note' }, text) : null);
    };
    let key = newKey();
    let mayBeSaved = false;

    const rebase = async () => {
        form = await reload();
        const newer = new Map(form.groups.flatMap(({ fields }) => fields.map((it) => [it.name, it])));
        for (const entry of entries)
            entry.merge(form.values, newer.get(entry.field.name) ?? entry.field, signal);
        oninput();
        const text =
            'Your input is still here, and the other fields show the new values. Check it, and save again.';
        return notice('Not saved, because another change came first.', text);
    };
    /** Returns what to show after a failed attempt. @param {unknown} error */
    const explain = async (error) => {
        const problem = error instanceof Refusal ? error.problem : {};
        // Without a response, the change may have been made. All later attempts then keep the key.
        mayBeSaved ||= problem.retryable === true;
        if (!mayBeSaved) key = newKey();
        if (isConflict(error)) {
            // The cluster has decided about this key, whatever became of earlier tries.
            [key, mayBeSaved] = [newKey(), false];
            return rebase().catch((cause) => failure(cause));
        }
        const [named, why] = fieldAndRule(problem.detail ?? '');
        const [name, text] = error instanceof Invalid ? [error.field, error.message] : [named, sentence(why)];
        const entry = entries.find(({ field, element }) => field.name === name && !element.hidden);
        if (!entry) return error instanceof Invalid ? notice('Not saved.', text) : failure(error);
        entry.mark(text);
        entry.focus();
        return '';
    };
    const onsubmit = async (/** @type {SubmitEvent} */ event) => {
        event.preventDefault();
        const { values, errors } = read(entries);
        outcome.replaceChildren();
        for (const entry of entries) entry.mark(errors.get(entry) ?? '');
        const [wrong] = errors.keys();
        if (wrong) return wrong.focus();
        submit.disabled = true;
        try {
            const id = await form.save(values, key);
            say('Saved.');
            if (!signal.aborted) done(id ?? undefined);
        } catch (error) {
            outcome.replaceChildren(await explain(error));
            outcome.firstElementChild?.scrollIntoView({ block: 'center' });
            submit.disabled = false;
        }
    };
    const remove = async () => {
        const run = () =>
            Promise.resolve(form.removal?.run()).catch(async (error) => {
                if (!isConflict(error)) throw error;
                await rebase();
                throw new Refusal({ detail: 'Not removed, because another change came first. Try again.' });
            });
        const title = `Remove ${form.title}?`;
        if (await change({ title, text: form.removal?.text, button: 'Remove', danger: true, run })) done();
    };

    for (const entry of entries) entry.load(form.values);
    oninput();
    const group = (/** @type {typeof groups[0]} */ { title, about, own }) =>
        h(
            'section',
            { class: 'card' },
            title ? h('h2', title) : null,
            about ? h('p', { class: 'hint' }, about) : null,
            h('div', { class: 'fields' }, ...own.map(({ element }) => element)),
        );
    const buttons = h(
        'div',
        { class: 'buttons' },
        submit,
        h('a', { class: 'button', href: back }, 'Cancel'),
        form.removal ? h('button', { type: 'button', class: 'quiet', onclick: remove }, 'Remove') : null,
    );
    return h(
        'form',
        { novalidate: true, onsubmit, oninput, onchange: oninput },
        ...groups.map(group),
        advice,
        outcome,
        buttons,
    );
}

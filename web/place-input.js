// A field that finds places as the user types. It follows the ARIA pattern "combobox with list autocomplete
// and automatic selection", so it works with keys alone. It needs `style.css` and `street-map.css`.

/** @import { LatLng } from './street-map.js' */

import { h, show } from './dom.js';
import { newPlace } from './geo.js';
import { t } from './texts.js';

/** @typedef {LatLng & { address: string, approximate?: boolean }} Place */
/**
 * @typedef {Place & { name?: string, detail?: string, category?: string | null,
 *     unmatched?: string[] }} Option
 */
/**
 * @typedef {object} Options
 * @property {string} label
 * @property {string} [name]
 * @property {string} [placeholder]
 * @property {boolean} [required]
 * @property {(body: { text?: string, near: LatLng }, signal: AbortSignal) => Promise<{ places: Option[] }>}
 *     search sends `POST /v1/places/search`
 * @property {() => LatLng} near the position whose neighbours come first
 * @property {(place: Place | null) => void} [onchange]
 * @property {() => Option[]} [suggestions] shown while the field is empty
 * @property {() => void} [onpin] adds the option to choose the place on the map
 */

/** The pause after a key before the search is sent, in milliseconds. */
const PAUSE_MS = 120;
/** The pause before a search without a response is repeated. */
const AGAIN_MS = 2_000;
/** The longest text of a search, in characters. */
const TEXT_MAX = 100;

let fields = 0;

/** @param {Options} options */
export const placeInput = (options) => new PlaceInput(options);

/**
 * `show` would take a field out of the page to compare it, and it would lose the focus.
 * @param {PlaceInput} field
 */
export const kept = ({ element }) =>
    element.isConnected ? h('div', { key: element.dataset.key, keep: element.dataset.keep }) : element;

class PlaceInput {
    #id = `place-${(fields += 1)}`;
    #options;
    /** @type {Place | null} */
    #value = null;
    /** @type {Option[]} */
    #found = [];
    /** The number of the option that Enter takes; -1 for none. The one after `#found` is the map. */
    #marked = -1;
    /** The last search. It never fails. */
    #search = Promise.resolve();
    #searching = new AbortController();
    /** True if no node has responded to the last search. */
    isCutOff = false;
    #list = h('ul', { id: `${this.#id}-list`, role: 'listbox', hidden: true });
    #status = h('small', { id: `${this.#id}-status`, role: 'status' });

    /** @param {Options} options */
    constructor(options) {
        const { label, name, placeholder, required } = options;
        this.#options = options;
        this.#list.setAttribute('aria-label', label);
        // The focus stays in the field, so that the list is still there for the click.
        this.#list.addEventListener('mousedown', (event) => event.preventDefault());
        this.input = h('input', {
            id: this.#id,
            type: 'text',
            name,
            placeholder,
            required,
            maxlength: TEXT_MAX,
            autocomplete: 'off',
            spellcheck: 'false',
            role: 'combobox',
            'aria-autocomplete': 'list',
            'aria-expanded': 'false',
            'aria-controls': this.#list.id,
            'aria-describedby': this.#status.id,
            oninput: () => this.#typed(),
            onfocus: () => this.#focused(),
            onblur: () => this.#close(),
            onkeydown: (event) => this.#pressed(event),
        });
        this.element = h(
            'div',
            { class: 'place-input', key: this.#id, keep: this.#id },
            h('label', { for: this.#id }, label),
            h('div', this.input, this.#list),
            this.#status,
        );
    }

    /** The chosen place. Setting it does not call `onchange`. */
    get value() {
        return this.#value;
    }

    set value(place) {
        this.#restart();
        this.#value = place;
        this.#found = [];
        this.input.value = place ? place.address || coordinates(place) : '';
        this.#say(place?.approximate ? t('The map has no exact point for this, so the pin may be off.') : '');
        this.#close();
    }

    /**
     * Takes an exact position at once, and then finds its name.
     * @param {LatLng} at
     * @param {string} [words] what a caller calls the place, which helps the driver to find it
     */
    async locate({ lat, lng }, words) {
        const choose = (/** @type {string} */ name) =>
            this.#choose({ lat, lng, address: words ? `${words} (${name})` : name });
        choose(coordinates({ lat, lng }));
        const { signal } = this.#searching;
        this.#search = this.#options.search({ near: { lat, lng } }, signal).then(
            ({ places: [named] }) => {
                if (named && !signal.aborted) choose(named.address);
            },
            // The coordinates are a valid address.
            () => {},
        );
        await this.#search;
    }

    /** Searches for a text as if it was typed. @param {string} text */
    type(text) {
        this.input.value = text;
        this.#typed();
    }

    /** Waits for the search, takes its marked result if no place is chosen, and returns the place. */
    async settled() {
        if (this.isCutOff) this.#typed();
        for (let search; search !== this.#search; await search) search = this.#search;
        const marked = this.#found[this.#marked];
        if (!this.#value && marked) this.#choose(marked);
        return this.#value;
    }

    /** Ends the running search, and returns the signal for the next. */
    #restart() {
        this.isCutOff = false;
        this.#searching.abort();
        this.#searching = new AbortController();
        return this.#searching.signal;
    }

    /** @param {Option} option */
    #choose(option) {
        // Words that the map lacks, such as "opp" or "gate 2", are directions for the driver.
        const address = option.unmatched ? `${this.input.value.trim()} (${option.address})` : option.address;
        this.value = newPlace({ ...option, address });
        this.#options.onchange?.(this.#value);
    }

    #focused() {
        if (!this.input.value) return this.#suggest();
        this.input.select();
        if (this.#found.length) this.#mark(this.#marked);
    }

    #suggest() {
        this.#found = this.#options.suggestions?.() ?? [];
        this.#mark(-1);
    }

    #typed() {
        const signal = this.#restart();
        const text = this.input.value.trim();
        this.#say('');
        // The list still shows the results of an earlier text, which Enter must not take.
        this.#marked = -1;
        if (this.#value) {
            this.#value = null;
            this.#options.onchange?.(null);
        }
        if (text) this.#search = this.#find(text, signal);
        else this.#suggest();
    }

    /** @param {string} text @param {AbortSignal} signal */
    async #find(text, signal) {
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        if (signal.aborted) return;
        const { search, near, onpin } = this.#options;
        const places = await search({ text, near: near() }, signal).then(
            ({ places }) => places,
            (error) => (error.problem?.retryable ? undefined : null),
        );
        if (signal.aborted) return;
        this.#found = places ?? [];
        this.isCutOff = places === undefined;
        this.#say('');
        if (this.isCutOff) {
            setTimeout(() => {
                if (!signal.aborted && this.input.isConnected) this.#search = this.#find(text, signal);
            }, AGAIN_MS);
            this.#mark(-1);
            return this.#say(t('No connection. The search goes on.'));
        }
        const why = places ? t('No place has this name.') : t('The search has failed.');
        if (!places?.length) this.#say(onpin ? `${why} ${t('Choose the place on the map.')}` : why);
        // A word that does not fit may name another town, so keys that were typed ahead must not take the
        // result.
        const unmatched = this.#found[0]?.unmatched;
        if (unmatched)
            this.#say(
                t('“{words}” does not fit. Choose a place from the list.', { words: unmatched.join(' ') }),
            );
        // Nor may they take the map, whose middle nobody has chosen.
        this.#mark(unmatched || !this.#found.length ? -1 : 0);
    }

    /** @param {KeyboardEvent} event */
    #pressed(event) {
        if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
        const isOpen = !this.#list.hidden;
        const count = this.#found.length + (this.#options.onpin ? 1 : 0);
        if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
            const next = event.key === 'ArrowDown' ? this.#marked + 1 : Math.max(0, this.#marked) - 1;
            if (count) this.#mark(isOpen ? (next + count) % count : 0);
        } else if (event.key === 'Escape' && isOpen) {
            event.stopPropagation();
            this.#marked = -1;
            this.#close();
        } else if (event.key === 'Enter' && isOpen && this.#marked >= 0) {
            this.#take(this.#marked);
        } else if (event.key === 'Enter' && this.input.value && !this.#value) {
            void this.settled();
        } else {
            if (event.key === 'Tab') void this.settled();
            return;
        }
        event.preventDefault();
    }

    /** @param {number} n */
    #take(n) {
        const option = this.#found[n];
        this.#close();
        if (option) this.#choose(option);
        else this.#options.onpin?.();
    }

    /** Shows the list with one option marked, if the field has the focus. @param {number} marked */
    #mark(marked) {
        this.#marked = marked;
        const rows = this.#found.map((place) => [
            h('span', place.name ?? place.address),
            h('small', [categoryOf(place), place.detail, doubt(place)].filter(Boolean).join(' · ')),
        ]);
        if (this.#options.onpin) rows.push([h('span', { class: 'on-map' }, t('Choose on the map'))]);
        const option = (/** @type {HTMLElement[]} */ row, /** @type {number} */ n) => {
            const state = { id: `${this.#id}-${n}`, role: 'option', 'aria-selected': String(n === marked) };
            return h('li', { ...state, onclick: () => this.#take(n) }, ...row);
        };
        show(this.#list, ...rows.map(option));
        this.#close();
        if (!rows.length || document.activeElement !== this.input) return;
        this.#list.hidden = false;
        this.input.setAttribute('aria-expanded', 'true');
        const row = this.#list.children[marked];
        if (row) this.input.setAttribute('aria-activedescendant', row.id);
        row?.scrollIntoView({ block: 'nearest' });
    }

    #close() {
        this.#list.hidden = true;
        this.input.setAttribute('aria-expanded', 'false');
        this.input.removeAttribute('aria-activedescendant');
    }

    /** @param {string} text */
    #say(text) {
        this.#status.textContent = text;
    }
}

/** @param {LatLng} at */
const coordinates = ({ lat, lng }) => `${lat.toFixed(5)}, ${lng.toFixed(5)}`;

/** Says why a result may be the wrong place. @param {Option} option */
const doubt = ({ approximate, unmatched }) =>
    unmatched ? t('without “{words}”', { words: unmatched.join(' ') }) : approximate && t('no exact point');

/** @param {Option} option */
function categoryOf({ category }) {
    /** @type {Record<string, string>} */
    const names = {
        AIRPORT: t('Airport'),
        RAILWAY_STATION: t('Railway station'),
        BUS_STATION: t('Bus station'),
        BUS_STOP: t('Bus stop'),
        FERRY_TERMINAL: t('Ferry terminal'),
        HOSPITAL: t('Hospital'),
        HOTEL: t('Hotel'),
        PARK: t('Park'),
        LOCALITY: t('Town or district'),
        POSTCODE: t('Postcode'),
    };
    return names[category ?? ''];
}

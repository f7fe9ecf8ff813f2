// The dispatch desk: the form for a booking, the jobs and the map on one screen. Its parts are in `desk/`.

/** @import { Visit } from '../ui.js' */
/** @import { Place } from '../desk/draft.js' */

import { get, Refusal } from '../api.js';
import { copyOf } from '../desk/draft.js';
import { BookingForm } from '../desk/form.js';
import { isLate, Jobs, learnLabels } from '../desk/jobs.js';
import { canSound, LateJobs } from '../desk/late.js';
import { JobList } from '../desk/list.js';
import { DeskMap } from '../desk/map.js';
import { JobPanel } from '../desk/panel.js';
import { h, icon, show } from '../dom.js';
import { duration } from '../format.js';
import { Live } from '../live.js';
import { loadNames, nameOf } from '../names.js';
import { url } from '../url.js';

/** Without an event for this time, the jobs count as old, in milliseconds. They come every two seconds. */
const SILENCE_MS = 6_000;
const CITY = 'hansom.city';

/** The input of the form while another page is open. @type {ReturnType<BookingForm['saved']> | undefined} */
let saved;

/** @param {Visit} visit */
export async function open({ main, signal, query }) {
    const [cities, mayBook] = await Promise.all([readCities(signal), isDispatcher(signal)]);
    const city =
        cities.find((id) => id === Number(query.get('city') ?? localStorage.getItem(CITY))) ?? cities[0] ?? 0;
    localStorage.setItem(CITY, String(city));
    const vehicles = await get(url`/v1/vehicles${city ? url`?city_id=${city}` : ''}`, { signal });
    learnLabels(vehicles);
    const desk = new Desk(main, { cities, city, mayBook }, signal);
    desk.form.serve(city, vehicles);
    desk.form.begin(saved);
    desk.choose(query.get('job'));
    signal.addEventListener('abort', () => (saved = desk.form.saved()));
}

/** Returns the numbers of the cities, once their names and time zones are known. @param {AbortSignal} signal */
async function readCities(signal) {
    /** @type {{ documents: { name: string }[] }} */
    const { documents } = await get(url`/v1/documents`, { signal });
    const cities = documents.flatMap(({ name }) => (name.startsWith('city.') ? [Number(name.slice(5))] : []));
    await loadNames(cities, signal);
    return cities.sort((a, b) => a - b);
}

/** Returns false for support, who see the jobs but take no bookings. @param {AbortSignal} signal */
const isDispatcher = (signal) =>
    get(url`/v1/supply`, { signal, retry_timeout_ms: 0 }).then(
        () => true,
        (error) => !(error instanceof Refusal && error.problem.status === 403),
    );

class Desk {
    #jobs = new Jobs();
    /** The chosen job. A new booking is chosen before it is in an event. @type {string | null} */
    #chosen = null;
    /** The places in the form. @type {(Place | null)[]} */
    #places = [];
    /** When the last jobs came, by `performance.now()`. */
    #heard = performance.now();
    #list = new JobList((id) => this.choose(id));
    #filter = h('input', {
        type: 'search',
        placeholder: 'Name, number, place or car',
        'aria-label': 'Find a job',
        'aria-keyshortcuts': 'F',
        oninput: () => this.#draw(),
    });
    #lateCount = h('strong', { class: 'late-count' });
    #notes = h('div', { class: 'notes', role: 'status' });
    #late;
    #panel;
    #map;
    #live;
    form;

    /**
     * @param {HTMLElement} main
     * @param {{ cities: number[], city: number, mayBook: boolean }} setting
     * @param {AbortSignal} signal
     */
    constructor(main, { cities, city, mayBook }, signal) {
        const jobs = this.#jobs;
        this.#late = new LateJobs(() => this.#draw(), signal);
        this.#panel = new JobPanel(
            {
                jobs,
                mayBook,
                shown: (details) =>
                    details ? this.#map.showJob(details) : this.#map.showPlaces(this.#places),
                rebook: (booking, { rider_id: rider, rider_name: caller }) =>
                    this.form.begin({ draft: copyOf(booking, this.#now()), caller, rider }),
            },
            signal,
        );
        this.form = new BookingForm({
            now: () => this.#now(),
            near: () => this.#map.centre(),
            placed: (places) => {
                this.#places = places;
                if (places.some(Boolean)) this.choose(null);
                if (!this.#chosen) this.#map.showPlaces(places);
            },
            pin: (take) => {
                if (take) this.choose(null);
                this.#map.pin(take);
            },
            booked: ({ booking_id }) => this.choose(booking_id),
        });
        this.form.element.hidden = !mayBook;
        const side = h('div', { class: 'beside' }, this.#panel.element);
        main.append(
            h('h1', { class: 'unseen', tabindex: -1 }, 'Desk'),
            this.form.element,
            this.#board(cities, city),
            side,
        );
        this.#map = new DeskMap(side, (id) => this.choose(id), signal);
        const take = (/** @type {Parameters<Jobs['take']>[0]} */ event) => {
            this.#heard = performance.now();
            jobs.take(event);
            this.#late.watch(jobs);
            this.#map.showJobs(jobs.all, jobs.now);
            this.#draw();
            this.choose(this.#chosen);
        };
        // A late job must also sound while the dispatcher works in another tab.
        this.#live = new Live(
            { box: null, layers: ['jobs'], city, whileHidden: true },
            { jobs: take },
            signal,
        );
        const timer = setInterval(() => this.#drawNotes(), 1_000);
        signal.addEventListener('abort', () => clearInterval(timer));
        document.addEventListener('keydown', (event) => this.#pressed(event, mayBook), { signal });
    }

    /** @param {string | null} id */
    choose(id) {
        const job = this.#jobs.find(id);
        this.#chosen = job?.booking_id ?? id;
        this.#list.mark(job?.booking_id ?? null);
        this.#panel.show(job);
    }

    /** Returns the time by the node's clock. */
    #now() {
        return this.#jobs.now ? this.#jobs.now + performance.now() - this.#heard : Date.now();
    }

    /** @param {number[]} cities @param {number} city */
    #board(cities, city) {
        const option = (/** @type {number} */ id) =>
            h('option', { value: id, selected: id === city }, nameOf(id));
        const onchange = (/** @type {{ currentTarget: HTMLSelectElement }} */ event) =>
            void (location.hash = `#/desk?city=${event.currentTarget.value}`);
        const key = (/** @type {string} */ name, /** @type {string} */ text) =>
            h('span', h('kbd', name), text);
        return h(
            'section',
            { class: 'board', 'aria-labelledby': 'jobs-title' },
            h(
                'header',
                h('h2', { id: 'jobs-title' }, 'Jobs'),
                this.#lateCount,
                cities.length > 1 && h('select', { 'aria-label': 'City', onchange }, ...cities.map(option)),
                h('div', { class: 'find' }, icon('search'), this.#filter),
            ),
            this.#notes,
            this.#list.placeholder,
            this.#list.element,
            h(
                'footer',
                key('Alt+N', 'new booking'),
                key('Alt+J', 'jobs'),
                key('↑↓', 'choose'),
                key('F', 'find'),
                key('Enter', 'history'),
                key('Esc', 'close'),
            ),
        );
    }

    #draw() {
        const { all, now } = this.#jobs;
        this.#list.draw(this.#jobs, this.#filter.value.trim(), (id) => this.#late.reason(id));
        const late = all.filter((job) => isLate(job, now)).length;
        show(this.#lateCount, late > 0 && `${late} late`);
        this.#drawNotes();
    }

    #drawNotes() {
        const silent_ms = performance.now() - this.#heard;
        const why = this.#live.why || 'The page connects again.';
        const notes = [
            silent_ms > SILENCE_MS && `The jobs are ${duration(Math.floor(silent_ms / 1_000))} old. ${why}`,
            this.#jobs.partial && 'A part of the cluster does not respond. Some jobs may be old or missing.',
            this.#jobs.more && 'There are more jobs than the desk shows. These are the most urgent.',
            !canSound() && 'Press any key, so that the browser lets late jobs sound.',
        ];
        this.#list.element.classList.toggle('old', silent_ms > SILENCE_MS);
        show(this.#notes, ...notes.map((note) => note && h('p', note)));
    }

    /** @param {KeyboardEvent} event @param {boolean} mayBook */
    #pressed(event, mayBook) {
        const { key, code, target, altKey, ctrlKey, metaKey } = event;
        if (event.defaultPrevented || document.querySelector('dialog[open]') || !(target instanceof Element))
            return;
        const isInList = this.#list.element.contains(target);
        const isAtJob = (isInList || this.#panel.element.contains(target)) && !altKey && !ctrlKey && !metaKey;
        // On a Mac, Alt changes the letter of a key. AltGr comes as Ctrl and Alt, and types a character.
        const alt = altKey && !ctrlKey && (/^[a-z]$/.test(key) ? key.toUpperCase() : code.slice(3));
        if (alt === 'N' && mayBook) this.form.begin();
        else if (alt === 'S' && mayBook) this.form.addStop();
        else if (alt === 'J') this.#list.focus();
        else if (key === 'Enter' && (ctrlKey || metaKey) && mayBook) void this.form.send();
        else if (target === this.#filter && ['ArrowDown', 'Enter'].includes(key)) this.#list.focus();
        else if (key === 'Escape') this.#close();
        else if (isInList && key === 'Enter' && this.#chosen) location.hash = `#/bookings/${this.#chosen}`;
        else if (isAtJob && key.toUpperCase() === 'F') this.#filter.select();
        else if (isAtJob && /^[a-z]$/i.test(key)) void this.#panel.press(key.toUpperCase());
        else return;
        event.preventDefault();
    }

    /** Goes back to all jobs and the whole map. */
    #close() {
        if (this.#panel.element.contains(document.activeElement)) this.#list.element.focus();
        this.#filter.value = '';
        this.#map.pin(null);
        this.#draw();
        this.choose(null);
    }
}

// The dispatch desk: the form for a booking, the jobs and the map on one screen. Its parts are in `desk/`.

/** @import { Visit } from '../ui.js' */
/** @import { SearchResults } from '../dev/types' */
/** @import { Place } from '../desk/draft.js' */

import { get, request } from '../api.js';
import { keptInside } from '../desk/border.js';
import { carList } from '../desk/cars.js';
import { readLater } from '../desk/diary.js';
import { copyOf } from '../desk/draft.js';
import { openDraft } from '../desk/drafts.js';
import { BookingForm } from '../desk/form.js';
import { isLate, Jobs } from '../desk/jobs.js';
import { LateJobs } from '../desk/late.js';
import { JobList } from '../desk/list.js';
import { DeskMap } from '../desk/map.js';
import { JobPanel } from '../desk/panel.js';
import { dateOf } from '../desk/when.js';
import { h, show } from '../dom.js';
import { icon } from '../icons.js';
import { duration } from '../format.js';
import { Live } from '../live.js';
import { borderOf, DESK_CITY, learnLabels, loadNames, nameOf, readCountry, zoneOf } from '../names.js';
import { hasRole } from '../role.js';
import { url } from '../url.js';
import { DAY_MS } from '../zones.js';

/** Without an event for this time, the jobs count as old, in milliseconds. They come every two seconds. */
const SILENCE_MS = 6_000;
/** The most rows in the list. The stream has no more jobs than that. */
const ROWS_MAX = 500;
/** How long the jobs that the nodes have found for a filter count as fresh, in milliseconds. */
const FOUND_MS = 10_000;
const UNDER_WAY = ['SEARCHING', 'ASSIGNED', 'ARRIVED', 'IN_PROGRESS'];

/** @param {Visit} visit */
export async function open({ main, signal, query }) {
    // Support sees the jobs, but takes no bookings.
    const [cities, mayBook] = [await readCities(signal), hasRole('dispatcher')];
    const city =
        cities.find((id) => id === Number(query.get('city') ?? localStorage.getItem(DESK_CITY))) ??
        cities[0] ??
        0;
    localStorage.setItem(DESK_CITY, String(city));
    const [vehicles] = await Promise.all([
        get(url('/v1/vehicles', { city_id: city || null }), { signal }),
        readCountry(),
    ]);
    signal.throwIfAborted();
    learnLabels(vehicles);
    const desk = new Desk(main, { cities, city, mayBook }, signal);
    desk.form.serve(city, vehicles);
    if (mayBook) desk.form.resume(signal);
    desk.choose(query.get('job'));
}

/**
 * Returns the numbers of the cities, once their names and time zones are known.
 * @param {AbortSignal} signal
 */
async function readCities(signal) {
    /** @type {{ documents: { name: string }[] }} */
    const { documents } = await get(url('/v1/documents'), { signal });
    const cities = documents.flatMap(({ name }) => (name.startsWith('city.') ? [Number(name.slice(5))] : []));
    await loadNames(cities, signal);
    return cities.sort((a, b) => a - b);
}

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
        onfocus: () => void this.#readDiary(),
        oninput: () => this.#draw(),
    });
    #day = h('input', { type: 'date', name: 'day', onchange: () => void this.#readDiary() });
    /** Counts the reads of the diary, so that an older response does not replace a newer one. */
    #reads = 0;
    #isDiaryPartial = false;
    /** The last search for jobs at the nodes. `at` is by `performance.now()`. */
    #search = { text: '', at: 0, isPartial: false };
    #isCut = false;
    #city;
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
        this.#city = city;
        this.#late = new LateJobs(() => this.#draw(), signal);
        this.#panel = new JobPanel(
            {
                jobs,
                mayBook,
                shown: (details) =>
                    details ? this.#map.showJob(details) : this.#map.showPlaces(this.#places),
                fill: ({ rider_id: rider, rider_name: caller }, { booking, trip }, edits) => {
                    const ahead = edits && trip?.stops?.filter(({ status }) => status === 'AHEAD');
                    const draft = copyOf(ahead ? { ...booking, stops: ahead } : booking, this.#now());
                    openDraft({ draft, caller, rider, edited: edits ? { booking, trip } : null });
                },
                changed: () => {
                    this.#search.at = -Infinity;
                    if (jobs.later.length) void this.#readDiary();
                },
            },
            signal,
        );
        this.form = new BookingForm({
            now: () => this.#now(),
            near: () => keptInside(this.#map.centre(), borderOf(city)),
            placed: (places) => {
                this.#places = places;
                if (places.some(Boolean)) this.choose(null);
                if (!this.#chosen) this.#map.showPlaces(places);
            },
            pin: (take) => {
                if (take) this.choose(null);
                this.#map.pin(take);
            },
            booked: ({ booking_id, pickup_at_ms }) => {
                this.choose(booking_id);
                if ((pickup_at_ms ?? 0) > jobs.now + DAY_MS) void this.#readDiary();
            },
            underWay: (rider) =>
                jobs.all.filter((job) => job.rider_id === rider && UNDER_WAY.includes(job.status)).length,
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
        this.#map.cover(carList(city, (id) => this.choose(id), signal));
        const take = (/** @type {Parameters<Jobs['take']>[0]} */ event) => {
            this.#heard = performance.now();
            jobs.take(event);
            void this.#findJobs();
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

    /**
     * In a big city, the most urgent jobs never include a ride on board. So the nodes apply the filter too.
     * This runs with each event and not with each key, because a search reads all jobs.
     */
    async #findJobs() {
        const text = this.#jobs.more ? this.#filter.value.trim() : '';
        const at = performance.now();
        if (text === this.#search.text && at - this.#search.at < FOUND_MS) return;
        this.#search = { text, at, isPartial: false };
        const search = this.#search;
        if (text.length < 2) return void (this.#jobs.found = []);
        const body = { text, jobs: true, city_id: this.#city || undefined };
        /** @type {SearchResults | null} */
        const results = await request('POST', url('/v1/search'), { body }).catch(() => null);
        if (search !== this.#search) return;
        search.isPartial = results?.partial ?? true;
        this.#jobs.found = results?.jobs?.jobs ?? [];
        this.#draw();
    }

    /** Reads the rides for later of all days again. */
    async #readDiary() {
        const read = (this.#reads += 1);
        const known = { jobs: this.#jobs.later, partial: true };
        const { jobs, partial } = await readLater(this.#city).catch(() => known);
        if (read !== this.#reads) return;
        this.#jobs.later = jobs;
        this.#isDiaryPartial = partial;
        this.#draw();
        if (this.#jobs.find(this.#chosen)?.booking_id !== this.#panel.id) this.choose(this.#chosen);
    }

    /**
     * Shows the next or the previous day under Later. Before tomorrow come the next 24 hours.
     * @param {number} step
     */
    #turnDay(step) {
        const today = dateOf(this.#now(), zoneOf(this.#city));
        const day = dateOf(Date.parse(this.#day.value || today) + step * DAY_MS, 'UTC');
        if (!this.#day.value) void this.#readDiary();
        this.#day.value = day > today ? day : '';
        this.#draw();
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
                h('label', { class: 'day' }, 'Later', this.#day),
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
                key('←→', 'day'),
                key('F', 'find'),
                key('Enter', 'history'),
                key('Esc', 'close'),
            ),
        );
    }

    #draw() {
        const { all, now } = this.#jobs;
        const view = {
            now,
            filter: this.#filter.value.trim(),
            day: this.#day.value,
            zone: zoneOf(this.#city),
        };
        const listed = this.#jobs.listed(view);
        this.#isCut = listed.length > ROWS_MAX;
        this.#list.draw(listed.slice(0, ROWS_MAX), view, (id) => this.#late.reason(id));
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
            this.#isDiaryPartial &&
                (this.#day.value || this.#filter.value) &&
                'Some rides for later could not be read.',
            this.#search.isPartial && 'Some jobs that match may be missing.',
            (this.#jobs.more || this.#isCut) &&
                'There are more jobs than the desk shows. These are the most urgent.',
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
        if (alt === 'N' && mayBook) this.form.next();
        else if (alt === 'S' && mayBook) this.form.addStop();
        // The chosen job may be on a day that the list does not show.
        else if (alt === 'J') (this.#chosen ? this.#list.element : this.#list).focus();
        else if (key === 'Enter' && (ctrlKey || metaKey) && mayBook) void this.form.send();
        else if (target === this.#filter && ['ArrowDown', 'Enter'].includes(key)) this.#list.focus();
        else if (key === 'Escape') this.#close();
        else if (isInList && key === 'Enter' && this.#chosen) location.hash = `#/bookings/${this.#chosen}`;
        else if (isInList && isAtJob && key === 'ArrowRight') this.#turnDay(1);
        else if (isInList && isAtJob && key === 'ArrowLeft') this.#turnDay(-1);
        else if (isAtJob && key.toUpperCase() === 'F') this.#filter.select();
        else if (isAtJob && /^[a-z]$/i.test(key)) void this.#panel.press(key.toUpperCase());
        else return;
        event.preventDefault();
    }

    /** Goes back to all jobs and the whole map. */
    #close() {
        if (this.#panel.element.contains(document.activeElement)) this.#list.element.focus();
        this.#filter.value = '';
        this.#day.value = '';
        this.#map.pin(null);
        this.#draw();
        this.choose(null);
    }
}

// The phone's part of an emergency, by the rules of docs/guides/apps/emergencies.md. Entries are numbered and
// stored, and are sent until a listener has them, however long the phone is without a network.

import { limited, newKey, sleep } from '../api.js';
import { emergencyAuthorization } from '../session.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { background, call, originOf } from './network.js';
import { asPing, here } from './position.js';
import { render, say } from './shell.js';
import { recall, remember, Table } from './store.js';

/** @import { SosEntry, SosReceipt, SosSettings } from '../dev/types' */

/** The most entries of a request, and of an emergency. */
const REQUEST_MAX = 120;
const ENTRIES_MAX = 90_000;
/** After this time without a response, the next listener is tried too. All times are in milliseconds. */
const NEXT_AFTER_MS = 300;
const RESPONSE_MS = 2_500;
/** The bounds of the pause after no listener has responded. */
const PAUSE_MS = 500;
const PAUSE_MAX_MS = 4_000;
/** How often the position is recorded: in the first hour, and later. */
const POSITION_MS = 500;
const POSITION_LATER_MS = 5_000;
const HOUR_MS = 3_600_000;

const table = new Table('emergency');

/** @type {{ settings: SosSettings, open: Incident | null }} */
export const emergency = { settings: { dial: '112', listeners: [] }, open: null };

/** Continues a stored emergency, and renews the settings in the background. */
export async function startEmergencies() {
    emergency.settings = (await recall('sos')) ?? emergency.settings;
    const stored = await table.get('incident');
    if (stored) new Incident(stored.id, stored.first, await table.values(IDBKeyRange.bound(0, Infinity)));
    background(async () =>
        remember('sos', (emergency.settings = await call('GET', url('/v1/sos/settings')))),
    )();
}

/** The open emergency of this phone. It runs from its creation until support closes it. */
export class Incident {
    /** The last response. @type {SosReceipt | null} */
    receipt = null;
    /** True if no listener has responded to the last request. */
    isCutOff = false;
    #id;
    #first;
    #entries;
    /** The entries that no response has confirmed. */
    #unsent;
    #listener = 0;

    /**
     * @param {string} [id] a random UUID by default
     * @param {number} [first] the first number; 1 if the cluster has raised the emergency
     * @param {SosEntry[]} [entries] those that an earlier page has stored
     */
    constructor(id = newKey().replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'), first = 0, entries = []) {
        this.#id = id;
        this.#first = first;
        this.#entries = entries;
        this.#unsent = new Set(entries);
        emergency.open = this;
        table.set('incident', { id, first }).catch(() => {});
        void this.#record();
        void this.#send();
    }

    /** True if the caller's last word is that they are safe. */
    get isSafe() {
        return this.#entries.findLast((entry) => entry.raised || entry.safe)?.safe === true;
    }

    /** True if the caller has called the emergency number, so that the emergency is no secret. */
    get isLoud() {
        return this.#entries.some(({ raised }) => raised && !raised.silent);
    }

    /** Adds an entry. A full disk does not keep it from being sent. @param {Omit<SosEntry, 'n'>} content */
    async add(content) {
        const entry = { n: (this.#entries.at(-1)?.n ?? this.#first - 1) + 1, at_ms: Date.now(), ...content };
        this.#entries.push(entry);
        await table.set(entry.n, entry).catch(() => {});
        this.#unsent.add(entry);
    }

    async #record() {
        const began = this.#entries[0]?.at_ms ?? Date.now();
        while (this.#entries.length < ENTRIES_MAX) {
            await sleep(Date.now() - began < HOUR_MS ? POSITION_MS : POSITION_LATER_MS);
            if (emergency.open !== this) return;
            if (!here.now) continue;
            const { lat, lng, accuracy_m, fix_age_ms } = asPing(here.now);
            void this.add({ position: { lat, lng, accuracy_m, fix_age_ms } });
        }
    }

    /** Returns what matters most: all but positions, then positions from the newest. Else the last entry. */
    #batch() {
        const unsent = [...this.#unsent];
        const ordered = [
            ...unsent.filter((it) => !it.position),
            ...unsent.filter((it) => it.position).reverse(),
        ];
        return ordered.length ? ordered.slice(0, REQUEST_MAX) : this.#entries.slice(-1);
    }

    async #send() {
        // The first entry follows the creation, and is stored before it is sent.
        for (let pause = 0; this.receipt?.state !== 'CLOSED' || this.#unsent.size;) {
            await sleep(pause);
            const entries = this.#batch();
            const receipt = entries.length ? await this.#post(entries) : this.receipt;
            this.isCutOff = entries.length > 0 && !receipt;
            if (receipt) {
                this.receipt = receipt;
                for (const entry of entries) this.#unsent.delete(entry);
                const missing = new Set(receipt.missing);
                for (const entry of this.#entries) if (missing.has(entry.n)) this.#unsent.add(entry);
            }
            const longer = Math.min(PAUSE_MS + 1.5 * pause, PAUSE_MAX_MS);
            pause = this.isCutOff ? (longer * (1 + Math.random())) / 2 : PAUSE_MS;
            render();
        }
        emergency.open = null;
        say(t('Support has closed the emergency.'));
        await table.clear();
    }

    /**
     * Sends entries to one listener after the other, without waiting for the earlier ones. Returns the
     * first response, or `null`. It uses `fetch` itself, because no sign-in may hold it up.
     * @param {SosEntry[]} entries
     * @returns {Promise<SosReceipt | null>}
     */
    async #post(entries) {
        const listeners = [...new Set([...emergency.settings.listeners.map(originOf), location.origin])];
        const responded = new AbortController();
        const tries = listeners.map(async (_, place) => {
            const listener = (this.#listener + place) % listeners.length;
            await sleep(place * NEXT_AFTER_MS, responded.signal);
            const response = await fetch(`${listeners[listener]}${url('/v1/sos/{id}', { id: this.#id })}`, {
                method: 'POST',
                headers: { ...emergencyAuthorization(), 'Content-Type': 'application/json' },
                body: JSON.stringify({ entries }),
                signal: limited(RESPONSE_MS).signal,
            });
            if (!response.ok) throw new Error(`status ${response.status}`);
            return { listener, receipt: /** @type {SosReceipt} */ (await response.json()) };
        });
        const first = await Promise.any(tries).catch(() => null);
        responded.abort();
        // While a single disk has the entries, the next request goes elsewhere.
        if (first) this.#listener = first.listener + (first.receipt.copies < 2 ? 1 : 0);
        return first?.receipt ?? null;
    }
}

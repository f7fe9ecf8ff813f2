// Jobs that have waited for a car for too long. Each sounds once, and says why no car fits.

/** @import { Jobs } from './jobs.js' */

import { get } from '../api.js';
import { whyNoCar } from '../reasons.js';
import { LATE_JOB, play } from '../sound.js';
import { say } from '../ui.js';
import { url } from '../url.js';
import { isLate, nameIn } from './jobs.js';

/** How long a reason is shown before it is read again, in milliseconds. */
const AGAIN_MS = 6_000;
/** The most reasons that are read after one event. Each takes two requests. */
const READS_MAX = 3;

/** The late jobs that have sounded. They stay quiet when the dispatcher comes back from another page. */
let sounded = new Set();

export class LateJobs {
    /** @type {Map<string, { text: string, at: number }>} */
    #reasons = new Map();
    #isReading = false;
    #changed;
    #signal;

    /** @param {() => void} changed is called when there are new reasons @param {AbortSignal} signal */
    constructor(changed, signal) {
        this.#changed = changed;
        this.#signal = signal;
    }

    /** Returns why a job has no car. Empty until that is known. @param {string} id */
    reason(id) {
        return this.#reasons.get(id)?.text ?? '';
    }

    /** Looks at the jobs after an event. @param {Jobs} jobs */
    watch({ all, now, partial }) {
        const late = all.filter((job) => isLate(job, now));
        const ids = late.map(({ booking_id }) => booking_id);
        const first = late.find(({ booking_id }) => !sounded.has(booking_id));
        if (first) {
            say(first.car ? `The car for ${nameIn(first)} is late.` : `${nameIn(first)} has no car.`);
            play(LATE_JOB);
        }
        sounded = new Set(partial ? [...sounded, ...ids] : ids);
        for (const id of this.#reasons.keys()) if (!sounded.has(id)) this.#reasons.delete(id);
        const withoutCar = late.filter(({ car }) => !car).map(({ booking_id }) => booking_id);
        if (!this.#isReading) void this.#read(withoutCar, now);
    }

    /** Reads the reasons that are missing, and then the oldest. @param {string[]} ids @param {number} now */
    async #read(ids, now) {
        const readAt = (/** @type {string} */ id) => this.#reasons.get(id)?.at ?? 0;
        const due = ids.filter((id) => now - readAt(id) >= AGAIN_MS).sort((a, b) => readAt(a) - readAt(b));
        if (!due.length) return;
        this.#isReading = true;
        const options = { signal: this.#signal, retry_timeout_ms: 0 };
        for (const id of due.slice(0, READS_MAX)) {
            const path = url('/v1/bookings/{id}', { id });
            const text = await Promise.all([get(path, options), get(path.join('/explain'), options)]).then(
                ([booking, explanation]) => whyNoCar(booking, explanation),
                // The last reason stays, and the next round tries again.
                () => this.reason(id),
            );
            this.#reasons.set(id, { text, at: now });
        }
        this.#isReading = false;
        this.#changed();
    }
}

// Brings in drivers, riders or rides for later from a CSV file. The node reads and checks the file, exactly
// as for `hansom import`.

/** @import { Child } from '../dom.js' */
/** @import { ImportedRow, ImportResult, ImportRow, RowProblem, RowsOf } from '../dev/types' */
/** @import { Section } from './store.js' */

import { request } from '../api.js';
import { h } from '../dom.js';
import { number, sentence, some, words } from '../format.js';
import { paged } from '../paged.js';
import { failure, single, table } from '../ui.js';
import { url } from '../url.js';
import { notice } from './form.js';

/** The most rows of one request. */
const BATCH_ROWS = 50;
/** An import waits this long for a node that restarts, or for a rate limit, in milliseconds. */
const PATIENCE_MS = 120_000;

/** What each kind of row is called, and its usual columns. @type {Record<RowsOf, [string, string]>} */
const KINDS = {
    drivers: ['driver', 'name, phone, plate, call sign, vehicle type, verified until, balance'],
    riders: ['rider', 'id, name, phone, account, email, rating, balance'],
    rides: ['ride', 'rider id, pickup at, pickup lat, pickup lng, destination lat, destination lng, note'],
};

/** One file on its way in. @typedef {{ of: RowsOf, rows: ImportRow[], signal: AbortSignal }} Upload */

/**
 * Checks or imports all rows, and shows how far it has got.
 * @param {Upload} upload
 * @param {boolean} check
 * @param {HTMLElement} status
 */
async function send({ of, rows, signal }, check, status) {
    /** @type {ImportResult} */
    const all = { rows: [], problems: [] };
    for (let done = 0; done < rows.length; done += BATCH_ROWS) {
        status.textContent = `${check ? 'Checking' : 'Importing'}: ${number(done)} of ${number(rows.length)}`;
        const body = { of, check, rows: rows.slice(done, done + BATCH_ROWS) };
        const result = await request('POST', url('/v1/imports'), {
            body,
            signal,
            retry_timeout_ms: PATIENCE_MS,
        });
        all.rows.push(...result.rows);
        all.problems.push(...result.problems);
    }
    return all;
}

/** Returns a problem for each row that names the record of an earlier one. @param {ImportedRow[]} rows */
function duplicates(rows) {
    // Of several entries with one key, a map keeps the last.
    const first = new Map(rows.toReversed().map(({ key, line }) => [key, line]));
    const repeats = rows.filter(({ key, line }) => first.get(key) !== line);
    return repeats.map(({ key, line }) => ({ line, problem: `is the same as line ${first.get(key)}` }));
}

/** Returns a remark for each record that exists with other values. @param {ImportedRow[]} rows */
const differences = (rows) =>
    rows.flatMap(({ line, differs_in = [] }) =>
        differs_in.length
            ? { line, problem: `exists, and keeps its own ${words(differs_in.join(', '))}` }
            : [],
    );

/** @param {RowProblem[]} problems */
const problemList = (problems) =>
    paged(
        problems.toSorted((a, b) => a.line - b.line),
        (page) => page,
        (page) =>
            table(
                'Problems',
                [
                    { name: 'Line', kind: 'main', cell: ({ line }) => String(line) },
                    { name: 'Column', cell: ({ column }) => column ?? '–' },
                    { name: 'Problem', kind: 'wide', cell: ({ problem }) => problem },
                ],
                page,
            ),
    );

/** Returns the rows as the node has read them. @param {ImportRow[]} rows @param {ImportedRow[]} checked */
function preview(rows, checked) {
    const existing = new Set(checked.filter(({ is_new }) => !is_new).map(({ line }) => line));
    const names = [...new Set(rows.flatMap(({ cells }) => Object.keys(cells)))];
    const columns = [
        {
            name: 'Line',
            cell: (/** @type {ImportRow} */ it) => `${it.line}${existing.has(it.line) ? ', exists' : ''}`,
        },
        ...names
            .toSorted((a, b) => Number(b === 'name') - Number(a === 'name'))
            .map((name) => ({
                name: sentence(words(name)),
                cell: (/** @type {ImportRow} */ { cells }) => cells[name] ?? '',
            })),
    ];
    const faint = (/** @type {ImportRow} */ { line }) => existing.has(line);
    return paged(
        rows,
        (page) => page,
        (page) => table('Preview', columns, page, { faint }),
    );
}

/** The place of the page that shows one file, from its check to its invitations. */
class Steps {
    element = h('div');
    #status = h('p', { role: 'status' });

    /**
     * Runs a step, and shows what it returns. A step that has failed can be repeated.
     * @param {() => Promise<Child[]>} step
     */
    async #run(step) {
        this.#status.textContent = 'Please wait.';
        this.element.replaceChildren(this.#status);
        const shown = await step().catch((error) => [failure(error, () => void this.#run(step))]);
        this.element.replaceChildren(h('div', { class: 'steps-of-import' }, ...shown));
    }

    /** @param {string} label @param {() => Promise<Child[]>} step */
    #button(label, step) {
        const onclick = single(() => this.#run(step));
        return h('p', h('button', { type: 'button', class: 'primary', onclick }, label));
    }

    /** @param {RowsOf} of @param {File} file @param {AbortSignal} signal */
    constructor(of, file, signal) {
        void this.#run(() => this.#check(of, file, signal));
    }

    /** @param {RowsOf} of @param {File} file @param {AbortSignal} signal */
    async #check(of, file, signal) {
        const read = await request('POST', url('/v1/imports/table', { of }), { file, signal });
        const upload = { of, rows: read.rows, signal };
        const checked = await send(upload, true, this.#status);
        const problems = [...read.problems, ...checked.problems, ...duplicates(checked.rows)];
        const unknown =
            read.unknown_columns.length > 0 &&
            notice(
                'These columns are left out, because their names are unknown.',
                read.unknown_columns.join(', '),
            );
        if (problems.length) {
            const title = `${file.name} has ${some(problems.length, 'problem')}.`;
            const advice = 'Nothing was imported. Correct the file, and choose it again.';
            return [notice(title, advice), unknown, await problemList(problems)];
        }
        const existing = new Set(checked.rows.filter(({ is_new }) => !is_new).map(({ key }) => key));
        const [fresh, kept] = [checked.rows.length - existing.size, differences(checked.rows)];
        return [
            h('p', `${file.name} is good: ${number(fresh)} new, ${number(existing.size)} there already.`),
            unknown,
            // A row that exists may still lack its balance, if an import was interrupted.
            read.rows.length > 0 &&
                this.#button(`Import ${some(read.rows.length, KINDS[of][0])}`, () =>
                    this.#import(upload, existing),
                ),
            kept.length > 0 && (await problemList(kept)),
            await preview(read.rows, checked.rows),
        ];
    }

    /** @param {Upload} upload @param {Set<string>} existing the keys of the rows that were there before */
    async #import(upload, existing) {
        const done = await send(upload, false, this.#status);
        // `is_new` is false in a request that was repeated.
        const fresh = done.rows.filter(({ key }) => !existing.has(key));
        const remarks = [...done.problems, ...differences(done.rows)];
        const invite = `Invite ${some(fresh.length, 'new driver')} by SMS`;
        return [
            h('p', h('strong', `Imported: ${some(fresh.length, KINDS[upload.of][0])}.`), ' No SMS was sent.'),
            upload.of === 'drivers' &&
                fresh.length > 0 &&
                this.#button(invite, () => this.#invite(fresh, upload.signal)),
            remarks.length > 0 && (await problemList(remarks)),
        ];
    }

    /** @param {ImportedRow[]} people @param {AbortSignal} signal */
    async #invite(people, signal) {
        /** @type {RowProblem[]} */
        const problems = [];
        for (const [n, { key: person, line }] of people.entries()) {
            signal.throwIfAborted();
            this.#status.textContent = `Inviting: ${number(n)} of ${number(people.length)}`;
            await request('POST', url('/v1/invitations'), {
                body: { person },
                signal,
                retry_timeout_ms: PATIENCE_MS,
            }).catch((error) => problems.push({ line, problem: `was not invited: ${error.message}` }));
        }
        return [
            h('p', h('strong', `Invited: ${some(people.length - problems.length, 'driver')}.`)),
            problems.length > 0 && (await problemList(problems)),
        ];
    }
}

/** @type {Section} */
export const imports = {
    title: 'Import',
    about: 'From a spreadsheet that is saved as CSV. You see a preview first, and nobody is created twice.',
    async list({ signal }) {
        const place = h('div');
        const chooser = (/** @type {RowsOf} */ of) => {
            const onchange = () => {
                const [file] = input.files ?? [];
                if (file) place.replaceChildren(new Steps(of, file, signal).element);
                place.scrollIntoView({ block: 'nearest' });
                // Choosing the same file again is then a change too.
                input.value = '';
            };
            const input = h('input', { type: 'file', accept: '.csv,.tsv,.txt', class: 'unseen', onchange });
            const hint = h('p', { class: 'hint' }, `Usual columns: ${KINDS[of][1]}.`);
            return h('div', h('label', { class: 'button' }, `Choose a file of ${of}`, input), hint);
        };
        const kinds = /** @type {RowsOf[]} */ (Object.keys(KINDS));
        return h(
            'div',
            { class: 'steps-of-import' },
            h('div', { class: 'choosers' }, ...kinds.map(chooser)),
            place,
        );
    },
};

// Changes that a person asks for. Each is stored with its idempotency key before it is sent, and is
// repeated with that key until the cluster decides, also after a reload. So it is applied once.
// A driver's steps are sent in their order, so a whole ride can wait for the network.
// If the storage fails, a command is sent from memory, and would not survive a reload.

import { newKey, Refusal } from '../api.js';
import { t } from '../texts.js';
import { Url } from '../url.js';
import { backoff, call, isRetryable, isSilent } from './network.js';
import { render, unstored } from './shell.js';
import { Table } from './store.js';

/**
 * @typedef {{ name: string, method: string, path: string, body: unknown, key: string,
 *     pressed_ms: number, until_ms: number }} Command
 * @typedef {object} Handlers
 * @property {(command: Command) => Promise<void>} [prepare] runs before each try, and may fail as a request
 *     does
 * @property {(command: Command, response: any) => unknown} applied may run twice, if the page is reloaded
 * @property {(command: Command, refusal: Refusal) => unknown} refused
 */

/** How long a command is repeated, in milliseconds. The cluster knows its key for a day. */
const VALID_MS = 12 * 3_600_000;
const TOO_LATE = t('There was no connection for too long, so your request was not sent again.');
/** The screen shows a waiting step as done only after this time, so that a double tap is not two steps. */
const DOUBLE_TAP_MS = 1_000;

const table = new Table('commands');
/** @type {Set<Command>} */
const pending = new Set();
/** @type {Handlers} */
let handlers;
/** Resolves when the last step has its result. */
let lastStep = Promise.resolve();
/** True from a failed try of a step until no step waits. */
let isStalled = false;

/** @param {{ name: string }} command */
const isStep = ({ name }) => name === 'step' || name === 'cash';
/** Returns the steps and reports of cash that have no result yet, oldest first. */
export const pendingSteps = () => [...pending].filter(isStep);
/** Returns those of them that wait for the network. The screen goes on as if they were applied. */
export const stalledSteps = () =>
    pendingSteps().filter(
        ({ pressed_ms }) => (isStalled || isSilent()) && Math.abs(Date.now() - pressed_ms) > DOUBLE_TAP_MS,
    );

/**
 * Returns the options of a command's next try. A step says how long ago it was pressed, and asks for
 * the sealed copy of its trip.
 * @param {Command} command
 */
export function requestOptions({ name, body, key, pressed_ms }) {
    const age_ms = Date.now() - pressed_ms;
    /** @type {Record<string, string>} */
    const headers = {};
    if (name === 'step' || name === 'accept') headers['X-Backup'] = 'true';
    if (name === 'step' && age_ms > 0) headers['X-Step-Age-Ms'] = String(age_ms);
    return { body, key, headers };
}

/** Continues the commands that an earlier page has left. @param {Handlers} given */
export async function startCommands(given) {
    handlers = given;
    for (const command of (await table.values()).sort((a, b) => a.pressed_ms - b.pressed_ms)) {
        pending.add(command);
        enqueue(command);
    }
}

/** Returns true if one of these commands has no result yet; without names, any. @param {string[]} names */
export const isPending = (...names) => [...pending].some(({ name }) => !names.length || names.includes(name));

/**
 * Stores a command and sends it. Its result goes to the handlers. A second press of a button does nothing.
 * @param {string} name tells the handlers what it is
 * @param {string} method
 * @param {Url} path
 * @param {unknown} [body]
 * @param {number} [valid_ms] shorter for what would surprise later, such as a booking
 */
export async function send(name, method, path, body = {}, valid_ms = VALID_MS) {
    // A ride can have several pauses, so only the last step can be a second press.
    const recent = isStep({ name }) ? pendingSteps().slice(-1) : [...pending];
    if (recent.some((other) => other.name === name && other.path === String(path))) return;
    const command = {
        name,
        method,
        path: Url.text(path),
        body,
        key: newKey(),
        pressed_ms: Date.now(),
        until_ms: Date.now() + valid_ms,
    };
    pending.add(command);
    render();
    const storing = table.set(command.key, command).catch(() => {
        unstored.add(command.key);
        render();
    });
    // It takes its place in the queue now, because a later step may be stored sooner.
    enqueue(command, storing);
    await storing;
}

/** @param {Command} command @param {Promise<unknown>} [storing] */
function enqueue(command, storing = Promise.resolve()) {
    const run = () => storing.then(() => deliver(command));
    if (isStep(command)) lastStep = lastStep.then(run).catch(reportError);
    else void run();
}

/** @param {Command} command */
async function deliver(command) {
    const outcome = await outcomeOf(command);
    if (outcome instanceof Refusal) await handlers.refused(command, outcome);
    else await handlers.applied(command, outcome);
    // If it stays stored, the next page repeats it with the same key, which changes nothing.
    await table.delete(command.key).catch(() => {});
    unstored.delete(command.key);
    pending.delete(command);
    isStalled &&= pendingSteps().length > 0;
    render();
}

/** Returns the response to a command, or its final {@link Refusal}. @param {Command} command */
async function outcomeOf(command) {
    const { method, path, until_ms } = command;
    for (let failures = 0; Date.now() < until_ms; failures++) {
        try {
            await handlers.prepare?.(command);
            return await call(method, new Url(path), requestOptions(command));
        } catch (error) {
            if (!(error instanceof Refusal)) throw error;
            if (!isRetryable(error)) return error;
            isStalled ||= isStep(command);
            await backoff(failures, error);
        }
    }
    return new Refusal({ detail: TOO_LATE });
}

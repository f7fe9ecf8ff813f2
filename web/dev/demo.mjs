// Runs `hansom demo` with the console's files of this directory's parent, and one browser that shows it.

import { fileURLToPath } from 'node:url';
import { Page } from './browser.mjs';
import { Child, eventually as waitFor, freePort, Hopeless } from './processes.mjs';

export const NODE = `http://127.0.0.1:${await freePort()}`;
/** Timeout of each wait. It is far longer than a demo takes. */
const WAIT_MS = 300_000;

let demo;
export let browser;

/** Repeats a step until it has a result. Fails at once if the demo has ended. */
export function eventually(what, step) {
    const unlessEnded = () => {
        if (demo.hasEnded) throw new Hopeless(`the demo has ended before this: ${what}`);
        return step();
    };
    return waitFor(what, unlessEnded, WAIT_MS).catch((error) => {
        console.error(`The demo printed:\n${demo.output}`);
        throw error;
    });
}

/** Waits until the demo has printed a text. */
export const printed = (text) => eventually(`the demo prints "${text}"`, () => demo.output.includes(text));

export const command = (path, body) => browser.command(path, body);
export const tool = (cmd, params) => browser.tool(cmd, params);
export const run = (script) => browser.run(script);

/** Starts the browser, and the demo with these flags. */
export async function start(hansom, flags, { stays = true } = {}) {
    if (!hansom) throw new Error('the first argument must be the path of a built `hansom`');
    browser = await Page.open(NODE, { width: 1400, height: 900, watched: false });
    const files = fileURLToPath(new URL('..', import.meta.url));
    const page = [...(stays ? ['--stay'] : []), '--page', new URL(NODE).host, '--console-dir', files];
    demo = await Child.start(hansom, ['demo', ...page, ...flags.split(' ')]);
}

/** Ends the demo, which ends its nodes. */
export async function stop() {
    demo?.signal('SIGTERM');
    await waitFor('the demo ends', () => demo?.hasEnded ?? true);
}

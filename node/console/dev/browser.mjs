// Opens Chromium without a GPU for the scripts here, and runs `hansom demo` with the console's files of
// this directory's parent.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

export const NODE = 'http://127.0.0.1:21981';
const DRIVER = 'http://127.0.0.1:21982';
/** Timeout of each wait. It is far longer than a demo takes. */
const START_MS = 300_000;

let demo;
let output = '';
let session = '';

/** Repeats a step until it has a result. */
export async function eventually(what, step) {
    const until = performance.now() + START_MS;
    for (;;) {
        const found = await step().catch(() => null);
        if (found) return found;
        if (performance.now() > until || hasEnded())
            throw new Error(`not in time: ${what}. The demo printed:\n${output}`);
        await sleep(100);
    }
}

const hasEnded = () => demo && (demo.exitCode !== null || demo.signalCode !== null);

/** Waits until the demo has printed a text. */
export const printed = (text) => eventually(`the demo prints "${text}"`, async () => output.includes(text));

/** Sends a command of WebDriver. */
export async function command(path, body) {
    const response = await fetch(`${DRIVER}${session}${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
    });
    const { value } = await response.json();
    if (!response.ok) throw new Error(value.message);
    return value;
}
export const tool = (cmd, params) => command('/goog/cdp/execute', { cmd, params });
export const run = (script) => command('/execute/sync', { script, args: [] });

/** Starts the browser and the demo with these flags. Ends the script if there is no browser. */
export async function start(hansom, demoFlags, browserFlags = []) {
    if (!hansom) throw new Error('the first argument must be the path of a built `hansom`');
    const driver = spawn('chromedriver', [`--port=${new URL(DRIVER).port}`], { stdio: 'ignore' });
    const missing = await new Promise((resolve) => {
        driver.on('error', () => resolve(true));
        driver.on('spawn', () => resolve(false));
    });
    if (missing) {
        console.error('SKIPPED: there is no chromedriver on this machine');
        process.exit(process.env.CI === 'true' ? 1 : 0);
    }
    await eventually('the driver responds', () => fetch(`${DRIVER}/status`));
    const options = { args: ['--headless=new', '--no-sandbox', '--disable-gpu', ...browserFlags] };
    const wanted = { capabilities: { alwaysMatch: { 'goog:chromeOptions': options } } };
    session = `/session/${(await command('/session', wanted)).sessionId}`;
    const files = fileURLToPath(new URL('..', import.meta.url));
    const page = ['--stay', '--page', new URL(NODE).host, '--console-dir', files];
    demo = spawn(hansom, ['demo', ...page, ...demoFlags.split(' ')]);
    for (const stream of [demo.stdout, demo.stderr]) stream.on('data', (text) => (output += text));
    await once(demo, 'spawn');
}

/** Ends both. */
export async function stop() {
    // The driver then ends the browser.
    await fetch(`${DRIVER}/shutdown`).catch(() => {});
    // The demo then ends its nodes, and deletes their data.
    if (demo?.kill()) await once(demo, 'exit');
}

// Runs the browser tests, one on each core, and prints the output and the time of each when it ends. With
// filters, it runs those whose names contain one of them.
//
//   node run.mjs HANSOM [FILTER...]

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';

/** These run `hansom demo`, and never at the same time: two demos could choose the same port for a node. */
const DEMOS = ['demo-kills', 'accessibility', 'demo-osm', 'demo-visitor'];
/** The longest of the others. They begin in this order, so that no core ends long after the rest. */
const LONGEST = [
    // With HANSOM_FULL=1 it takes eight minutes.
    'phones-locked',
    'phones-offline',
    'phones-kinds',
    'countries',
    'pickups',
    'paying',
    'phones-card',
    'phones-regions',
    'desk',
    'first-day',
    'settings',
    'operator',
    'reports',
];

const [hansom, ...filters] = process.argv.slice(2);
const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
const rank = ({ name }) => [...LONGEST, name].indexOf(name);
const tests = ['accessibility.mjs', ...readdirSync(pathOf('e2e')).map((file) => `e2e/${file}`)]
    .filter((file) => file.endsWith('.mjs'))
    .map((file) => ({ name: basename(file, '.mjs'), path: pathOf(file) }))
    .filter(({ name }) => !filters.length || filters.some((filter) => name.includes(filter)))
    .sort((a, b) => rank(a) - rank(b));
if (!tests.length) {
    console.error(`no browser test matches: ${filters.join(' ')}`);
    process.exit(1);
}

const ended = new AbortController();
process.on('exit', () => ended.abort());
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

const secondsSince = (ms) => Math.round((performance.now() - ms) / 1_000);
const failed = [];

async function drain(queue) {
    while (queue.length) {
        const { name, path } = queue.shift();
        const began = performance.now();
        const child = spawn(process.execPath, [path, hansom], { signal: ended.signal });
        let output = '';
        for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
        const [status] = await once(child, 'close');
        if (status !== 0) failed.push(name);
        console.log(`${output}${name} ${status === 0 ? 'passed' : 'FAILED'} in ${secondsSince(began)} s`);
    }
}

const demos = tests.filter(({ name }) => DEMOS.includes(name));
const others = tests.filter((test) => !demos.includes(test));
await Promise.all([
    drain(demos).then(() => drain(others)),
    ...Array.from({ length: availableParallelism() - 1 }, () => drain(others)),
]);
console.log(
    `${tests.length - failed.length} of ${tests.length} browser tests passed in ${secondsSince(0)} s`,
);
if (failed.length) console.error(`failed: ${failed.join(' ')}`);
process.exitCode = failed.length ? 1 : 0;

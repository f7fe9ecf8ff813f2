// Measures the map in Chromium without a GPU: the time to the first picture with an empty cache, and the time
// of each picture. It needs Chromium with its driver. Run nothing else meanwhile. A real node and its drivers
// share the machine with the browser, so use a release build. `speed-desk.mjs` measures the desk.
//
//   node web/dev/speed.mjs HANSOM [--cars 10000] [--loads 10]

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { command, eventually, NODE, printed, run, start, stop, tool } from './demo.mjs';

const { values: options, positionals } = parseArgs({
    allowPositionals: true,
    options: { cars: { type: 'string', default: '10000' }, loads: { type: 'string', default: '10' } },
});
/** One node, and a light load that lasts longer than the measurement. */
const TOWN = '--nodes 1 --no-kill --roads --speed 1 --riders 100 --operations 50 --seconds 3600';
/** How long pictures are timed after each load. */
const WATCH_MS = 5_000;

/** Runs in the page before its own scripts. Notes each picture with cars: its end, its duration, the cars. */
const WATCH = `{
    const requestFrame = window.requestAnimationFrame.bind(window);
    const counts = () => [...document.querySelectorAll('.legend b')].slice(0, 4);
    window.pictures = [];
    window.requestAnimationFrame = (draw) =>
        requestFrame((now) => {
            const began = performance.now();
            draw(now);
            // A canvas may draw later, but not later than its pixels are read.
            for (const canvas of document.querySelectorAll('canvas.layer'))
                if (canvas.width) canvas.getContext('2d').getImageData(0, 0, 1, 1);
            const ended = performance.now();
            const cars = counts().reduce((sum, { textContent }) => sum + Number(textContent.replace(/\\D/g, '')), 0);
            if (cars) window.pictures.push([ended, ended - began, cars]);
        });
}`;

/** Describes milliseconds by their median, 95th percentile and maximum. */
function spread(times) {
    const sorted = times.toSorted((a, b) => a - b);
    const at = (percent) => sorted[Math.max(1, Math.ceil((sorted.length * percent) / 100)) - 1].toFixed(0);
    return `median ${at(50)} ms, p95 ${at(95)} ms, max ${at(100)} ms of ${sorted.length}`;
}

try {
    await start(positionals[0], `${TOWN} --fleet-size ${options.cars}`);
    await printed('riders start booking');
    await tool('Page.addScriptToEvaluateOnNewDocument', { source: WATCH });
    const first = [];
    const each = [];
    let cars = 0;
    for (let load = 0; load < Number(options.loads); load += 1) {
        await command('/url', { url: 'about:blank' });
        await tool('Network.clearBrowserCache', {});
        await command('/url', { url: `${NODE}/console/` });
        const seen = () => run('return window.pictures');
        await eventually('a picture with cars', async () => (await seen()).length > 0);
        await sleep(WATCH_MS);
        const pictures = await seen();
        first.push(pictures[0][0]);
        each.push(...pictures.map(([, took]) => took));
        cars = Math.max(cars, ...pictures.map(([, , shown]) => shown));
    }
    console.log(`first picture, empty cache: ${spread(first)} loads`);
    console.log(`a picture with up to ${cars} cars in sight: ${spread(each)}`);
} finally {
    await stop();
}

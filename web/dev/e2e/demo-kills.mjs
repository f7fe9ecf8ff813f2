// The page of `hansom demo` while nodes are killed: cars move, riders wait, and the cells and partitions of a
// killed node are marked until others have them. It prints how long the marks took, but checks no time.
// With `HANSOM_KILLS=20`, it measures 20 further kills.

import { browser, eventually, NODE, run, start, stop } from '../demo.mjs';

/**
 * A town with fewer cars than riders. Until the test ends it, one node after another is down for up to 10 s.
 */
const TOWN = '--riders 44 --fleet-size 40 --share-pct 0 --operations 20 --speed 4 --roads --kills 1000';

/** XPath: a car is on the way, and a rider waits. */
const RUNS = `//button[contains(., 'To the pickup')]/b[. != '0']
    and //button[contains(., 'Waiting riders')]/b[. != '0']`;
/** XPath: the demo shows how far it is. */
const PROGRESS = "//*[contains(@class, 'strip')]//*[@class = 'progress']";
/** XPath: a node has cells on the map. */
const CELLS = "//p[@class = 'owners']/span[. = 'NODE']";
/** XPath: cells are hatched, and the legend says why. */
const HATCHED = "//p[@class = 'owners']/span[. = 'no response']";
/** XPath: a node leads partitions. */
const PARTITIONS = "//tr[th = 'NODE']/td[@class = 'leader']";
/** XPath: a partition has no leader. */
const LEADERLESS = "//td[@class = 'lost']";

/**
 * Runs in the page. It lets the test pause the page, because some moments are shorter than a picture takes.
 */
function instrument() {
    const { read } = ReadableStreamDefaultReader.prototype;
    const now = performance.now.bind(performance);
    /** The live streams wait for this. */
    let paused = Promise.resolve();
    let release = () => {};
    /** Kills before this time do not count. */
    let since = Infinity;
    /** What a node must have for its kill to count, as an XPath expression with `NODE`. */
    let held = 'false()';
    /** The last kill that counts. */
    let kill = null;

    ReadableStreamDefaultReader.prototype.read = async function () {
        const part = await read.call(this);
        await paused;
        return part;
    };

    /** Returns true if an XPath expression is true. */
    const is = (wanted) =>
        document.evaluate(`boolean(${wanted})`, document, null, XPathResult.BOOLEAN_TYPE).booleanValue;

    new EventSource('/demo/events').addEventListener('fault', ({ data }) => {
        const { kind, at_ms, node } = JSON.parse(data);
        const counts = kind === 'KILLED' && at_ms >= since && is(held.replaceAll('NODE', node));
        if (counts) kill = { at_ms, node };
    });

    window.test = {
        /**
         * Pauses the page at the first frame in which `wanted` is true. If `lost` is given, it first
         * waits for the kill of a node that has this, and `NODE` in `wanted` stands for it. Then sets
         * `test.moment`, with that node and the milliseconds since its kill.
         */
        pauseAt(wanted, lost) {
            test.moment = null;
            since = Date.now();
            held = lost ?? 'false()';
            kill = null;
            const look = () => {
                if ((lost && !kill) || !is(wanted.replaceAll('NODE', kill?.node))) {
                    requestAnimationFrame(look);
                    return;
                }
                test.moment = kill ? { node: kill.node, after_ms: Date.now() - kill.at_ms } : {};
                paused = new Promise((resolve) => {
                    release = resolve;
                });
                // Otherwise the page turns grey after some seconds, because its data is old.
                const at = now();
                performance.now = () => at;
            };
            look();
        },
        resume() {
            performance.now = now;
            release();
        },
        /** Returns how far each car is from the centre of the map, as the page writes it. */
        cars() {
            document.querySelector("[title='Show the map as tables']").click();
            const rows = [...document.querySelectorAll("[aria-label='Cars'] tbody tr")];
            const cars = rows.map(({ cells }) => [cells[0].textContent, cells[2].textContent]);
            document.querySelector('.tables button').click();
            return Object.fromEntries(cars);
        },
    };
}

/** Waits for a moment as `test.pauseAt` does, and returns it. If it has a `name`, its layout is checked. */
async function moment(wanted, { lost = null, name, axe } = {}) {
    await browser.run('test.pauseAt(...arguments)', wanted, lost);
    const found = await eventually(wanted, () => run('return test.moment'));
    if (name) await browser.checkLayout(name, { axe });
    await run('test.resume()');
    return found;
}

try {
    await start(process.argv[2], TOWN);
    await eventually('the demo serves its page', async () => (await fetch(`${NODE}/console/`)).ok);
    await browser.open('/console/#/demo');
    await browser.see('on a trip now');
    await run(`(${instrument})()`);

    // The map first shows the part of the world that has cars now.
    await browser.click('.tabs [href="#/"]');
    await moment(`${RUNS} and ${PROGRESS}`, { name: 'demo-1-city' });
    const owner = await moment(HATCHED, { lost: CELLS, name: 'demo-2-killed', axe: true });
    console.log(`the map hatched the cells of ${owner.node} ${owner.after_ms} ms after its kill`);
    await browser.click('Cluster');
    const leader = await moment(LEADERLESS, { lost: PARTITIONS, name: 'demo-3-killed', axe: true });
    console.log(`the table marked the partitions of ${leader.node} ${leader.after_ms} ms after its kill`);

    // The next kill follows a node's return within a second, so `operator.mjs` checks how that is shown.
    await browser.click('.tabs [href="#/"]');
    await moment(`//p[@class = 'owners'] and not(${HATCHED}) and ${RUNS}`, { name: 'demo-4-goes-on' });

    const before = await run('return test.cars()');
    await eventually('a car moves', async () => {
        const now = await run('return test.cars()');
        return Object.entries(before).some(([car, place]) => car in now && now[car] !== place);
    });

    const tookMs = [];
    while (tookMs.length < Number(process.env.HANSOM_KILLS ?? 0)) {
        await moment(`not(${HATCHED})`);
        // If the killed node served the page's stream, its cells may have new owners before the next stream
        // opens. They are then never hatched, and that kill must count too.
        tookMs.push((await moment(`${HATCHED} or not(${CELLS})`, { lost: CELLS })).after_ms);
    }
    if (tookMs.length)
        console.log(`the map showed further kills after ${tookMs.sort((a, b) => a - b).join(', ')} ms`);
    await browser.check();
} finally {
    await stop();
}

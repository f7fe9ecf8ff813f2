// Pauses the page of the demo, because some moments are shorter than a picture takes.
// `demo_page.rs` runs this script in the page.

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
     * waits for the kill of a node that has this, and `NODE` in `wanted` stands for it. Passes that
     * node and the milliseconds since then to `done`.
     */
    pauseAt(wanted, lost, done) {
        since = Date.now();
        held = lost ?? 'false()';
        kill = null;
        const look = () => {
            if ((lost && !kill) || !is(wanted.replaceAll('NODE', kill?.node))) {
                requestAnimationFrame(look);
                return;
            }
            const result = kill && { node: kill.node, after_ms: Date.now() - kill.at_ms };
            paused = new Promise((resolve) => {
                release = resolve;
            });
            // Otherwise the page turns grey after some seconds, because its data is old.
            const at = now();
            performance.now = () => at;
            done(result);
        };
        look();
    },
    resume() {
        performance.now = now;
        release();
    },
    /** Passes how far each car is from the centre of the map, as the page writes it. */
    cars(done) {
        document.querySelector("[title='Show the map as tables']").click();
        const rows = [...document.querySelectorAll("[aria-label='Cars'] tbody tr")];
        const cars = rows.map(({ cells }) => [cells[0].textContent, cells[2].textContent]);
        document.querySelector('.tables button').click();
        done(Object.fromEntries(cars));
    },
};

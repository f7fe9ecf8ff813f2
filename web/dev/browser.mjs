// A WebDriver client for Chromium without a GPU. Each page is a browser of its own, with its own storage.
// It also drives WebKit, but without all that needs the Chrome DevTools Protocol or its logs.
// `audit` needs the package `axe-core`, in a directory above this one or in `NODE_PATH`.

import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { Child, eventually, freePort, Hopeless, scratch, WAIT_MS } from './processes.mjs';

const SCREENSHOTS = new URL('../../target/screenshots/', import.meta.url);
const AXE_RULES = ['wcag2a', 'wcag2aa', 'wcag21aa', 'best-practice'];
/** The rules whose result can differ between the themes, which change only colours. */
const AXE_COLOUR_RULES = ['color-contrast', 'link-in-text-block'];
/**
 * Returns the violations of the rules in the first argument. A row that `content-visibility` skips has an
 * estimated height, so axe would measure its text against the colours of the next row.
 */
const RUN_AXE = `const layOutAll = new CSSStyleSheet();
    layOutAll.replaceSync('* { content-visibility: visible !important }');
    document.adoptedStyleSheets.push(layOutAll);
    return axe.run(document, { runOnly: arguments[0], resultTypes: ['violations'] })
        .then((result) => result.violations)
        .finally(() => document.adoptedStyleSheets.pop());`;
const FLAGS = [
    '--headless=new',
    '--no-sandbox',
    '--disable-gpu',
    '--lang=en-GB',
    // Chromium's own toolbar and menus are web pages. Loading them costs each browser a second of CPU.
    '--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,WebUIReloadButton',
];
/** The windows of a desk and of a phone. */
const SIZES = [
    [1_400, 900],
    [360, 740],
];
/** Ends when the page has drawn itself in its new size. */
const DRAWN =
    'const frame = () => new Promise(requestAnimationFrame); return frame().then(frame).then(frame)';
/** Returns by how many pixels the page is wider and higher than the window. */
const OVERFLOW = `const { scrollWidth, clientWidth, scrollHeight, clientHeight } = document.documentElement;
    return [scrollWidth - clientWidth, scrollHeight - clientHeight];`;
/** The key under which WebDriver names an element. */
const ELEMENT = 'element-6066-11e4-a52e-4f735466cecf';
/** The characters that stand for keys in WebDriver. */
const KEYS = {
    Backspace: '\uE003',
    Tab: '\uE004',
    Enter: '\uE006',
    Shift: '\uE008',
    Control: '\uE009',
    Alt: '\uE00A',
    Escape: '\uE00C',
    Space: '\uE00D',
    End: '\uE010',
    Home: '\uE011',
    ArrowLeft: '\uE012',
    ArrowUp: '\uE013',
    ArrowRight: '\uE014',
    ArrowDown: '\uE015',
    Delete: '\uE017',
};

/** The address of chromedriver, once a page has needed it. */
let driver;

/** As `Child.start`, but ends the script if there is no such program. */
function startOrSkip(program, args, variables) {
    return Child.start(program, args, variables).catch(() => {
        console.error(`SKIPPED: there is no ${program} on this machine`);
        process.exit(process.env.CI === 'true' ? 1 : 0);
    });
}

/** Starts a WebDriver server, and returns its address. */
async function startDriver(program, variables) {
    const port = await freePort();
    await startOrSkip(program, [`--port=${port}`], variables);
    const url = `http://127.0.0.1:${port}`;
    await eventually(`${program} responds`, () => fetch(`${url}/status`));
    return url;
}

/** WebKit has no headless mode, so it gets a virtual display. Its server drives one browser. */
async function startWebKitDriver() {
    const xvfb = await startOrSkip('Xvfb', ['-displayfd', '1']);
    const [, display] = await eventually('Xvfb has a display', () => /^(\d+)\n/.exec(xvfb.stdout));
    return startDriver('WebKitWebDriver', {
        DISPLAY: `:${display}`,
        GDK_BACKEND: 'x11',
        HOME: scratch,
        // This gives en-US. With C.UTF-8, the browser's language would be "C".
        LC_ALL: 'C',
    });
}

async function send(method, url, body) {
    const response = await fetch(url, { method, body: body && JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(value.message);
    return value;
}

/**
 * Runs in the page. Returns the visible element that a person would take for `name`: the one with exactly
 * this text, or else the first whose text begins so. An open dialog hides the rest of the page.
 */
function locate(name, isField) {
    const root =
        document.activeElement?.closest('dialog:modal') ??
        [...document.querySelectorAll('dialog:modal')].at(-1) ??
        document;
    const usable = (css) =>
        [...root.querySelectorAll(css)].filter(
            (it) => (it.checkVisibility() || it.type === 'file') && !it.matches(':disabled'),
        );
    if (/^[#.[]/.test(name)) return usable(name)[0];
    const clickable = 'button, a, summary, label, [role=button], [role=option], [role=tab]';
    const texts = (it) =>
        [it.getAttribute('aria-label'), ...(isField ? it.labels : [it])]
            .map((part) => (part?.innerText ?? part)?.trim().replace(/\s+/g, ' '))
            .filter(Boolean);
    const all = usable(isField ? 'input, select, textarea' : clickable);
    const first = (fits) => all.find((it) => texts(it).some(fits));
    return first((text) => text === name) ?? first((text) => text.startsWith(name));
}

/**
 * Runs in the page. A phone measures anew when a page begins to watch its position. Chromium's
 * emulated fix keeps the time at which the test set it, so a later page would take it for outdated.
 */
function renewFixOnWatch() {
    const watch = Geolocation.prototype.watchPosition;
    Geolocation.prototype.watchPosition = function (found, ...rest) {
        const began = Date.now();
        const renew = ({ coords, timestamp }) => found({ coords, timestamp: Math.max(timestamp, began) });
        return watch.call(this, renew, ...rest);
    };
}

export class Page {
    /** The requests that `check` has seen, each with `method`, `url` and `headers`. */
    requests = [];
    #session;
    #base;
    #origins = new Set();
    #theme;
    #size;
    #watched;
    #isWebKit;
    #faults = [];

    /**
     * Opens a browser. Paths are relative to `base`, and `at` is its position. With `watched: false`, it
     * does not record its requests, which costs time. `flags` are further arguments of Chromium.
     * The function `preload` runs first in each document. With `webkit: true` the browser is
     * WebKit, and of the other options only the size counts.
     */
    static async open(base, options = {}) {
        const { width = 1440, height = 900, theme = 'light', at, language, watched = true } = options;
        const args = [...FLAGS, ...(options.flags ?? []), ...(language ? [`--accept-lang=${language}`] : [])];
        const url = await (options.webkit ? startWebKitDriver() : (driver ??= startDriver('chromedriver')));
        const alwaysMatch = {
            'goog:chromeOptions': { args },
            timeouts: { script: WAIT_MS },
            'goog:loggingPrefs': { browser: 'SEVERE', ...(watched && { performance: 'INFO' }) },
        };
        const { sessionId } = await send('POST', `${url}/session`, { capabilities: { alwaysMatch } });
        const page = new this();
        page.#session = `${url}/session/${sessionId}`;
        page.#base = base;
        page.#watched = watched;
        page.#isWebKit = options.webkit;
        page.allow(base);
        await page.resize(width, height);
        if (options.webkit) return page;
        await page.theme(theme);
        await page.#preload(renewFixOnWatch);
        if (options.preload) await page.#preload(options.preload);
        if (at) await page.position(at);
        return page;
    }

    /** Sends a command of WebDriver. */
    command = (path, body = {}) => send('POST', this.#session + path, body);
    /** Sends a command of the Chrome DevTools Protocol. */
    tool = (cmd, params = {}) => this.command('/goog/cdp/execute', { cmd, params });
    /** Runs the body of a function in the page, and returns its result. It waits for a promise. */
    run = (script, ...args) => this.command('/execute/sync', { script, args });
    /** Runs a function in each later document, before its own scripts. */
    #preload = (script) => this.tool('Page.addScriptToEvaluateOnNewDocument', { source: `(${script})()` });
    open = (path) => this.command('/url', { url: new URL(path, this.#base).href });
    reload = () => this.command('/refresh');
    close = () => send('DELETE', this.#session);
    /** Lets the page send requests to the origin of this address. */
    allow = (url) => void this.#origins.add(new URL(url).host);

    resize(width, height) {
        this.#size = [width, height];
        if (this.#isWebKit) return this.command('/window/rect', { width, height });
        const metrics = { width, height, deviceScaleFactor: 1, mobile: false };
        return this.tool('Emulation.setDeviceMetricsOverride', metrics);
    }

    /** Sets `light` or `dark`. Animations are always off, so that no picture shows half of one. */
    theme(theme) {
        this.#theme = theme;
        const features = [
            { name: 'prefers-color-scheme', value: theme },
            { name: 'prefers-reduced-motion', value: 'reduce' },
        ];
        return this.tool('Emulation.setEmulatedMedia', { features });
    }

    async position({ lat, lng }, accuracy = 5) {
        await this.tool('Browser.setPermission', { permission: { name: 'geolocation' }, setting: 'granted' });
        await this.tool('Emulation.setGeolocationOverride', { latitude: lat, longitude: lng, accuracy });
    }

    async offline(offline) {
        await this.tool('Network.enable');
        const unlimited = { latency: 0, downloadThroughput: -1, uploadThroughput: -1 };
        await this.tool('Network.emulateNetworkConditions', { offline, ...unlimited });
    }

    /** Returns the visible text of all elements that match. */
    text(css = 'body') {
        const script = 'return [...document.querySelectorAll(arguments[0])].map((it) => it.innerText)';
        return this.run(script, css).then((texts) => texts.join('\n').replace(/[\u00a0\u202f]/g, ' '));
    }

    /** As `eventually`, but a fault of the page ends the wait. */
    #wait(what, step) {
        return eventually(what, async () => {
            const found = await step();
            if (!found) await this.#check('browser');
            return found;
        });
    }

    async #shows(wanted, css) {
        const text = await this.text(css);
        return wanted instanceof RegExp ? wanted.test(text) : text.includes(wanted);
    }

    /** Waits until the page shows a text, or matches a regular expression. */
    see = (text, css) => this.#wait(`the page shows "${text}"`, () => this.#shows(text, css));
    gone = (text, css) => this.#wait(`"${text}" is gone`, async () => !(await this.#shows(text, css)));
    /** Waits until an expression is truthy in the page, and returns its value. */
    until = (expression) => this.#wait(expression, () => this.run(`return ${expression}`));

    /** Finds an element and acts on it. It tries again if the page has replaced or covered the element. */
    #withElement(name, isField, act) {
        return this.#wait(`the page has a usable "${name}"`, async () => {
            const element = await this.run(`return (${locate})(...arguments)`, name, isField);
            if (element) await act(element, `/element/${element[ELEMENT]}`);
            return element;
        });
    }

    /** Clicks a button, link or label by its text, or by a selector that begins with `#`, `.` or `[`. */
    click(name) {
        return this.#withElement(name, false, async (element, path) => {
            await this.run('arguments[0].scrollIntoView({ block: "nearest" })', element);
            await this.command(`${path}/click`);
        });
    }

    /** Clicks so many pixels right of and below the top left corner of an element. */
    async clickAt(css, x, y) {
        await this.until(`document.querySelector(${JSON.stringify(css)})`);
        const script = `const it = document.querySelector(arguments[0]);
            it.scrollIntoView({ block: 'nearest' });
            return it.getBoundingClientRect();`;
        const { left, top } = await this.run(script, css);
        const actions = [
            { type: 'pointerMove', x: Math.round(left + x), y: Math.round(top + y) },
            { type: 'pointerDown', button: 0 },
            { type: 'pointerUp', button: 0 },
        ];
        await this.command('/actions', { actions: [{ type: 'pointer', id: 'mouse', actions }] });
    }

    /** Fills a field by its label: with a text, an option's text, a checkbox's state, or a file's path. */
    fill(label, value) {
        return this.#withElement(label, true, async (element, path) => {
            const [type, checked] = await this.run(
                'return [arguments[0].type, arguments[0].checked]',
                element,
            );
            if (type === 'checkbox' || type === 'radio') {
                if (checked !== value) await this.command(`${path}/click`);
            } else if (type === 'select-one') {
                const script =
                    'return [...arguments[0].options].find((it) => it.text.startsWith(arguments[1]))';
                const option = await this.run(script, element, value);
                assert(option, `"${label}" has no option "${value}"`);
                await this.command(`/element/${option[ELEMENT]}/click`);
            } else if (this.#isWebKit) {
                // Its driver would keep Control down for the whole text.
                await this.command(`${path}/clear`);
                await this.command(`${path}/value`, { text: value });
            } else {
                // Control+A selects the old text, and U+E000 releases Control.
                const erase = type === 'file' ? '' : `${KEYS.Control}a\uE000${KEYS.Backspace}`;
                await this.command(`${path}/value`, { text: erase + value });
            }
        });
    }

    /** Fills fields in their order. The keys are their labels. */
    async fillAll(fields) {
        for (const [label, value] of Object.entries(fields)) await this.fill(label, value);
    }

    /** Presses keys such as `Tab` and chords such as `Alt+n`, and types any other text. */
    keys(...inputs) {
        const press = (keys) => [
            ...keys.map((value) => ({ type: 'keyDown', value })),
            ...keys.toReversed().map((value) => ({ type: 'keyUp', value })),
        ];
        const actions = inputs.flatMap((input) => {
            const parts = input.split('+');
            if (Object.hasOwn(KEYS, parts[0])) return press(parts.map((part) => KEYS[part] ?? part));
            return [...input].flatMap((character) => press([character]));
        });
        return this.command('/actions', { actions: [{ type: 'key', id: 'keyboard', actions }] });
    }

    /** Writes `target/screenshots/NAME.png`, except in CI, where nobody would see it. */
    async screenshot(name) {
        if (process.env.CI) return;
        const { data } = this.#isWebKit
            ? { data: await send('GET', `${this.#session}/screenshot`) }
            : await this.tool('Page.captureScreenshot', { optimizeForSpeed: true });
        await mkdir(SCREENSHOTS, { recursive: true });
        await writeFile(new URL(`${name}.png`, SCREENSHOTS), data, 'base64');
    }

    /** Returns what axe finds wrong with the page as it is now, as one text for each rule. */
    async violations(rules = AXE_RULES) {
        if (!(await this.run('return "axe" in window')))
            await this.run(createRequire(import.meta.url)('axe-core').source);
        const violations = await this.run(RUN_AXE, rules);
        return violations.map(({ id, help, nodes }) =>
            [`${id}: ${help}`, ...nodes.map(({ target, any }) => `${target} ${any[0]?.message ?? ''}`)].join(
                '\n    ',
            ),
        );
    }

    /** Checks the page with axe in both themes, and writes `NAME-light.png` and `NAME-dark.png`. */
    async audit(name) {
        const found = [];
        const own = this.#theme === 'light' ? 'light' : 'dark';
        for (const theme of [own === 'light' ? 'dark' : 'light', own]) {
            await this.theme(theme);
            const violations = await this.violations(theme === own ? AXE_RULES : AXE_COLOUR_RULES);
            found.push(...violations.map((text) => `${name}, ${theme}: ${text}`));
            await this.screenshot(`${name}-${theme}`);
        }
        assert(!found.length, found.join('\n'));
    }

    /**
     * Runs a step in four views: wide and narrow, light and dark. It gets a name such as `360-dark`, and the
     * rules of axe that this view needs.
     */
    async inEachView(step) {
        const [size, theme] = [this.#size, this.#theme];
        for (const [width, height] of SIZES) {
            await this.resize(width, height);
            for (const theme of ['light', 'dark']) {
                await this.theme(theme);
                await this.run(DRAWN);
                await step(`${width}-${theme}`, theme === 'light' ? AXE_RULES : AXE_COLOUR_RULES);
            }
        }
        await this.resize(...size);
        await this.theme(theme);
    }

    /**
     * Fails if the console is larger than the window in any view, because only its parts may scroll. Writes
     * `NAME-VIEW.png`. With `axe: true`, axe also checks each view.
     */
    checkLayout(name, { axe = false } = {}) {
        return this.inEachView(async (view, rules) => {
            await this.screenshot(`${name}-${view}`);
            assert.deepEqual(await this.run(OVERFLOW), [0, 0], `${name}-${view} is larger than the window`);
            const found = axe ? await this.violations(rules) : [];
            assert(!found.length, `${name}-${view}: ${found.join('\n')}`);
        });
    }

    /** Fails if there has been a script error, a violation of the CSP, or a request to another host. */
    async check() {
        if (this.#watched) await this.#check('performance');
        await this.#check('browser');
    }

    async #check(type) {
        if (this.#isWebKit) return;
        for (const { source, message } of await this.command('/se/log', { type })) {
            // A request that fails is no fault of the page.
            if (type === 'browser' && source !== 'network') this.#faults.push(message);
            if (type === 'browser') continue;
            const { method, params } = JSON.parse(message).message;
            if (method !== 'Network.requestWillBeSent' && method !== 'Network.webSocketCreated') continue;
            this.requests.push(params.request ?? { method: 'GET', url: params.url, headers: {} });
            const { protocol, host } = new URL(params.request?.url ?? params.url);
            if (/^(http|ws)s?:$/.test(protocol) && !this.#origins.has(host))
                this.#faults.push(`a request to another host: ${host}`);
        }
        if (this.#faults.length) throw new Hopeless(`the page has faults:\n${this.#faults.join('\n')}`);
    }
}

/** Runs in the page, and counts the notes that it plays. */
export const COUNT_NOTES = `window.notes = 0;
    const start = OscillatorNode.prototype.start;
    OscillatorNode.prototype.start = function (at) { window.notes += 1; start.call(this, at); };`;

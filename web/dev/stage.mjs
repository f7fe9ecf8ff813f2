// The fixture of the browser tests in `e2e`: real nodes with the pages of this directory's parent, a small
// town, stubs of outside services, and browsers. A test calls `scenario` once.
//
//   node e2e/NAME.mjs HANSOM

import { execFileSync } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { basename, join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { Page } from './browser.mjs';
import { Driver } from './driver.mjs';
import { Child, eventually, freePort, Hopeless, scratch } from './processes.mjs';
import { CITY, PLACES, townOsm } from './town.mjs';

export { CITY, eventually, PLACES };

const HANSOM = process.argv[2];
const PAGES = fileURLToPath(new URL('..', import.meta.url));
const TOKEN_KEYS = join(scratch, 'token-keys.json');
const PARTITIONS = 8;
const TOKEN_S = 3_600;
/** How many lines of each node's log a failed test prints. */
const LOG_LINES = 6;

/** Runs a command of `hansom` to its end, and returns its output. */
const hansom = (...args) => execFileSync(HANSOM, args, { encoding: 'utf8', stdio: 'pipe' });

/** Writes a file that is deleted with the stage, and returns its path. */
function file(name, content) {
    writeFileSync(join(scratch, name), content, { mode: 0o600 });
    return join(scratch, name);
}

const isTable = (value) => value?.constructor === Object;

/** Merges two configurations, table by table. */
function merged(base, changes) {
    const merge = ([key, value]) => [key, isTable(value) ? merged(base?.[key], value) : value];
    return { ...base, ...Object.fromEntries(Object.entries(changes).map(merge)) };
}

/** Returns the entries of a table as TOML. Those that are `undefined` are left out. */
function toml(table) {
    const inline = (value) => {
        if (Array.isArray(value)) return `[${value.map(inline).join(', ')}]`;
        return isTable(value) ? `{ ${toml(value).join(', ')} }` : JSON.stringify(value);
    };
    const entries = Object.entries(table).filter(([, value]) => value !== undefined);
    return entries.map(([key, value]) => `${JSON.stringify(key)} = ${inline(value)}`);
}

/** A node's process. It keeps its ports and its data when it is started again. */
class Node {
    #child;

    static async reserve() {
        const node = new Node();
        for (const listener of ['http', 'peer', 'sos']) node[listener] = `127.0.0.1:${await freePort()}`;
        node.url = `http://${node.http}`;
        return node;
    }

    configure(settings) {
        const name = `node-${new URL(this.url).port}`;
        const all = { http: this.http, peer: this.peer, sos: this.sos, data_dir: name, ...settings };
        this.config = file(`${name}.toml`, toml(all).join('\n'));
    }

    get log() {
        return this.#child?.output ?? '';
    }

    get isUp() {
        return this.#child?.hasEnded === false;
    }

    /** Starts it from a binary, and waits until it is ready. */
    async start(program = HANSOM) {
        this.#child = await Child.start(program, ['node', '--config', this.config]);
        await eventually(`${this.url} is ready`, async () => {
            if (!this.isUp) throw new Hopeless(`${this.url} has ended`);
            return (await fetch(`${this.url}/readyz`)).ok;
        });
    }

    kill = () => this.#child.kill();
}

/** A stub of Twilio, which keeps all messages. */
async function smsStub() {
    const sent = [];
    const server = createServer(async (request, response) => {
        const form = new URLSearchParams(await readText(request));
        sent.push({ to: form.get('To'), text: form.get('Body') });
        response.writeHead(201, { 'content-type': 'application/json' }).end('{}');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${server.address().port}`;
    return {
        sent,
        settings: { url, account: 'AC1', auth_token: 'stub', from: '+15550100', country_code: '358' },
        /** Waits for an SMS to this number that matches, and returns the text of the last one. */
        to(phone, pattern = /./) {
            const last = () => sent.findLast(({ to, text }) => to === phone && pattern.test(text))?.text;
            return eventually(`an SMS to ${phone} matches ${pattern}`, last);
        },
    };
}

let phones = 0;
const newPhone = () => `+35840123${String((phones += 1)).padStart(4, '0')}`;

/** A cluster, with helpers for its API. */
class Region {
    nodes = [];
    signIn = true;

    /** The address of the first node. */
    get url() {
        return this.nodes[0].url;
    }

    /** Returns a token. `subject` is the id of a rider or driver, or the name of a member of staff. */
    token(role, subject) {
        const [{ k, kid }] = JSON.parse(readFileSync(TOKEN_KEYS, 'utf8')).keys;
        const claims = { aud: 'hansom', role, sub: subject, exp: Math.floor(Date.now() / 1_000) + TOKEN_S };
        const encode = (part) => Buffer.from(JSON.stringify(part)).toString('base64url');
        const signed = [{ typ: 'JWT', alg: 'HS256', kid }, claims].map(encode).join('.');
        return `${signed}.${createHmac('sha256', Buffer.from(k, 'base64url')).update(signed).digest('base64url')}`;
    }

    /**
     * Sends one request. By default it goes to the first node that is up, with an operator's token.
     * `token: null` sends none, and `node` is a node or its index.
     */
    async request(method, path, body, { token = this.token('operator'), node, headers } = {}) {
        const { url } = this.nodes[node] ?? node ?? this.nodes.find(({ isUp }) => isUp);
        const all = new Headers(body === undefined ? {} : { 'content-type': 'application/json' });
        if (method !== 'GET') all.set('idempotency-key', randomUUID());
        if (token && this.signIn) all.set('authorization', `Bearer ${token}`);
        for (const [name, value] of Object.entries(headers ?? {})) all.set(name, value);
        const response = await fetch(url + path, { method, headers: all, body: JSON.stringify(body) });
        const text = await response.text();
        const isJson = text && response.headers.get('content-type')?.includes('json');
        return { status: response.status, headers: response.headers, body: isJson ? JSON.parse(text) : text };
    }

    /** Returns the body of a successful response. As any client must, it repeats a request after `RETRY`. */
    async api(method, path, body, options = {}) {
        const headers = { ...(method !== 'GET' && { 'idempotency-key': randomUUID() }), ...options.headers };
        const response = await eventually(`${method} ${path} has a final response`, async () => {
            const response = await this.request(method, path, body, { ...options, headers });
            if (response.body.retryable) throw new Error(response.body.detail);
            return response;
        });
        if (response.status < 300) return response.body;
        throw new Error(`${method} ${path}: ${response.status} ${JSON.stringify(response.body)}`);
    }

    /** Replaces a document by `change(body)`, and waits until all nodes that are up have the new version. */
    async document(name, change) {
        const path = `/v1/documents/${name}`;
        const { status, body: old } = await this.request('GET', path);
        const known = status === 404 ? { version: 0, body: {} } : old;
        const set = await this.api('PUT', path, { version: known.version, body: change(known.body) });
        for (const node of this.nodes.filter(({ isUp }) => isUp)) {
            const version = async () => (await this.api('GET', path, undefined, { node })).version;
            await eventually(`${node.url} has ${name}`, async () => (await version()) >= set.version);
        }
        return set;
    }

    /** Registers a rider. The fields are those of `POST /v1/riders`. */
    async rider(fields = {}) {
        const rider = await this.api('POST', '/v1/riders', {
            name: 'Ada Lind',
            phone: newPhone(),
            ...fields,
        });
        return { id: rider.rider_id, phone: rider.phone, token: this.token('rider', rider.rider_id) };
    }

    /** Registers a verified driver, who is off duty. The other fields are those of `POST /v1/drivers`. */
    async driver({ at = PLACES.station, ...fields } = {}) {
        const vehicle = { type: 'SEDAN', make: 'Skoda', model: 'Octavia', color: 'Grey', plate: 'ABC-123' };
        const usual = { name: 'Dee Virta', phone: newPhone(), kyc_verified: true, vehicle };
        const { driver_id: id, phone } = await this.api('POST', '/v1/drivers', merged(usual, fields));
        return this.driverOf(id, { phone, at });
    }

    /** Returns the script for a driver who is registered already. */
    driverOf(id, { phone, at = PLACES.station } = {}) {
        return new Driver(this, { id, phone, at, token: this.token('driver', id) });
    }
}

/** The first region, with all that surrounds it. */
class Stage extends Region {
    pages = [];
    hansom = hansom;
    file = file;
    /** The path of the keys that sign tokens. */
    keys = TOKEN_KEYS;

    get regions() {
        return this.second ? [this, this.second] : [this];
    }

    /**
     * Opens a browser, with the options of `Page.open`, and perhaps the `base` of a proxy. `signIn(role)`
     * opens the console as staff.
     */
    async browser(options) {
        const page = await Page.open(options?.base ?? this.url, options);
        for (const { url, sos } of this.regions.flatMap(({ nodes }) => nodes))
            for (const address of [url, `http://${sos}`]) page.allow(address);
        page.signIn = async (role = 'operator', name = role) => {
            await page.open(this.signIn ? `/console/#token=${this.token(role, name)}` : '/console/');
            await page.until('document.querySelector("main *")');
        };
        this.pages.push(page);
        return page;
    }

    async start(options) {
        const { nodes = 1, secondRegion = false, signIn = true, city = {}, settings = {} } = options;
        hansom('init', scratch);
        if (secondRegion) this.second = new Region();
        for (let n = 0; n < nodes; n += 1) this.nodes.push(await Node.reserve());
        this.second?.nodes.push(await Node.reserve());
        const shared = {
            partitions: PARTITIONS,
            bootstrap_wait_ms: 0,
            console_dir: PAGES,
            auth_keys: signIn ? TOKEN_KEYS : undefined,
            seal_keys: 'seal-keys.json',
            storage_keys: 'storage-keys.json',
            cluster_keys: 'cluster-keys.json',
            ...(await this.#surroundings(options)),
        };
        const all = merged(shared, typeof settings === 'function' ? await settings(this) : settings);
        for (const [index, region] of this.regions.entries()) {
            region.signIn = signIn;
            const seeds = region.nodes.map(({ peer }) => peer);
            const members = seeds.length === 1 ? { single: true } : { seeds: seeds.join() };
            for (const node of region.nodes) node.configure({ region: index + 1, ...members, ...all });
        }
        await Promise.all(
            this.regions.flatMap(({ nodes }) => nodes.map((node) => node.start(options.program))),
        );
        const address = ({ nodes }) => ({
            nodes: nodes.map(({ http }) => http),
            phones: nodes.map(({ url }) => url),
        });
        if (city) await this.document('city.1', () => ({ ...CITY, ...city }));
        if (!this.second) return;
        const regions = { 1: address(this), 2: address(this.second) };
        for (const region of this.regions)
            await region.api('PUT', '/v1/regions', { regions, cities: { 1: [1, 2] } });
        if (city) await this.copied('/v1/documents/city.1');
    }

    /** Waits until the second region has a person or a document. Version 0 of a document is its default. */
    async copied(path) {
        await eventually(`the second region has ${path}`, async () => {
            const { status, body } = await this.second.request('GET', path);
            return status === 200 && body.version !== 0;
        });
    }

    /** Builds the roads and starts the outside services. Returns the settings that name them. */
    async #surroundings({ program = HANSOM, roads, sms = false, payments = false }) {
        const settings = { roads: roads || undefined };
        if (roads === undefined) {
            settings.roads = join(scratch, 'town.roads');
            const build = ['roads', 'build', file('town.osm', townOsm()), '--output', settings.roads];
            execFileSync(program, build, { stdio: 'pipe' });
        }
        if (sms) {
            this.sms = await smsStub();
            settings.channels = { sms: this.sms.settings };
        }
        if (payments) {
            const flags = ['--listen', '127.0.0.1:0', '--node', this.nodes.map(({ url }) => url).join()];
            // A charge takes seconds, as at a real service, so that pages show the states in between.
            const emulator = await Child.start(HANSOM, [
                'payments',
                'emulate',
                '--response-ms',
                '1000',
                ...flags,
            ]);
            settings.payments = await eventually('the emulator listens', () => JSON.parse(emulator.stdout));
            this.payments = settings.payments[0].url;
            this.paymentsKey = settings.payments[0].api_key;
        }
        return settings;
    }

    /** Prints what helps to understand a failure, and takes a picture of each page. */
    async describe(name) {
        for (const { url, log } of this.regions.flatMap(({ nodes }) => nodes))
            console.error(`--- the log of ${url} ends:\n${log.split('\n').slice(-LOG_LINES).join('\n')}`);
        for (const [index, page] of this.pages.entries()) {
            console.error(`--- page ${index} shows:\n${await page.text()}`);
            await page.screenshot(`failed-${name}-${index}`);
        }
    }
}

/**
 * Sets the stage, runs a test on it, and ends the script: with status 1 if the test throws, or if a page had
 * a script error, violated its CSP, or sent a request to another host.
 *
 * @param {object} options
 * @param {number} [options.nodes] the nodes of the first region, 1 by default
 * @param {string} [options.program] another `hansom`, which builds the roads and first runs the nodes
 * @param {boolean} [options.secondRegion] adds `stage.second`, a region of one node that backs up city 1
 * @param {boolean} [options.signIn] `false` lets the nodes run without tokens
 * @param {boolean} [options.sms] adds `stage.sms`
 * @param {boolean} [options.payments] starts the payment emulator, whose address is `stage.payments`
 * @param {string | false} [options.roads] a road file instead of the town, or none
 * @param {object | false} [options.city] changes to the document of city 1, or no city
 * @param {object | ((stage: Stage) => object)} [options.settings] for the configuration file of each node
 * @param {(stage: Stage) => Promise<void>} test
 */
export async function scenario(options, test) {
    if (!HANSOM) throw new Error('the first argument must be the path of a built `hansom`');
    const name = basename(process.argv[1], '.mjs');
    const stage = new Stage();
    try {
        await stage.start(options);
        await test(stage);
        for (const page of stage.pages) await page.check();
    } catch (error) {
        await stage.describe(name).catch((cause) => console.error(`a page does not respond: ${cause}`));
        console.error(`${name} FAILED:`, error);
        process.exit(1);
    }
    process.exit(0);
}

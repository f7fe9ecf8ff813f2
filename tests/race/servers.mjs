// Starts the processes of each stack, and reads their CPU time.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

export const HTTP_PORTS = [21301, 21302, 21303];
const PEER_ADDRESSES = HTTP_PORTS.map((port) => `127.0.0.1:${port + 10}`);
/** The ports of the primaries. Their replicas have the next ones. */
const [POSTGRES_PORT, REDIS_PORT] = [21320, 21330];
/** How long a stack gets to spread its leaders, or to connect its replicas. */
const SETTLE_MS = 10_000;
const START_TIMEOUT_MS = 60_000;
/** The unit of times in `/proc`. */
const TICK_MS = 10;

/** Processes with a temporary directory. Both are removed when this is disposed of. */
export class Servers {
    directory = mkdtempSync(`${tmpdir()}/race-`);
    #children = [];
    #removeAll = () => {
        this.#killAll();
        rmSync(this.directory, { recursive: true, force: true, maxRetries: 9 });
    };

    constructor() {
        // PostgreSQL does not run as root, so it may be another user who writes there.
        chmodSync(this.directory, 0o1777);
        process.on('exit', this.#removeAll);
    }

    launch(program, args, options = {}) {
        this.#children.push(spawn(program, args.map(String), { stdio: 'ignore', ...options }));
    }

    /** Returns the CPU time of the processes and their children so far, in milliseconds. */
    cpuMs() {
        const ended = this.#children.find(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null);
        if (ended) throw new Error(`a server has ended: ${ended.spawnargs.join(' ')}`);
        const launched = new Set(this.#children.map(({ pid }) => pid));
        const ours = globSync('/proc/[0-9]*/stat')
            .flatMap(readStat)
            .filter(({ pid, parent }) => launched.has(pid) || launched.has(parent));
        return TICK_MS * ours.reduce((sum, { ticks }) => sum + ticks, 0);
    }

    async [Symbol.asyncDispose]() {
        await Promise.all(this.#killAll().map((child) => once(child, 'exit')));
        process.off('exit', this.#removeAll);
        this.#removeAll();
    }

    /** Returns those that were still running. SIGQUIT makes PostgreSQL end its own children. */
    #killAll() {
        const kill = (child) => child.kill(child.spawnfile.endsWith('postgres') ? 'SIGQUIT' : 'SIGKILL');
        return this.#children.splice(0).filter(kill);
    }
}

/** Returns nothing for a process that has ended meanwhile. The fields are those of proc_pid_stat(5). */
function readStat(path) {
    try {
        const line = readFileSync(path, 'utf8');
        const fields = line
            .slice(line.lastIndexOf(')') + 2)
            .split(' ')
            .map(Number);
        const ticks = fields.slice(11, 15).reduce((sum, time) => sum + time);
        return [{ pid: Number.parseInt(line), parent: fields[1], ticks }];
    } catch {
        return [];
    }
}

/** Repeats a check until it no longer throws. */
async function waitFor(check) {
    for (const deadline = Date.now() + START_TIMEOUT_MS; ; await sleep(200)) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > deadline) throw error;
        }
    }
}

/** Starts three nodes with the default settings. */
export async function startHansom(servers, binary) {
    for (const [n, port] of HTTP_PORTS.entries()) {
        const addresses = [
            '--seeds',
            PEER_ADDRESSES.join(),
            '--peer',
            PEER_ADDRESSES[n],
            '--http',
            `127.0.0.1:${port}`,
        ];
        servers.launch(binary, ['node', ...addresses, '--data-dir', `${servers.directory}/${n}`]);
    }
    for (const port of HTTP_PORTS)
        await waitFor(async () => {
            if (!(await fetch(`http://127.0.0.1:${port}/readyz`)).ok) throw new Error('a node is not ready');
        });
    await sleep(SETTLE_MS);
}

/** Starts three PostgreSQL servers, of which two sync each commit. */
async function startPostgres(servers) {
    const { directory } = servers;
    const bin = globSync('/usr/lib/postgresql/*/bin').toSorted().at(-1);
    const id = (flag) => Number(execFileSync('id', [flag, 'postgres']));
    const user = { cwd: directory, ...(process.getuid() === 0 && { uid: id('-u'), gid: id('-g') }) };
    const tool = (name, ...args) =>
        execFileSync(`${bin}/${name}`, args.map(String), { ...user, stdio: 'pipe' });
    const primary = ['-h', '127.0.0.1', '-p', POSTGRES_PORT, '-U', 'postgres'];
    const sql = (text) => tool('psql', ...primary, '-v', 'ON_ERROR_STOP=1', '-c', text);
    const serve = (n) => {
        const args = ['-D', `${directory}/${n}`, '-p', POSTGRES_PORT + n, '-k', directory, '-h', '127.0.0.1'];
        servers.launch(`${bin}/postgres`, args, user);
    };
    tool('initdb', '-D', `${directory}/0`, '-A', 'trust', '-U', 'postgres');
    serve(0);
    await waitFor(() => tool('pg_isready', ...primary));
    sql(readFileSync(`${import.meta.dirname}/schema.sql`, 'utf8'));
    for (const n of [1, 2]) {
        tool('pg_basebackup', ...primary, '-D', `${directory}/${n}`, '-R', '-c', 'fast');
        serve(n);
    }
    sql(`alter system set synchronous_standby_names = 'ANY 1 (*)'`);
    sql('select pg_reload_conf()');
}

/** Starts PostgreSQL, Redis with a replica, and three app servers. */
export async function startBaseline(servers) {
    await startPostgres(servers);
    const redis = ['--bind', '127.0.0.1', '--save', '', '--dir', servers.directory];
    servers.launch('redis-server', [...redis, '--port', REDIS_PORT]);
    servers.launch('redis-server', [
        ...redis,
        '--port',
        REDIS_PORT + 1,
        '--replicaof',
        '127.0.0.1',
        REDIS_PORT,
    ]);
    for (const port of HTTP_PORTS)
        servers.launch(process.execPath, [
            `${import.meta.dirname}/baseline.mjs`,
            port,
            POSTGRES_PORT,
            REDIS_PORT,
        ]);
    await sleep(SETTLE_MS);
}

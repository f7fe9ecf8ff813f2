// Child processes, ports and waiting, for the scripts that drive a browser. However a script ends, its
// processes end with it, and its files are deleted.

import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Ends a wait that would otherwise hang. It is far longer than any step takes. */
export const WAIT_MS = Number(process.env.HANSOM_WAIT_MS ?? 240_000);
const POLL_MS = 100;
/**
 * The blocks of `tests/kit`, below the ports of demos and of outgoing connections. Browsers refuse port
 * 10,080.
 */
const PORTS = { first: 10_200, blocks: 59, size: 200 };

/** A directory for the files of this run. */
export const scratch = mkdtempSync(join(tmpdir(), 'hansom-'));

const running = new Set();
process.on('exit', () => {
    for (const child of running) child.signal('SIGKILL');
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

/** A process in a group of its own, so that a signal also reaches its children. */
export class Child {
    /** What it has printed: on standard output, and on both streams. */
    stdout = '';
    output = '';
    #process;

    /** Starts a program. Fails with the code `ENOENT` if there is none. */
    static async start(program, args, variables = {}) {
        const child = new Child();
        const env = { ...process.env, TMPDIR: scratch, ...variables };
        const started = spawn(program, args, { detached: true, env, stdio: ['ignore', 'pipe', 'pipe'] });
        started.stdout.on('data', (text) => (child.stdout += text));
        for (const stream of [started.stdout, started.stderr])
            stream.on('data', (text) => (child.output += text));
        await once(started, 'spawn');
        child.#process = started;
        // The script ends when its own work is done.
        for (const handle of [started, started.stdout, started.stderr]) handle.unref();
        running.add(child);
        return child;
    }

    get hasEnded() {
        return this.#process.exitCode !== null || this.#process.signalCode !== null;
    }

    signal(name) {
        if (!this.hasEnded) process.kill(-this.#process.pid, name);
    }

    /** Kills it without warning, and waits until it has ended. */
    async kill() {
        this.signal('SIGKILL');
        await eventually('a killed process ends', () => this.hasEnded);
    }
}

/** An error that ends a wait at once. */
export class Hopeless extends Error {}

/** Repeats a step until it returns something truthy, and returns that. An error counts as "not yet". */
export async function eventually(what, step, waitMs = WAIT_MS) {
    const until = performance.now() + waitMs;
    for (;;) {
        let cause;
        try {
            const found = await step();
            if (found) return found;
        } catch (error) {
            if (error instanceof Hopeless) throw error;
            cause = error;
        }
        if (performance.now() > until) throw new Error(`not in time: ${what}`, cause && { cause });
        await sleep(POLL_MS);
    }
}

async function listen(port) {
    const server = createServer().listen(port, '127.0.0.1').unref();
    await once(server, 'listening');
    return server;
}

/**
 * A script owns a block while it listens on its first port. So no other takes the port of a node that is
 * down.
 */
const block = await eventually('a block of ports is free', () =>
    listen(PORTS.first + PORTS.size * randomInt(PORTS.blocks)),
);
let taken = 0;

/** Returns a port that is free, and that this run has not used. A node keeps it across a restart. */
export function freePort() {
    return eventually('a port is free', async () => {
        taken += 1;
        if (taken >= PORTS.size) throw new Hopeless('this script has used all ports of its block');
        const port = block.address().port + taken;
        await once((await listen(port)).close(), 'close');
        return port;
    });
}

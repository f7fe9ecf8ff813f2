// What both streams share: a stream is a series of connections, and each continues after the last cursor.

import type { StreamOptions } from './options.js';
import { sleep, throwIfAborted, within } from './time.js';
import type { Call, Transport } from './transport.js';

/** Long enough for a tunnel. */
const CONNECT_TIMEOUT_MS = 5 * 60_000;
/** The pause before a further connection is random, because thousands of apps lose a node together. */
const RECONNECT_MS = { least: 250, spread: 750 };

/** An open connection of a stream. */
export interface Connection<Event> {
    node: string;
    /** After so many milliseconds without data, the connection counts as lost. */
    silenceMs: number;
    /** Waits for data, and returns the events that it completes. `null` after an orderly end. */
    receive(): Promise<Event[] | null>;
    close(): void;
}

/** Opens a connection that continues after `cursor`. `limits` are for {@link Transport.send}. */
export type Connect<Event> = (
    cursor: string | undefined,
    limits: Pick<Call, 'timeoutMs' | 'signal'>,
) => Promise<Connection<Event>>;

/** Yields the events of one connection after another, until the caller leaves its loop. */
export async function* resume<Event extends { cursor?: string | null }>(
    transport: Transport,
    { cursor, signal, timeoutMs = CONNECT_TIMEOUT_MS }: StreamOptions,
    connect: Connect<Event>,
): AsyncGenerator<Event, void> {
    for (;;) {
        const { node, silenceMs, receive, close } = await connect(cursor, { timeoutMs, signal });
        const lost = () => {
            throwIfAborted(signal);
            transport.leave(node);
            return null;
        };
        try {
            for (;;) {
                const events = await within(silenceMs, signal, receive).catch(lost);
                if (!events) break;
                for (const event of events) {
                    throwIfAborted(signal);
                    cursor = event.cursor ?? cursor;
                    yield event;
                }
            }
        } finally {
            close();
        }
        await sleep(RECONNECT_MS.least + Math.random() * RECONNECT_MS.spread, signal);
    }
}

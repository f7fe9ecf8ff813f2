// The stream of a driver: a WebSocket that brings offers and takes positions.

import type { Schemas } from './operations.js';
import type { StreamOptions } from './options.js';
import { type Connection, resume } from './resume.js';
import { throwIfAborted } from './time.js';
import type { Transport, Try } from './transport.js';
import { urlOf } from './url.js';

type Message = Schemas['DriverMessage'] & { cursor?: string | null };

/** A node sends a cursor every 30 seconds. */
const SILENCE_MS = 60_000;
/** With the option `state`, it does so every 5 seconds. */
const STATE_SILENCE_MS = 15_000;
/** With so many unread messages, the socket is closed. The next one brings the rest. */
const UNREAD_MAX = 256;

/** The messages to a driver's app, for one `for await` loop, and the way back for positions. */
export interface DriverStream extends AsyncIterable<Message> {
    /**
     * Sends a position. Call it at least every 4 s: ten seconds after their last position, a driver gets no
     * offers.
     *
     * @returns false if no socket is open, or it is congested. The position is then dropped, because the
     * next one replaces it.
     */
    ping(fix: Schemas['Fix']): boolean;
}

/** Returns the stream of a driver. It connects when its loop begins. */
export function driverStream(transport: Transport, id: string, options: StreamOptions): DriverStream {
    let socket: WebSocket | undefined;
    // A WebSocket hides why it was refused. So a read of the driver comes first: it finds a live node,
    // renews an expired token, and reports a final refusal.
    const messages = resume(transport, options, (cursor, limits) => {
        const call = { method: 'GET', target: urlOf('/v1/drivers/{id}', { id }), ...limits };
        return transport.send(call, async (response, attempt) => {
            await response.text();
            const { node, token, signal } = attempt;
            throwIfAborted(signal);
            const query = { cursor, state: options.state };
            const url = node.replace('http', 'ws') + urlOf('/v1/drivers/{id}/stream', { id }, query);
            // A browser cannot set headers here, so the token is a subprotocol.
            socket = new WebSocket(url, token ? ['hansom', `hansom.token.${token}`] : []);
            return open(socket, attempt, options.state ? STATE_SILENCE_MS : SILENCE_MS);
        });
    });
    return {
        [Symbol.asyncIterator]: () => messages,
        ping(fix) {
            if (socket?.readyState !== WebSocket.OPEN || socket.bufferedAmount > 0) return false;
            socket.send(JSON.stringify({ type: 'ping', ...fix }));
            return true;
        },
    };
}

async function open(
    socket: WebSocket,
    { node, signal }: Try,
    silenceMs: number,
): Promise<Connection<Message>> {
    const unread: string[] = [];
    let isClosed = false;
    let wake = () => {};
    const close = () => {
        if (isClosed) return;
        isClosed = true;
        socket.close();
        wake();
    };
    socket.onclose = socket.onerror = close;
    signal.addEventListener('abort', close);
    socket.onmessage = ({ data }) => {
        if (isClosed) return;
        if (unread.push(data) >= UNREAD_MAX) close();
        wake();
    };
    const arrival = async () => {
        if (unread.length === 0 && !isClosed) await new Promise<void>((resolve) => (wake = resolve));
        if (unread.length === 0) throw new Error('the socket is closed');
    };

    await arrival(); // of `hello`
    return {
        node,
        silenceMs,
        async receive() {
            await arrival();
            return unread.splice(0).map((text) => JSON.parse(text));
        },
        close,
    };
}

// The stream of a rider: server-sent events. `EventSource` cannot send a token, so this uses `fetch`.

import { createParser } from 'eventsource-parser';
import type { Schemas } from './operations.js';
import type { StreamOptions } from './options.js';
import { type Connection, resume } from './resume.js';
import type { Transport, Try } from './transport.js';
import { urlOf } from './url.js';

/** A node sends a comment every ten seconds. */
const SILENCE_MS = 25_000;
/** The longest event, in characters. A booking with 64 offers and its trip take some 40 KB. */
const EVENT_MAX = 1 << 20;
/** Events of other types come from a newer cluster, and are skipped. */
const TYPES = ['booking', 'trip', 'position', 'approach', 'end', 'replaced'];

/**
 * An event of a booking. After its `cursor`, another stream can continue.
 *
 * - `booking`, `trip`: the booking or its trip has changed, and `what` says how.
 * - `position`: where the driver is, after each of their pings.
 * - `approach`: the stops of other riders that come first. Only with the option `state`.
 * - `end`: the last event.
 * - `replaced`: the last event. The driver has cancelled, and `booking_id` continues the search.
 */
export type BookingUpdate =
    | ({ type: 'booking' | 'trip' | 'end' | 'replaced'; cursor: string } & Schemas['BookingEvent'])
    | ({ type: 'approach'; cursor: string } & Schemas['CarApproach'])
    | ({ type: 'position'; cursor: string } & Schemas['DriverPosition']);

/** Yields the events of a booking, up to its last one. */
export async function* bookingStream(transport: Transport, id: string, options: StreamOptions) {
    const updates = resume(transport, options, async (cursor, limits) => {
        const target = urlOf('/v1/bookings/{id}/stream', { id }, { cursor, state: options.state });
        return transport.send({ method: 'GET', target, ...limits }, open);
    });
    for await (const update of updates) {
        yield update;
        if (update.type === 'end' || update.type === 'replaced') return;
    }
}

async function open(response: Response, { node }: Try): Promise<Connection<BookingUpdate>> {
    if (!response.body) throw new Error('this fetch cannot stream; pass one that can as `fetch`');
    if (!response.headers.get('content-type')?.startsWith('text/event-stream')) {
        await response.body.cancel();
        throw new Error('the response is not an event stream');
    }
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    const updates: BookingUpdate[] = [];
    const parser = createParser({
        maxBufferSize: EVENT_MAX,
        onEvent({ event: type = '', id: cursor, data }) {
            if (TYPES.includes(type)) updates.push({ ...JSON.parse(data), type, cursor });
        },
    });
    return {
        node,
        silenceMs: SILENCE_MS,
        async receive() {
            const { done, value } = await reader.read();
            if (done) return null;
            parser.feed(decoder.decode(value, { stream: true }));
            return updates.splice(0);
        },
        close: () => void reader.cancel().catch(() => {}),
    };
}

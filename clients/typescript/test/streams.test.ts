import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Unavailable } from '../src/index.js';
import { fake, lost, ok, page, problem, type Step } from './fake.js';

const event = (type: string, id: number, data = {}) =>
    `event: ${type}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`;

/** A response that brings its text byte by byte, and then ends, breaks or hangs. */
function events(text: string, then: 'ends' | 'breaks' | 'hangs', cancel = () => {}): Step {
    const bytes = [...new TextEncoder().encode(text)];
    const pull = (stream: ReadableStreamDefaultController) => {
        if (bytes.length) stream.enqueue(Uint8Array.of(bytes.shift()!));
        else if (then === 'ends') stream.close();
        else if (then === 'breaks') stream.error(new TypeError('terminated'));
    };
    const headers = { 'content-type': 'text/event-stream' };
    return () => new Response(new ReadableStream({ pull, cancel }, { highWaterMark: 0 }), { headers });
}

async function all<T>(stream: AsyncIterable<T>, count = Infinity): Promise<T[]> {
    const items: T[] = [];
    for await (const item of stream) if (items.push(item) === count) break;
    return items;
}

test('the stream of a booking continues after its last whole event, and ends with the booking', async (t) => {
    const { hansom, sent } = fake(t, [
        events(`: following\n\n${event('booking', 4)}event: trip\nid: 5\nda`, 'breaks'),
        page(200),
        events(event('trip', 5, { note: 'Töölö' }), 'ends'),
        events(event('rain', 6) + event('position', 6), 'hangs'),
        events(event('end', 7), 'hangs'),
    ]);
    assert.deepEqual(await all(hansom.bookingStream('bkg_1', { cursor: '3' })), [
        { type: 'booking', cursor: '4' },
        { type: 'trip', cursor: '5', note: 'Töölö' },
        { type: 'position', cursor: '6' },
        { type: 'end', cursor: '7' },
    ]);
    const asked = sent.map(({ url }) => url.host + url.search);
    assert.deepEqual(asked, ['a?cursor=3', 'b?cursor=4', 'c?cursor=4', 'c?cursor=5', 'a?cursor=6']);
});

test('a stream throws a refusal, and gives up when no node responds', async (t) => {
    const { hansom } = fake(t, [problem(404, 'BOOKING_NOT_FOUND'), lost]);
    await assert.rejects(all(hansom.bookingStream('bkg_1')), { name: 'Refused', code: 'BOOKING_NOT_FOUND' });
    await assert.rejects(all(hansom.bookingStream('bkg_1', { timeoutMs: 20_000 })), Unavailable);
});

test('leaving the loop closes the connection, and so does an abort', async (t) => {
    const cancel = t.mock.fn();
    const { hansom } = fake(t, [events(event('booking', 4), 'hangs', cancel), events('', 'hangs', cancel)]);
    await all(hansom.bookingStream('bkg_1'), 1);
    const controller = new AbortController();
    setTimeout(() => controller.abort(), 1_000);
    await assert.rejects(all(hansom.bookingStream('bkg_1', controller)), { name: 'AbortError' });
    assert.equal(cancel.mock.callCount(), 2);
});

/** Replaces `WebSocket`. Each socket receives the messages of one list, in which `null` closes it. */
function fakeSockets(t: TestContext, script: (object | null)[][]) {
    const sockets: FakeSocket[] = [];
    class FakeSocket {
        static OPEN = 1;
        readyState = FakeSocket.OPEN;
        bufferedAmount = 0;
        sent: string[] = [];
        onmessage = (_: { data: string }) => {};
        onclose = () => {};

        constructor(
            readonly url: string,
            readonly protocols: string[],
        ) {
            const messages = script[sockets.push(this) - 1]!;
            const deliver = (it: object | null) =>
                it ? this.onmessage({ data: JSON.stringify(it) }) : this.close();
            setTimeout(() => messages.forEach(deliver), 1);
        }
        send(text: string) {
            this.sent.push(text);
        }
        close() {
            this.readyState = 3;
            this.onclose();
        }
    }
    const { WebSocket } = globalThis;
    Object.assign(globalThis, { WebSocket: FakeSocket });
    t.after(() => Object.assign(globalThis, { WebSocket }));
    return sockets;
}

test("a driver's stream continues after a closed, refused or silent socket, with a new token", async (t) => {
    const hello = { type: 'hello' };
    const [offer, trip] = [
        { type: 'offer', cursor: '1' },
        { type: 'trip', cursor: '2' },
    ];
    const sockets = fakeSockets(t, [[hello, offer, null], [null], [], [hello], [hello, trip]]);
    const token = (refresh: boolean) => (refresh ? 'new' : 'old');
    const { hansom } = fake(t, [ok, problem(401, 'UNAUTHENTICATED'), ok], { token });
    assert.deepEqual(await all(hansom.driverStream('drv_1'), 5), [hello, offer, hello, hello, trip]);
    assert.deepEqual(
        sockets.map(({ url, protocols }) => [url, protocols[1]]),
        [
            ['ws://a/v1/drivers/drv_1/stream', 'hansom.token.old'],
            ...[...'bcab'].map((node) => [
                `ws://${node}/v1/drivers/drv_1/stream?cursor=1`,
                'hansom.token.new',
            ]),
        ],
    );
    assert.ok(sockets.every(({ readyState }) => readyState !== WebSocket.OPEN));
});

test('a reader that falls behind gets the rest from the next socket', async (t) => {
    const messages = Array.from({ length: 300 }, (_, n) => ({ type: 'trip', cursor: `${n + 1}` }));
    const sockets = fakeSockets(t, [messages, messages.slice(256)]);
    assert.deepEqual(await all(fake(t, [ok]).hansom.driverStream('drv_1'), 300), messages);
    assert.match(sockets[1]!.url, /cursor=256$/);
});

test('a position is sent only while a socket is open', async (t) => {
    const sockets = fakeSockets(t, [[{ type: 'hello' }]]);
    const stream = fake(t, [ok]).hansom.driverStream('drv_1');
    const ping = (ts: number) => stream.ping({ lat: 40.75, lng: -73.98, ts });
    assert.equal(ping(1), false);
    for await (const _ of stream) {
        assert.equal(ping(2), true);
        break;
    }
    assert.equal(ping(3), false);
    assert.deepEqual(sockets[0]?.sent, ['{"type":"ping","lat":40.75,"lng":-73.98,"ts":2}']);
});

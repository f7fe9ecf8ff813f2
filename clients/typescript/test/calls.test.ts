import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type CallOptions, Hansom, OutcomeUnknown, Refused, Unavailable } from '../src/index.js';
import { pauseMs } from '../src/retry-rules.js';
import { urlOf } from '../src/url.js';
import { fake, lost, ok, page, problem, silent, type Step, TICK_MS } from './fake.js';

const body = { pickup: { lat: 40.75, lng: -73.98 }, destination: { lat: 40.78, lng: -73.96 } };
const book = (hansom: Hansom, options?: CallOptions) => hansom.post('/v1/bookings', { body, ...options });
const read = (hansom: Hansom, options?: CallOptions) =>
    hansom.get('/v1/bookings/{id}', { path: { id: 'bkg_1' }, ...options });

const retry = problem(503, 'RETRY');
const overloaded = problem(429, 'OVERLOADED');
const unauthenticated = problem(401, 'UNAUTHENTICATED');

test('no parameter changes the meaning of a path', () => {
    for (const id of ['a#', 'a?', 'a/b', '', '.', '..', '%2E%2E']) {
        const { pathname } = new URL(urlOf('/v1/riders/{id}/ban', { id }), 'http://node');
        assert.match(pathname, /^\/v1\/riders\/[^/]+\/ban$/);
    }
});

test('a request has its parameters and headers, and a read has no key', async (t) => {
    const { hansom, sent } = fake(t, [ok], { token: () => 't1', headers: { 'X-App-Version': 'rider/4.2' } });
    await hansom.get('/v1/riders/{id}/bookings', {
        path: { id: 'a/b' },
        query: { cursor: 'x&y', limit: undefined },
    });
    assert.equal(sent[0]?.url.href, 'http://a/v1/riders/a%2Fb/bookings?cursor=x%26y');
    assert.deepEqual(Object.fromEntries(sent[0].headers), {
        authorization: 'Bearer t1',
        'x-app-version': 'rider/4.2',
    });
});

test('a response may be empty', async (t) => {
    const { hansom } = fake(t, [() => new Response(null, { status: 204 })]);
    assert.equal(await hansom.delete('/v1/bookings/{id}/link', { path: { id: 'bkg_1' } }), undefined);
});

test('all tries of a change have one key and one body, and the next change has another key', async (t) => {
    const { hansom, sent, hosts } = fake(t, [lost, retry, silent, ok]);
    await book(hansom);
    await book(hansom);
    await book(hansom, { key: 'stored' });
    const [first, ...keys] = sent.map(({ headers }) => headers.get('idempotency-key'));
    assert.match(first!, /^[0-9a-f]{32}$/);
    assert.deepEqual(keys.slice(0, 3), [first, first, first]);
    assert.notEqual(keys[3], first);
    assert.equal(keys[4], 'stored');
    assert.ok(sent.every((request) => request.body === JSON.stringify(body)));
    assert.equal(hosts(), 'a b c a a a');
    assert.ok(sent[2]?.signal.aborted, 'the silent try is given up');
});

test('calls that fail together move on by one node', async (t) => {
    const { hansom, hosts } = fake(t, [lost, lost, lost, ok]);
    await Promise.all([read(hansom), read(hansom), read(hansom)]);
    assert.equal(hosts(), 'a a a b b b');
});

const ENDINGS: [string, Step[], Function | 'success'][] = [
    ['a final code', [problem(409, 'RIDER_HAS_ACTIVE_BOOKING'), ok], Refused],
    ['a final code with status 502', [problem(502, 'BAD_PEER'), ok], Refused],
    ['a retryable code of a newer cluster', [problem(409, 'TOO_HOT', { retryable: true }), ok], 'success'],
    ['only overload', [overloaded], Unavailable],
    ['only RETRY', [retry], OutcomeUnknown],
    ['a lost response, then overload', [lost, overloaded], OutcomeUnknown],
    ['a lost response, then the stored refusal', [lost, problem(409, 'PRICE_CHANGED')], Refused],
    ['a lost response, then a rejected token', [lost, unauthenticated], OutcomeUnknown],
    ['a lost response, then a closed city', [lost, problem(422, 'CITY_CLOSED')], OutcomeUnknown],
    ["a lost response, then a proxy's 403", [lost, page(403)], OutcomeUnknown],
    ["a proxy's 403", [page(403), ok], Refused],
    ["a proxy's 502", [page(502), ok], 'success'],
    ["a proxy's own JSON", [() => Response.json({ code: 'down' }, { status: 503 }), ok], 'success'],
    ["only a proxy's 429", [page(429)], Unavailable],
    ["only a proxy's 504", [page(504)], OutcomeUnknown],
    ["a captive portal's 200", [page(200), ok], 'success'],
];
for (const [what, script, expected] of ENDINGS) {
    test(`${what}: ${typeof expected === 'string' ? expected : expected.name}`, async (t) => {
        const booking = book(fake(t, script).hansom);
        if (expected === 'success') assert.equal((await booking).booking_id, 'bkg_1');
        else await assert.rejects(booking, expected);
    });
}

test('a refusal has its code, and an unknown outcome has its key', async (t) => {
    const { hansom, sent } = fake(t, [problem(402, 'WALLET_TOO_LOW', { missing_minor: 250 }), lost]);
    const refused: Refused = await book(hansom).catch((error) => error);
    assert.deepEqual(
        [refused.status, refused.code, refused.problem?.missing_minor],
        [402, 'WALLET_TOO_LOW', 250],
    );
    const unknown: OutcomeUnknown = await book(hansom).catch((error) => error);
    assert.equal(unknown.key, sent[1]?.headers.get('idempotency-key'));
});

test('a read ends within its time, and is never unknown', async (t) => {
    await assert.rejects(read(fake(t, [silent]).hansom, { timeoutMs: 7_000 }), Unavailable);
    assert.ok(Math.abs(Date.now() - 7_000) <= 2 * TICK_MS, `after ${Date.now()} ms`);
});

test('pauses double up to two seconds, and half of each is random', (t) => {
    const pauses = (random: number) => {
        t.mock.method(Math, 'random', () => random);
        return [1, 2, 3, 6, 5_000].map((tries) => pauseMs(tries, { reason: '' }));
    };
    assert.deepEqual(pauses(0), [50, 100, 200, 1_000, 1_000]);
    assert.deepEqual(pauses(1), [100, 200, 400, 2_000, 2_000]);
});

for (const [what, step, leastMs] of [
    ['retry_after_ms, not the rounded header', problem(503, 'RETRY', { retry_after_ms: 300 }), 300],
    ['Retry-After in seconds', page(503, { 'retry-after': '3' }), 3_000],
    ['Retry-After as a date', page(503, { 'retry-after': new Date(4_000).toUTCString() }), 4_000],
    ['its backoff if Retry-After is garbage', page(503, { 'retry-after': 'soon' }), 50],
] as const) {
    test(`a retry waits for ${what}`, async (t) => {
        const { hansom, sent } = fake(t, [step, ok]);
        await read(hansom);
        const { atMs } = sent[1]!;
        assert.ok(leastMs <= atMs && atMs < leastMs + 200, `after ${atMs} ms`);
    });
}

test('a call ends at once if it is asked to wait for longer than it has', async (t) => {
    const { hansom } = fake(t, [problem(429, 'RATE_LIMITED', { retry_after_ms: 60_000 }), ok]);
    await assert.rejects(book(hansom), (error: Unavailable) => error.last.retryAfterMs === 60_000);
    assert.ok(Date.now() < 200);
});

test('calls share one new token after 401, and a second 401 is final', async (t) => {
    const asked: boolean[] = [];
    const token = async (refresh: boolean) => `t${asked.push(refresh)}`;
    const { hansom, sent } = fake(t, [unauthenticated, unauthenticated, ok, ok, unauthenticated], { token });
    await Promise.all([book(hansom), read(hansom)]);
    assert.deepEqual(asked, [false, true]);
    await assert.rejects(read(hansom), { name: 'Refused', code: 'UNAUTHENTICATED' });
    const tokens = sent.map(({ headers }) => headers.get('authorization')?.replace('Bearer ', ''));
    assert.deepEqual(tokens, ['t1', 't1', 't2', 't2', 't2', 't3']);
});

test('a token provider that fails or hangs ends only that call', async (t) => {
    const signedOut = new Error('signed out');
    const tokens = [() => Promise.reject(signedOut), () => new Promise<string>(() => {}), () => 't1'];
    const { hansom } = fake(t, [ok], { token: () => tokens.shift()!() });
    await assert.rejects(book(hansom), signedOut);
    await assert.rejects(book(hansom), Unavailable);
    await book(hansom);
});

test('an aborted change is unknown only if it may have run', async (t) => {
    const { hansom, sent } = fake(t, [silent, silent, page(429, { 'retry-after': '5' })]);
    const left = new Error('the rider has left');
    const soon = () => {
        const controller = new AbortController();
        setTimeout(() => controller.abort(left), 1_000);
        return { signal: controller.signal };
    };
    await assert.rejects(book(hansom, { signal: AbortSignal.abort(left) }), left);
    await assert.rejects(book(hansom, soon()), { name: 'OutcomeUnknown', cause: left });
    await assert.rejects(read(hansom, soon()), left);
    await assert.rejects(book(hansom, soon()), left);
    assert.deepEqual(
        sent.map(({ signal }) => signal.aborted),
        [true, true, false],
    );
    assert.ok(Date.now() < 3_200, 'no call waits on after its abort');
});

test('an address needs a scheme', () => {
    assert.throws(() => new Hansom({ nodes: ['localhost:8001'] }), TypeError);
    assert.throws(() => new Hansom({ nodes: [] }), TypeError);
});

/** Never called: the compiler is the test. */
export async function mistakes(hansom: Hansom) {
    // @ts-expect-error: no such path
    await hansom.get('/v1/taxis');
    // @ts-expect-error: no such method
    await hansom.put('/v1/bookings', { body });
    // @ts-expect-error: a stream is no call
    await hansom.get('/v1/bookings/{id}/stream', { path: { id: 'bkg_1' } });
    // @ts-expect-error: the id is missing
    await hansom.get('/v1/bookings/{id}');
    // @ts-expect-error: the body is missing
    await hansom.post('/v1/bookings', {});
    // @ts-expect-error: no such field in the request
    await hansom.post('/v1/bookings', { body: { ...body, colour: 'red' } });
    // @ts-expect-error: no such field in the response
    (await book(hansom)).colour;
}

test('each try of a step says how long ago it was pressed', async (t) => {
    const { hansom, sent } = fake(t, [lost, ok]);
    t.mock.method(Date, 'now', () => 60_000 + 5_000 * sent.length);
    await hansom.post('/v1/trips/{id}/end', { path: { id: 'trp_1' }, body: {}, pressedAt: 20_000 });
    await book(hansom);
    const ages = sent.map(({ headers }) => headers.get('x-step-age-ms'));
    assert.deepEqual(ages, ['40000', '45000', null]);
});

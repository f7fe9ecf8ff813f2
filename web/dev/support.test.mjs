// Tests of what the page tells and does for callers: `node --test web/dev/`.

import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';

/** An element as far as the page needs one here. */
class Element {
    children = [];
    listeners = {};
    isConnected = true;
    elements = { namedItem: () => null };
    append(...children) {
        this.children.push(...children);
    }
    replaceChildren(...children) {
        this.children = children;
    }
    addEventListener(name, listener) {
        this.listeners[name] = listener;
    }
    close() {
        this.open = false;
        // A browser sends the event later.
        queueMicrotask(() => this.listeners.close?.());
    }
    setAttribute() {}
    removeAttribute() {}
    showModal() {
        this.open = true;
    }
    remove() {
        this.isConnected = false;
    }
}

/** The elements that were created, by their names. */
let created = {};
const create = (name) => (created[name] = new Element());
Object.assign(globalThis, {
    Node: Element,
    HTMLInputElement: Element,
    FormData: class {
        *[Symbol.iterator]() {}
    },
    addEventListener() {},
    removeEventListener() {},
    getComputedStyle: () => null,
    matchMedia: () => ({ matches: false }),
    sessionStorage: { getItem: () => null },
    document: {
        hidden: false,
        body: new Element(),
        addEventListener() {},
        querySelector: () => null,
        createElement: create,
        createElementNS: (space, name) => create(name),
    },
});
const { Refusal } = await import('../api.js');
const { minorOf, time, typed } = await import('../format.js');
const { loadNames, nameOf, zoneOf } = await import('../names.js');
const { billChanges, refundOf } = await import('../pages/bill-actions.js');
const { actions, cashOf } = await import('../pages/booking-actions.js');
const { balanceText, banText, getsOffers, isVerified } = await import('../pages/people.js');
const { paymentText, reasonText } = await import('../reasons.js');
const { change } = await import('../ui.js');

/** The requests of a test, and the responses to them. */
let requests = [];
let responses = [];
beforeEach(() => {
    created = {};
    requests = [];
    responses = [];
    globalThis.fetch = async (path, { method, headers, body }) => {
        requests.push({ path, method, key: headers['Idempotency-Key'], body: body && JSON.parse(body) });
        return Response.json(responses.shift() ?? {});
    };
});

const PAYMENT = {
    rider_id: 'rdr_1',
    booking_id: 'bkg_1',
    payment_id: 'pay_1',
    trip_id: 'trp_1',
    status: 'PAID',
    total_minor: 1_234,
    refunded_minor: 234,
    currency: 'EUR',
    card: { brand: 'visa', last4: '4242' },
};

test('times are those of the city, whose day may have begun before', async () => {
    responses = [
        { documents: [{ name: 'city.1' }, { name: 'city.2' }] },
        { body: { name: 'Auckland', time_zone: 'Pacific/Auckland' } },
    ];
    const { signal } = new AbortController();
    await loadNames([1], signal);
    const at = Date.UTC(2020, 11, 31, 12, 30);
    assert.match(time(at, zoneOf(1)), /2021.*01:30:00/);
    responses = [{ body: { name: 'Atlantis', time_zone: 'Sea/Atlantis' } }];
    await loadNames([2], signal);
    assert.deepEqual([nameOf(2), zoneOf(2)], ['Atlantis', undefined]);
});

test('a typed amount is exact, or refused', () => {
    assert.deepEqual([typed(1_234, 'EUR'), typed(1_234, 'JPY'), typed(5, 'KWD')], ['12.34', '1234', '0.005']);
    const read = (currency, ...texts) => texts.map((text) => minorOf(text, currency));
    assert.deepEqual(read('EUR', '12.34', '12,5', ' 7 ', '0.29'), [1_234, 1_250, 700, 29]);
    assert.deepEqual(read('EUR', '1,234', '1.234,00', '-5', '', '5.'), [null, null, null, null, null]);
    assert.deepEqual(read('JPY', '1234', '12.5'), [1_234, null]);
    assert.deepEqual(read('IQD', '5,000', '5000', '0,250', '1.500'), [null, 5_000_000, 250, 1_500]);
});

test('an operator refunds a part, and learns the result', async () => {
    const refund = refundOf(PAYMENT, 'Ada');
    assert.equal(refund.fields[0].value, '10.00');
    responses = [{ status: 'REFUNDED' }, {}, { status: 'PROCESSING' }, {}, { status: 'REFUSED' }];
    const run = (amount) => refund.run({ amount, reason: 'detour' }, 'key');
    assert.equal(await run('2.5'), 'The refund of €2.50 is done.');
    assert.equal(await run('2.5'), 'The refund of €2.50 is under way.');
    await assert.rejects(run('2.5'), /refused by the payment service/);
    await assert.rejects(run('2.555'), /such as 10.00/);
    const body = { amount_minor: 250, reason: 'detour' };
    const request = { path: '/v1/payments/pay_1/refunds', method: 'POST', key: 'key', body };
    const text = 'The refund of €2.50: detour';
    const note = {
        path: '/v1/riders/rdr_1/notes',
        method: 'POST',
        key: 'key-note',
        body: { text, booking_id: 'bkg_1' },
    };
    assert.deepEqual(requests, [request, note, request, note, request]);
});

test('a refund offers only what a dispute has left', () => {
    assert.match(refundOf({ ...PAYMENT, disputed_minor: 400 }, 'Ada').text, /at most €6.00/);
    assert.throws(() => refundOf({ ...PAYMENT, disputed_minor: 1_234 }, 'Ada'), /Nothing is left/);
});

test('a settlement that removes a toll says how much is left without it', async () => {
    responses = [{ fare: { extras_minor: 300 } }];
    const [settle] = billChanges({ ...PAYMENT, status: 'WAITING', total_minor: 4_700 }, 'Ada');
    const { run } = await settle.question();
    await assert.rejects(run({ amount: '47', extras: '3' }, 'key'), /Without €3.00 .* at most €44.00/);
    await assert.rejects(run({ amount: '40', extras: '4' }, 'key'), /remove at most €3.00/);
    await run({ amount: '44', extras: '3' }, 'key');
    assert.deepEqual(
        requests.slice(1).map(({ body }) => body),
        [{ amount_minor: 4_400, extras_minor: 300 }],
    );
});

test('a charge to the driver that fails is tried again without a second refund', async () => {
    const trip = { trip_id: 'trp_1', driver_id: 'drv_1', driver: { name: 'Dee' }, payment_method: 'CASH' };
    const refund = refundOf({ ...PAYMENT, card: null }, 'Ada', trip);
    const succeeds = fetch;
    globalThis.fetch = async (path, options) =>
        path.endsWith('adjustments')
            ? Response.json({ detail: 'no' }, { status: 400 })
            : succeeds(path, options);
    responses = [{ status: 'REFUNDED' }];
    const values = { amount: '2.5', debit: '2', reason: 'detour' };
    await assert.rejects(refund.run(values, 'one'), /is recorded. The charge to the driver has failed: no/);
    globalThis.fetch = succeeds;
    assert.equal(await refund.run(values, 'two'), 'The refund of €2.50 is recorded. Dee is charged €2.00.');
    assert.deepEqual(
        requests.map(({ path, body }) => [path.split('/').at(-1), body.amount_minor]),
        [
            ['refunds', 250],
            ['notes', undefined],
            ['adjustments', 200],
        ],
    );
});

test('a spreadsheet gets no formula from a name, and negative amounts stay numbers', async () => {
    const { csv } = await import('../csv.js');
    const texts = ['=1+1', '+358', '-x', '@a', ' =b', 'a;=b', 'say "hi", Ada', 'Åsa'];
    const lines = csv({ cell: (cell) => cell }, [...texts, { number: '-2.50' }, null]).split('\r\n');
    const safe = ["'=1+1", "'+358", "'-x", "'@a", "' =b", `"a;'=b"`, '"say ""hi"", Ada"', 'Åsa'];
    assert.deepEqual(lines, ['cell', ...safe, '-2.50', '', '']);
});

test('a spreadsheet gets no formula, at whichever separator it splits', async () => {
    const { csv } = await import('../csv.js');
    const file = (text) => csv({ day: () => 1, address: () => text }, [null]);
    for (const separator of ';,\t\r\n')
        for (const pattern of ['a|=6*7|b', '|=6*7', 'a|| +6*7|@b', 'a|"=6*7"', 'a|-6*7']) {
            const cells = file(pattern.replaceAll('|', separator)).split(separator);
            assert.ok(!cells.some((cell) => /^[\s"]*[=+\-@]/.test(cell)), JSON.stringify(cells));
        }
    assert.ok(file('41.15, -8.61').includes('"41.15, -8.61"'));
});

test('a change without a response keeps its key, so that a second click makes it once', async () => {
    const keys = [];
    const refusals = [{ retryable: false }, { retryable: true }, { retryable: false }, null];
    const run = async (values, key) => {
        keys.push(key);
        const problem = refusals.shift();
        if (problem) throw new Refusal(problem);
    };
    const changed = change({ title: 'Refund?', text: '', button: 'Refund', run });
    for (let click = 0; click < 4; click += 1) await created.form.onsubmit({ preventDefault() {} });
    assert.equal(await changed, true);
    const [first, second, third, fourth] = keys;
    assert.notEqual(first, second);
    assert.deepEqual([third, fourth], [second, second]);
});

test('a question stays open while its change is made', async () => {
    const afterEscape = [];
    const run = async () => {
        for (let escape = 0; escape < 2; escape += 1) {
            await created.dialog.close();
            afterEscape.push(created.dialog.open);
        }
    };
    const changed = change({ title: 'Refund?', text: '', button: 'Refund', run });
    await created.form.onsubmit({ preventDefault() {} });
    assert.deepEqual([afterEscape, await changed, created.dialog.open], [[true, true], true, false]);
});

test('a page is read again if a change may have been made', async () => {
    const close = async (retryable) => {
        const run = () => Promise.reject(new Refusal({ retryable }));
        const changed = change({ title: 'Refund?', text: '', button: 'Refund', run });
        await created.form.onsubmit({ preventDefault() {} });
        created.dialog.close();
        return changed;
    };
    assert.deepEqual([await close(true), await close(false)], [true, false]);
});

test('an operator does not cancel a booking in the name of its rider, who would get a strike', async () => {
    const booking = { booking_id: 'bkg_1', rider_id: 'rdr_1', status: 'SCHEDULED' };
    const button = actions({ booking, trip: null, payment: null }, () => {}).at(-1);
    const sent = [];
    globalThis.fetch = async (path, { method, headers }) => {
        if (method === 'POST') sent.push([path, headers['X-User-ID']]);
        return Response.json({ bookings: [], partial: false });
    };
    const clicked = button.onclick();
    await new Promise(setImmediate);
    await created.form.onsubmit({ preventDefault() {} });
    await clicked;
    assert.deepEqual(sent, [['/v1/bookings/bkg_1/cancel', undefined]]);
});

test('an ended ride can be refunded, settled, written off, or reported as paid in cash', async () => {
    const buttons = (trip, payment = null) => {
        const booking = { booking_id: 'bkg_1', rider_id: 'rdr_1', status: 'COMPLETED' };
        const known = { booking, trip: { status: 'COMPLETED', ...trip }, payment };
        return actions(known, () => {}).flatMap(({ children }) => children);
    };
    assert.deepEqual(buttons({}, PAYMENT), ['Refund', 'Raise the bill']);
    assert.deepEqual(buttons({}, { ...PAYMENT, refunded_minor: 1_234 }), ['Raise the bill']);
    assert.deepEqual(buttons({}, { ...PAYMENT, card: null }), ['Refund', 'Raise the bill']);
    assert.deepEqual(buttons({}, { ...PAYMENT, status: 'FAILED' }), [
        'Settle',
        'Paid in cash',
        'Write off',
        'Record objection',
    ]);
    assert.deepEqual(buttons({}, { ...PAYMENT, status: 'WAITING' }), [
        'Settle',
        'Paid in cash',
        'Record objection',
    ]);
    assert.deepEqual(buttons({}, { ...PAYMENT, status: 'WAITING', objected: true }), [
        'Settle',
        'Paid in cash',
    ]);
    assert.deepEqual(buttons({}, { ...PAYMENT, status: 'WRITTEN_OFF' }), []);
    const cash = { trip_id: 'trp_1', driver: { name: 'Dee' }, payment_method: 'CASH', currency: 'EUR' };
    assert.deepEqual(buttons({ ...cash, payment_status: 'PENDING' }), ['Report the cash']);
    assert.deepEqual(buttons({ ...cash, payment_status: 'PAID' }, { ...PAYMENT, card: null }), [
        'Refund',
        'Raise the bill',
    ]);
    for (const paid of ['yes', 'no']) await cashOf(cash, 'Ada').run({ paid });
    assert.deepEqual(
        requests.map(({ path, body }) => [path, body.paid]),
        [
            ['/v1/trips/trp_1/cash', true],
            ['/v1/trips/trp_1/cash', false],
        ],
    );
    const waits = { status: 'DRIVER_ARRIVED', otp_required: true, driver: { name: 'Dee' } };
    assert.deepEqual(buttons(waits).slice(0, 3), ['No-show', 'Start trip', 'Find another driver']);
});

test('a driver whose app is silent does not get offers', () => {
    const busy = { allowed: false, detail: 'The driver is committed to another offer or trip.' };
    assert.equal(getsOffers({ allowed: true }, false), 'yes');
    assert.match(getsOffers({ allowed: true }, true), /^no: .*no position/);
    assert.equal(getsOffers(busy, true), 'no: the driver is committed to another offer or trip.');
    const detail = 'The driver is not verified; `PUT /v1/drivers/{id}/kyc` does that.';
    assert.equal(getsOffers({ allowed: false, detail }, true), 'no: the driver is not verified.');
});

test('a person page says why, how much and until when', () => {
    const hour = 3_600_000;
    assert.equal(banText(2 * hour, { ban_reason: 'rude' }, hour), 'for another 1 h: rude');
    assert.match(banText(2 * hour, { ban_reason: 'STRIKES' }, hour), /too many refusals/);
    assert.equal(banText(hour, {}, hour), null);
    assert.equal(reasonText('too late'), 'too late');
    assert.equal(paymentText({ status: 'FAILED', reason: 'CARD_DECLINED' }), 'Failed: the card was declined');
    assert.equal(paymentText({ status: 'WRITTEN_OFF' }), 'Written off');
    const balances = [
        { currency: 'EUR', balance_minor: 1_050 },
        { currency: 'USD', balance_minor: 0 },
        { currency: 'JPY', balance_minor: -300 },
    ];
    assert.equal(balanceText(balances), '€10.50 to be paid out, owes ¥300');
    const until = (kyc_until_ms) => isVerified({ kyc_verified: true, kyc_until_ms });
    assert.deepEqual([until(Date.now() + hour), until(Date.now() - hour), until(null)], [true, false, true]);
});

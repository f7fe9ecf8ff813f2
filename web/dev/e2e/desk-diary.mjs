// A dispatcher books four weeks of school runs across a change of the clocks, moves one and cancels the last
// ones. Then they change the destination of a ride under way. The currency has large amounts.

import assert from 'node:assert/strict';
import { DAY_MS, local, momentsOf } from '../../zones.js';
import { CITY, PLACES, scenario } from '../stage.mjs';
import { corner } from '../town.mjs';

const ZONE = CITY.time_zone;
const tariff = { base_minor: 115_000_000 };
const policy = { payment_methods: ['CASH'], top_speed_kmh: 0, tariff };
const city = { currency: 'IDR', seller: { name: 'Sampleton Cabs' } };

const dates = Array.from({ length: 363 }, (_, n) => local(Date.now() + (n + 2) * DAY_MS, 'UTC').slice(0, 10));
/** Returns how often the clocks show 03:30 on a date. */
const passes = (date) => momentsOf(`${date}T03:30`, ZONE).length;
/** The index of a Sunday on which the clocks change. */
const sunday = dates.findIndex((date, n) => n >= 13 && passes(date) !== 1);
const [monday, tuesday, friday] = [-13, -12, 12].map((days) => dates[sunday + days]);
// For a few days after a change, the next one of its kind is too far ahead to be booked.
const [skipped, repeated] = [0, 2].map((count) => dates.find((date) => passes(date) === count));

/** Lets the node make the seventh booking, and loses its response. */
const LOSE_A_RESPONSE = `
    const [real, lost] = [fetch, JSON.stringify({ detail: 'Lost.', retryable: true, retry_after_ms: 60000 })];
    let count = 0;
    window.fetch = async (path, options) => {
        const response = await real(path, options);
        return path === '/v1/bookings' && (count += 1) === 7 ? new Response(lost, { status: 503 }) : response;
    };`;
const CUT_OFF = `return [...document.querySelectorAll('.job :is(.price, .status) > :first-child, .board > header')]
    .filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.textContent)`;

await scenario({ sms: true, city, settings: { policy } }, async (stage) => {
    const ada = await stage.rider();
    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    await desk.see('There are no jobs.');
    const call = (when) =>
        desk.keys('Alt+n', ada.phone, 'Enter', 'central sta', 'Enter', 'museum', 'Enter', when);
    const sendWith = async (when, result) => {
        await desk.fill('When', when);
        await desk.keys('Control+Enter');
        await desk.see(result, '.result');
    };
    const later = async () => {
        const { bookings } = await stage.api('GET', '/v1/bookings?state=SCHEDULED');
        return bookings.map(({ pickup_at_ms }) => local(pickup_at_ms, ZONE)).sort();
    };
    const rows = (count) =>
        desk.until(`document.querySelectorAll('[aria-label=Later] .job').length === ${count}`);
    const look = async (name) => {
        for (const width of [1_280, 1_440]) {
            await desk.resize(width, 800);
            await desk.screenshot(`desk-${name}-${width}`);
            assert.deepEqual(await desk.run(CUT_OFF), []);
        }
    };

    await call('now');
    await sendWith('today 0:00', 'a minute to a year ahead');
    await sendWith(`mon-sun 7:30 until ${dates[60]}`, 'a caller can have 50');
    if (skipped)
        await sendWith(
            `sun 3:30 from ${dates[Math.max(0, dates.indexOf(skipped) - 14)]} until ${skipped}`,
            'The clocks skip 03:30',
        );
    assert.deepEqual(await later(), []);

    await desk.run(LOSE_A_RESPONSE);
    await desk.fill('When', `mon-fri 7:30 from ${monday} until ${friday}`);
    await desk.see('20 rides: Mon', '.dates');
    await look('series');
    await desk.keys('Control+Enter');
    await desk.see('6 of 20 rides are done.', '.unfinished');
    await desk.see('Confirmed: the series for Ada Lind');
    assert.deepEqual(
        (await later()).map((at) => at.slice(-5)),
        Array(20).fill('07:30'),
    );
    await stage.sms.to(
        ada.phone,
        RegExp(`^Sampleton Cabs: 20 rides are booked, ${monday} to ${friday}, each at 07:30 from Central`),
    );
    await call('now');
    await sendWith(`mon-sun 15:00 until ${dates[35]}`, 'The caller has 20 already');

    // F finds all days. Tuesday's ride moves.
    await desk.keys('Escape', 'Alt+j', 'f', ada.phone.slice(-7));
    await rows(20);
    await desk.keys('ArrowDown', 'ArrowDown', 'r');
    await desk.see('Edit ride', '.booking');
    await sendWith(`${tuesday} 8:15`, 'Changed for Ada Lind.');
    await stage.sms.to(ada.phone, RegExp(`${tuesday} at 08:15`));
    await desk.see('08:15', '.chosen');
    await rows(20);
    await look('diary');
    assert.deepEqual(await desk.violations(), []);

    // Later shows one day. From Wednesday on, the child needs no car.
    await desk.keys('Escape');
    await desk.run('document.querySelector("[name=day]").value = arguments[0]', monday);
    await desk.keys('Alt+j', 'ArrowRight');
    await desk.see('08:15', '.jobs');
    await rows(1);
    await desk.keys('ArrowRight', 'Home', 'c');
    await desk.see('all later ones: 18 rides', 'dialog');
    await desk.keys('ArrowDown', 'Enter');
    await stage.sms.to(ada.phone, /at 07:30 are cancelled from/);
    assert.deepEqual(await later(), [`${monday} 07:30`, `${tuesday} 08:15`]);
    assert.equal(stage.sms.sent.length, 3);
    await desk.until('!document.querySelector("dialog")');

    if (repeated) {
        await call('now');
        await sendWith(`${repeated} 3:30`, '03:30+03:00 for the first, or 03:30+02:00 for the second');
        await sendWith(`${repeated} 3:30+02:00`, 'Booked for');
        await desk.see('03:30, after the clocks go back', '.chosen');
        await stage.sms.to(ada.phone, /03:30 \(UTC\+02:00\)/);
    }

    // A new destination keeps the car, before and after the pickup.
    const dee = await stage.driver();
    await dee.online();
    await call('now');
    await sendWith('+1', 'Booked for');
    await dee.accept();
    const { current_trip_id } = await stage.api('GET', `/v1/drivers/${dee.id}`);
    const goTo = async (state, place, ...keys) => {
        await desk.see(state, '.chosen');
        await desk.keys('Alt+j', 'r');
        await desk.see('Edit ride', '.booking');
        await desk.keys(...keys, 'Control+a', place.name, 'Enter', 'Control+Enter');
        await desk.see('Changed for Ada Lind.');
        const { destination } = await stage.api('GET', `/v1/trips/${current_trip_id}`);
        assert(destination.address.includes(place.name), destination.address);
    };
    await goTo('On the way', PLACES.hospital, 'Enter');
    await dee.arrive();
    await dee.start();
    await goTo('On board', PLACES.airport);
    await look('aboard');

    // A series moves to another time of day. The day without a ride stays so.
    const bo = await stage.rider({ name: 'Bo Marsh' });
    const days = [0, 1, 3].map((n) => dates[n]);

    for (const day of days) {
        const ride = {
            pickup: corner(2, 3),
            destination: corner(7, 2),
            pickup_at: `${day}T09:30`,
            by_staff: true,
            confirm_rides: 0,
        };
        await stage.api('POST', '/v1/bookings', ride, { headers: { 'x-user-id': bo.id } });
    }
    await desk.keys('Escape', 'Alt+j', 'f', bo.phone.slice(-7));
    await rows(3);
    await desk.keys('ArrowDown', 'r');
    await desk.fill('Move the 2 later rides', true);
    await sendWith('10:00', '3 rides changed for Bo Marsh.');
    const { bookings } = await stage.api('GET', `/v1/riders/${bo.id}/bookings?scheduled=true`);
    assert.deepEqual(
        bookings.map(({ pickup_at_ms }) => local(pickup_at_ms, ZONE)).sort(),
        days.map((day) => `${day} 10:00`),
    );
    await stage.sms.to(bo.phone, /3 rides/);
});

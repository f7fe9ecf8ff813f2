// The page of a tracking link: a ride that the desk books for a guest, and an emergency without a quorum.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { eventually, PLACES, scenario } from '../stage.mjs';

const GUEST = '+358409990001';
const CONTACT = '+358409990002';

const at = ({ lat, lng }) => ({ lat, lng });
const place = (known) => ({ ...at(known), address: known.name });
const linkIn = (text) => /http\S+$/.exec(text)[0];

/** What the dispatch centre has received. */
const reports = [];
const centre = createServer(async (request, response) => {
    reports.push(await json(request).catch(() => ({})));
    response.end();
});
await once(centre.listen(0, '127.0.0.1'), 'listening');
const centres = [{ name: 'city', adapter: 'http', url: `http://127.0.0.1:${centre.address().port}` }];
const settings = ({ url }) => ({ public_url: url, emergencies: { centres } });
const isAt = (position, { lat, lng }) => Math.hypot(position?.lat - lat, position?.lng - lng) < 1e-5;

await scenario({ nodes: 3, sms: true, settings }, async (stage) => {
    const track = (link, node) =>
        stage.request('GET', '/v1/track', undefined, { token: link.split('#')[1], node });
    const hotel = await stage.rider({ name: 'Hotel Aurora' });
    const dee = await stage.driver({ at: PLACES.hospital });
    await dee.online();
    const ride = {
        pickup: place(PLACES.hotel),
        destination: place(PLACES.airport),
        passenger: { name: 'Pia Guest', phone: GUEST },
        by_staff: true,
    };
    const desk = { token: stage.token('dispatcher', 'pat'), headers: { 'x-user-id': hotel.id } };
    const { booking_id } = await stage.api('POST', '/v1/bookings', ride, desk);
    await dee.accept();
    const link = linkIn(await stage.sms.to(GUEST, /track/));

    const page = await stage.browser({ width: 390, height: 844 });
    await page.open(link);
    await page.see('Dee is on the way');
    await page.see('ABC-123');
    await page.see(/\d+ min/);
    await page.audit('track-coming');
    const picture = () =>
        page.run('return [...document.querySelectorAll("canvas")].map((it) => it.toDataURL())');
    const before = (await picture()).join();
    await dee.driveTo(PLACES.station);
    await eventually('the link has the new position', async () => {
        const { position } = (await track(link)).body;
        return (
            Math.abs(position.lat - PLACES.station.lat) + Math.abs(position.lng - PLACES.station.lng) < 1e-4
        );
    });
    await eventually('the map changes', async () => (await picture()).join() !== before);

    // The link follows the booking that replaces this one.
    await dee.step('cancel');
    await page.see('Looking for a car');
    await page.audit('track-searching');
    const eve = await stage.driver({ name: 'Eve Koski', at: PLACES.hotel, vehicle: { plate: 'XYZ-789' } });
    await eve.online();
    await eve.accept();
    await eve.arrive();
    await page.see('Eve has arrived');
    await stage.sms.to(GUEST, /waits.*XYZ-789/);
    await eve.start();
    await eve.driveTo(PLACES.cafe);
    await page.see('The ride is under way');
    await page.audit('track-riding');

    await stage.api('DELETE', `/v1/bookings/${booking_id}/link`, undefined, { token: hotel.token });
    for (const node of stage.nodes) assert.equal((await track(link, node)).status, 404);
    await page.see('This link has ended');
    await page.gone('XYZ-789');
    await page.audit('track-ended');

    const ada = await stage.rider();
    const own = { token: ada.token };
    const contacts = { emergency_contacts: [{ name: 'Bo', phone: CONTACT }] };
    await stage.api('PUT', `/v1/riders/${ada.id}/contact`, contacts, own);
    await stage.api('POST', '/v1/bookings', { pickup: ride.pickup, destination: ride.destination }, own);
    await dee.accept();
    await dee.start();
    const entries = [
        { n: 0, raised: at(PLACES.hotel) },
        { n: 1, position: at(PLACES.station) },
    ];
    await stage.api('POST', '/v1/sos/help', { entries }, own);
    const alarm = linkIn(await stage.sms.to(CONTACT, /track/));
    const [, , last] = stage.nodes;
    await eventually('the last node knows the caller', async () => (await track(alarm, last)).body.caller);

    // The caller's phone is silent, and the car drives on.
    await dee.driveTo(PLACES.museum);
    await eventually('the centre follows the car', () => isAt(reports.at(-1)?.car?.position, PLACES.museum));
    assert(isAt(reports.at(-1).position, PLACES.station));
    await eventually('the last node has the car', async () =>
        isAt((await track(alarm, last)).body.car?.position, PLACES.museum),
    );

    await Promise.all(stage.nodes.slice(0, 2).map((node) => node.kill()));
    await stage.api('POST', '/v1/sos/help', { entries: [{ n: 2, position: at(PLACES.cafe) }] }, own);
    assert.equal((await track(alarm, last)).body.trail.length, 3);
    await page.open(alarm.replace(stage.url, `http://${last.sos}`));
    await page.see('Ada Lind needs help');
    await page.see(PLACES.cafe.lat.toFixed(5));
    await page.see(PLACES.museum.lat.toFixed(5));
    await page.audit('track-emergency');
    await eventually('the last node updates the centre', () => isAt(reports.at(-1).position, PLACES.cafe));
    assert(reports[0].update === 0 && reports.at(-1).update > 0);

    await page.check();
    for (const token of [link, alarm].map((it) => it.split('#')[1])) {
        assert(stage.nodes.every(({ log }) => !log.includes(token)));
        assert(page.requests.every(({ url }) => !url.split('#')[0].includes(token)));
    }
    assert(page.requests.every(({ method }) => method === 'GET'));
});

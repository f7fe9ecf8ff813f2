// The map and the field for places, as pages use them: the ground, call signs, a route, taps, and a search
// with keys alone.

import assert from 'node:assert/strict';
import { PLACES, scenario } from '../stage.mjs';
import { showsGround } from '../town.mjs';

/** Replaces the page by a map and a field. It runs in the browser. */
async function embed(hotel) {
    const base = document.querySelector('script[type=module]').src;
    const [{ StreetMap }, { placeInput }, { request }, { h }, { url }] = await Promise.all(
        ['street-map', 'place-input', 'api', 'dom', 'url'].map((name) => import(new URL(`${name}.js`, base))),
    );
    const signal = new AbortController().signal;
    window.picks = [];
    window.map = new StreetMap({ label: 'Map', signal, onpick: (at, hit) => picks.push({ at, hit }) });
    window.field = placeInput({
        label: 'Pickup',
        search: (body, signal) => request('POST', url('/v1/places/search'), { body, signal }),
        near: () => hotel,
        onpin: () => (window.wantsPin = true),
    });
    const frame = h('div', { vars: { width: '800px', height: '600px' } }, map.element);
    document.body.replaceChildren(h('main', h('h1', 'Book'), field.element, h('button', 'Next'), frame));
    map.fit([hotel]);
    field.input.focus();
}

await scenario({}, async (stage) => {
    const driver = await stage.driver({ vehicle: { type: 'SEDAN', call_sign: 'K7' } });
    await driver.online();
    const page = await stage.browser();
    await page.signIn('operator');
    await page.run(`window.written = new Set();
        const { fillText } = CanvasRenderingContext2D.prototype;
        CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
            written.add(text);
            fillText.call(this, text, ...place);
        };`);
    await page.run("location.hash = '#/map'");
    await page.until("written.has('K7') && written.has('Market Street')");
    await showsGround(page);
    await page.audit('map');

    // The map must not write its own address over that of a link which was just followed.
    const address = await page.run(`location.hash = '#/cluster';
        document.querySelector('.surface').dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter' }));
        return location.hash;`);
    assert.equal(address, '#/cluster');
    await page.gone('OpenStreetMap');
    await page.run(`return (${embed})(...arguments)`, PLACES.hotel);
    const chosen = (address) => page.until(`field.value?.address === ${JSON.stringify(address)}`);
    const type = (...keys) => page.run('field.input.focus()').then(() => page.keys('Control+a', ...keys));

    // Keys that come before the results take the first of them.
    await page.keys('eglise 7', 'Enter');
    await chosen('Église Street 7');
    await type('cafe ubr', 'Tab');
    await chosen('Café Über');
    assert.equal(await page.run('return document.activeElement.textContent'), 'Next');

    await type('mill 1');
    await page.see('Mill Street 1', '[role=listbox]');
    await page.until("document.querySelector('[aria-selected=true]')?.textContent === 'Mill Street 1'");
    await page.audit('place-input');
    const second = await page.run("return document.querySelectorAll('[role=option] span')[1].textContent");
    await page.keys('ArrowDown', 'Enter');
    await chosen(second);

    await type('mill 99', 'Enter');
    await chosen('Mill Street 99');
    await page.see('The map has no exact point');
    assert(await page.run('return field.value.approximate'));
    await page.run('return field.locate(field.value)');
    assert(await page.run('return !field.value.approximate'), 'a pin that a person sets is no guess');

    // A result that contradicts a word is taken only from the list.
    await type('mill street 4 norbury', 'Enter', 'Tab');
    await page.see('“norbury” does not fit');
    assert.equal(await page.run('return field.settled()'), null);
    await type('ArrowDown', 'Enter');
    await chosen('mill street 4 norbury (Mill Street 4)');
    assert(await page.run('return field.value.approximate'));

    await type('xyzzy');
    await page.see('No place has this name');
    assert.equal(await page.run('return field.settled()'), null);
    await page.keys('ArrowDown', 'Enter');
    await page.until('window.wantsPin');
    await page.clickAt('.street-map', 400, 300);
    await page.run('return field.locate(picks[0].at)');
    await chosen('Hotel Aurora');

    const rider = await stage.rider();
    const ride = Object.fromEntries(
        Object.entries({ pickup: PLACES.hotel, destination: PLACES.hospital }).map(([key, { lat, lng }]) => [
            key,
            { lat, lng },
        ]),
    );
    const { booking_id } = await stage.api('POST', '/v1/bookings', ride, { token: rider.token });
    await driver.accept();
    const { line } = await stage.api('GET', `/v1/bookings/${booking_id}/route`);
    const pins = Object.entries(ride).map(([kind, at]) => ({ ...at, kind, id: kind }));
    const cars = [{ ...line[0], id: 'car', label: 'K7', heading_deg: 270 }];
    await page.run('map.show(arguments[0])', { pins, cars, route: line });
    await page.clickAt('.street-map', 400, 280);
    await page.until("picks[1]?.hit === 'pickup'");
    await page.run('map.fit(arguments[0])', line);
    await page.audit('street-map');
});

// Tests of what the settings decide without a browser: borders, and the order of price rules.

import assert from 'node:assert/strict';
import { test } from 'node:test';

// The map watches whether the tab is visible, and which colours it has.
Object.assign(globalThis, {
    document: { hidden: false, addEventListener() {} },
    getComputedStyle: () => null,
    matchMedia: () => ({ matches: false, addEventListener() {} }),
});
const { areaOf, surrounds, withCorner } = await import('../settings/borders.js');
const { fixedIn, withPrices } = await import('../settings/prices.js');
const { nameFrom } = await import('../settings/store.js');

/** A ragged ring around a place, whose radius is in degrees. */
const island = (lat, lng, radius, corners) =>
    Array.from({ length: corners }, (_, n) => {
        const angle = (2 * Math.PI * n) / corners;
        const reach = radius * (1 + 0.1 * Math.sin(40 * angle));
        return {
            lat: lat + reach * Math.sin(angle),
            lng: ((lng + reach * Math.cos(angle) + 540) % 360) - 180,
        };
    });

test('a border on the 180th meridian has the area that it would have elsewhere', () => {
    const areas = [0, 180].map((lng) => areaOf(island(-17, lng, 0.1, 900)));
    assert(Math.abs(areas[0] / areas[1] - 1) < 0.05);
});

test('a border surrounds only what is inside it', () => {
    const ring = island(41, -8, 0.1, 500);
    assert(surrounds(ring, { lat: 41, lng: -8 }) && !surrounds(ring, { lat: 41, lng: -8.2 }));
});

test('a new corner goes into the nearest side', () => {
    const ring = [
        [0, 0],
        [0, 1],
        [1, 1],
        [1, 0],
    ].map(([lat, lng]) => ({ lat, lng }));
    const place = { lat: 0.5, lng: 1.1 };
    assert.equal(withCorner([ring], place)[0].indexOf(place), 2);
});

test('a change of a price keeps its place, and what else its rule sets', () => {
    const van = { where: { vehicles: ['VAN'] }, set: { seats: 8, tariff: { base_minor: 1 } } };
    const other = { where: { tiers: [9] }, set: { pickup_cap_ms: 1 } };
    const changed = withPrices([van, other], [van], [{ where: van.where, tariff: { base_minor: 2 } }]);
    assert.deepEqual(changed, [{ ...van, set: { seats: 8, tariff: { base_minor: 2 } } }, other]);
    assert.deepEqual(withPrices([van, other], [van], []), [{ ...van, set: { seats: 8 } }, other]);
});

test('two directions are one fixed price only if they cost the same', () => {
    const rule = (end, fixed_minor) => ({ where: { [end]: ['Airport'] }, set: { tariff: { fixed_minor } } });
    assert.equal(fixedIn([rule('to', 25), rule('from', 25)]).length, 1);
    assert.equal(fixedIn([rule('to', 25), rule('from', 30)]).length, 2);
});

test('any label gives a name for the API that is free', () => {
    assert.equal(nameFrom('Zoë Kallio', ['zoe.kallio'], '.', 32), 'zoe.kallio2');
    assert.equal(nameFrom('Wheelchair van', ['WHEELCHAIR_V'], '_', 12), 'wheelchair_2');
    assert.match(nameFrom('大型', [], '_', 12), /^[a-z]+$/);
});

// Tests of what the settings decide without a browser: borders, and the order of price rules.

import assert from 'node:assert/strict';
import { test } from 'node:test';

// The map watches whether the tab is visible, and which colours it has.
Object.assign(globalThis, {
    document: { hidden: false, addEventListener() {} },
    getComputedStyle: () => null,
    matchMedia: () => ({ matches: false, addEventListener() {} }),
});
const { areaOf, readGeoJson, simplified, surrounds, withCorner } = await import('../settings/borders.js');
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

test('a border keeps its largest rings and their areas within the limits', () => {
    const islets = Array.from({ length: 9 }, (_, n) => island(41, -9 - n / 10, (n + 1) / 10_000, 50));
    const mainland = island(41, -8, 0.1, 50_000);
    const { rings, moved_m } = simplified([...islets, mainland], { rings: 8, corners: 512 });
    assert.deepEqual([rings.length, rings.flat().length], [8, 512]);
    assert(rings.every((ring) => ring.length >= 3));
    assert(Math.abs(areaOf(rings[0]) / areaOf(mainland) - 1) < 0.01);
    assert(moved_m > 1 && moved_m < 200, `${moved_m} m`);
    assert(surrounds(rings[0], { lat: 41, lng: -8 }) && !surrounds(rings[0], { lat: 41, lng: -8.2 }));
});

test('a border on the 180th meridian has the area that it would have elsewhere', () => {
    const areas = [0, 180].map((lng) =>
        areaOf(simplified([island(-17, lng, 0.1, 900)], { rings: 1, corners: 32 }).rings[0]),
    );
    assert(Math.abs(areas[0] / areas[1] - 1) < 0.05);
});

test('a file that is no border is refused with the reason', () => {
    const polygon = (...ring) => JSON.stringify({ type: 'Polygon', coordinates: [ring] });
    for (const [text, reason] of [
        ['<kml/>', /not GeoJSON/],
        ['{"type":"Polygon","coordinates":7}', /not GeoJSON/],
        ['null', /no Polygon/],
        ['{"type":"Point","coordinates":[1,2]}', /no Polygon/],
        [polygon([1, 1], [2, 2], [1, 1]), /no Polygon/],
        [polygon([385_000, 6_672_000], [386_000, 6_672_000], [386_000, 6_673_000]), /not degrees/],
        [polygon(['1', 1], [2, 1], [2, 2]), /not degrees/],
        [polygon([35, 139], [36, 139], [36, 140]), /swapped/],
    ])
        assert.throws(() => readGeoJson(text), reason, text);
    assert.equal(readGeoJson(polygon([1, 1], [2, 1], [2, 2], [1, 1]))[0].length, 3);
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

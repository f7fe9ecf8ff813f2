// An invented town for browser tests, as OpenStreetMap XML: a grid of 2 km with street names, house numbers,
// a lake, a park and named places.

const SOUTH = 60.16;
const WEST = 24.92;
/** The sides of a block in degrees. Both are about 200 m. */
const BLOCK = { lat: 0.0018, lng: 0.0036 };

/** The streets that run east, from south to north. */
const STREETS = 'Quay Market Église Mill Station School Garden Bridge Orchard Meadow Hangar'.split(' ');
/** The avenues that run north, from west to east. */
const AVENUES = 'Alder Birch Cedar Elm Hazel King Linden Maple Oak Pine Rowan'.split(' ');

/** Returns the position that lies so many blocks east and north of the town's south-west corner. */
export const corner = (east, north) => ({
    lat: Number((SOUTH + north * BLOCK.lat).toFixed(6)),
    lng: Number((WEST + east * BLOCK.lng).toFixed(6)),
});

/** Named places, each beside a street. */
export const PLACES = {
    station: { name: 'Central Station', ...corner(4.5, 4.05) },
    hotel: { name: 'Hotel Aurora', ...corner(2.5, 3.05) },
    hospital: { name: 'Lakeside Hospital', ...corner(7.5, 2.05) },
    museum: { name: 'Clock Museum', ...corner(1.5, 7.05) },
    cafe: { name: 'Café Über', ...corner(5.5, 6.05) },
    airport: { name: 'Sampleton Airport', ...corner(9.5, 9.95) },
};
const KINDS = {
    station: { railway: 'station' },
    hotel: { tourism: 'hotel' },
    hospital: { amenity: 'hospital' },
    museum: { tourism: 'museum' },
    cafe: { amenity: 'cafe' },
    airport: { aeroway: 'aerodrome' },
};

const square = (west, south, east, north) => [
    corner(west, south),
    corner(east, south),
    corner(east, north),
    corner(west, north),
];

/** The town as the document of a city. */
export const CITY = {
    name: 'Sampleton',
    rings: [square(-2, -2, 12, 12).map(({ lat, lng }) => [lat, lng])],
    currency: 'EUR',
    languages: ['en'],
    time_zone: 'Europe/Helsinki',
};

/** Returns the XML. Each street has the house numbers 1 to 20, as in "Market Street 7". */
export function townOsm() {
    const [nodes, ways] = [[], []];
    const tagged = (tags) =>
        Object.entries(tags)
            .map(([key, value]) => `<tag k="${key}" v="${value}"/>`)
            .join('');
    const node = ({ lat, lng }, tags = {}) =>
        nodes.push(`<node id="${nodes.length + 1}" lat="${lat}" lon="${lng}">${tagged(tags)}</node>`);
    const way = (ids, tags) => {
        const refs = ids.map((id) => `<nd ref="${id}"/>`).join('');
        ways.push(`<way id="${ways.length + 1}">${refs}${tagged(tags)}</way>`);
    };
    const area = (corners, tags) => {
        const ids = corners.map((at) => node(at));
        way([...ids, ids[0]], tags);
    };
    const road = (n, name) => ({ highway: n % 5 ? 'residential' : 'primary', name });

    const junctions = STREETS.map((_, north) => AVENUES.map((_, east) => node(corner(east, north))));
    for (const [north, name] of STREETS.entries()) {
        way(junctions[north], road(north, `${name} Street`));
        for (let house = 1; house <= 20; house += 1) {
            const at = corner(house / 2 - 0.25, north + (house % 2 ? 0.08 : -0.08));
            node(at, { 'addr:street': `${name} Street`, 'addr:housenumber': house });
        }
    }
    for (const [east, name] of AVENUES.entries()) {
        const ids = junctions.map((row) => row[east]);
        way(ids, road(east, `${name} Avenue`));
    }
    for (const [key, place] of Object.entries(PLACES)) node(place, { name: place.name, ...KINDS[key] });
    area(square(-1, -2, 11, -0.2), { natural: 'water', name: 'Long Lake' });
    area(square(3.1, 5.15, 3.9, 5.85), { leisure: 'park', name: 'Linnet Park' });
    return [
        '<?xml version="1.0" encoding="UTF-8"?>',
        '<osm version="0.6">',
        ...nodes,
        ...ways,
        '</osm>',
    ].join('\n');
}

/** Waits until the map of a page shows water, a street's name and the credit. */
export async function showsGround(page, street = /Street/) {
    const hasWater = () => {
        const canvas = document.querySelector('canvas.layer');
        const water = getComputedStyle(canvas).getPropertyValue('--map-water').trim();
        const wanted = [1, 3, 5].map((at) => parseInt(water.slice(at, at + 2), 16));
        const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
        const isWater = (at) => wanted.every((value, n) => data[at + n] === value);
        for (let at = 0; at < data.length; at += 400) if (isWater(at)) return true;
        return false;
    };
    await page.see('© OpenStreetMap contributors');
    await page.until(`${street}.test(document.querySelector('.surface').getAttribute('aria-description'))`);
    await page.until(`(${hasWater})()`);
}

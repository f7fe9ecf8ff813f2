// The fields that have a map: a border, which is drawn or imported, and a position.

/** @import { Area, LatLng } from '../street-map.js' */
/** @import { Ring } from './borders.js' */
/** @import { About, Control, Field } from './fields.js' */

import { get, request } from '../api.js';
import { h, show } from '../dom.js';
import { some } from '../format.js';
import { around, latOf, lngOf, pointOf } from '../geo.js';
import { placeInput } from '../place-input.js';
import { StreetMap } from '../street-map.js';
import { url } from '../url.js';
import { areaOf, surrounds, withCorner } from './borders.js';
import { Invalid } from './fields.js';
import { notice } from './form.js';

/** As `CORNERS_MAX` in `domain/src/policy/city.rs` and `zone.rs`. */
const CORNERS_MAX = { city: 512, zone: 32 };
/** The highest zoom of the node's tiles, and the side of a tile in its own coordinates. */
const ZOOM_MAX = 16;
const EXTENT = 4_096;
/** The distance between the points of a street that are tested, in a tile's coordinates. */
const STEP = 64;
/** An imported border with more corners is not edited by hand. Their marks would hide it. */
const MARKED_MAX = 64;
/** How far houses may lie beyond the last street, in degrees. It is about 100 m. */
const MARGIN = 0.001;

/**
 * Returns the rectangle around the road file; `null` if the node has none.
 * @returns {Promise<Ring | null>}
 */
export async function readMapFrame() {
    const { bounds } = await get(url('/v1/map'));
    if (!bounds) return null;
    const [south, west] = [bounds.south - MARGIN, bounds.west - MARGIN];
    const [north, east] = [bounds.north + MARGIN, bounds.east + MARGIN];
    const corner = (/** @type {number} */ lat, /** @type {number} */ lng) => ({
        lat: +lat.toFixed(6),
        lng: +lng.toFixed(6),
    });
    return [corner(south, west), corner(south, east), corner(north, east), corner(north, west)];
}

/**
 * Returns true if a street of the road file lies in a ring. It reads the tiles that cover the ring's part of
 * the map, at most four.
 * @param {Ring} ring
 * @param {Ring} frame
 */
async function hasStreet(ring, frame) {
    const [a, b] = [around(ring.map(pointOf)), around(frame.map(pointOf))];
    const [left, right] = [Math.max(a.left, b.left), Math.min(a.right, b.right)];
    const [top, bottom] = [Math.max(a.top, b.top), Math.min(a.bottom, b.bottom)];
    if (left > right || top > bottom) return false;
    const z = Math.min(ZOOM_MAX, Math.floor(-Math.log2(Math.max(right - left, bottom - top))));
    const tiles = (/** @type {number[]} */ ...ends) => new Set(ends.map((end) => Math.floor(end * 2 ** z)));
    for (const x of tiles(left, right)) {
        for (const y of tiles(top, bottom)) {
            const isInside = (/** @type {number} */ east, /** @type {number} */ south) =>
                surrounds(ring, {
                    lng: lngOf((x + east / EXTENT) / 2 ** z),
                    lat: latOf((y + south / EXTENT) / 2 ** z),
                });
            for (const { kind, line } of (await get(url('/v1/map/{z}/{x}/{y}', { z, x, y }))).shapes)
                if (/STREET|LANE|WAY/.test(kind) && touches(line, isInside)) return true;
        }
    }
    return false;
}

/** @param {number[]} line as `x, y, x, y, ...` @param {(x: number, y: number) => boolean} isInside */
function touches(line, isInside) {
    for (let n = 0; n + 3 < line.length; n += 2) {
        const [x0 = 0, y0 = 0, x1 = 0, y1 = 0] = line.slice(n, n + 4);
        const steps = Math.ceil(Math.hypot(x1 - x0, y1 - y0) / STEP) || 1;
        for (let step = 0; step <= steps; step += 1)
            if (isInside(x0 + ((x1 - x0) * step) / steps, y0 + ((y1 - y0) * step) / steps)) return true;
    }
    return false;
}

/**
 * Returns a field that searches for places.
 * @param {StreetMap} map @param {(place: LatLng) => void} found
 */
function finder(map, found) {
    return placeInput({
        label: 'Find on the map',
        placeholder: 'Name or address',
        near: () => map.centre(),
        search: (body, signal) => request('POST', url('/v1/places/search'), { body, signal }),
        onchange(place) {
            if (!place) return;
            map.fit([place], { metres: 3 });
            found({ lat: place.lat, lng: place.lng });
        },
    }).element;
}

/** @param {string} label @param {() => void} onclick @param {boolean} [disabled] */
const button = (label, onclick, disabled) =>
    h('button', { type: 'button', key: label, onclick, disabled }, label);

/**
 * `others` are drawn for orientation. A border `within` a city can be found by search, and that of a city can
 * be the whole map.
 * @typedef {About & { others: Area[], within?: boolean }} AboutBorder
 */

/** @implements {Control} */
class BorderEditor {
    /** @type {Ring[]} */
    #rings = [];
    /** The earlier borders, for "Undo". @type {Ring[][]} */
    #past = [];
    /** True while a new border is drawn, whose corners come in the order of the clicks. */
    #isDrawing = true;
    /** The corner that the next click moves. @type {LatLng | undefined} */
    #held;
    /** What the last import or click has to say. */
    #remark = '';
    /** @type {Ring | null} */
    #frame = null;
    #about;
    #map;
    #tools = h('div', { class: 'actions' });
    #status = h('p', { class: 'hint', role: 'status' });
    #warning = h('div');
    #file = h('input', {
        type: 'file',
        accept: '.geojson,.json',
        class: 'unseen',
        onchange: () => this.#import(),
    });

    /** @param {AboutBorder} about @param {AbortSignal} signal */
    constructor(about, signal) {
        this.#about = about;
        const label = `${about.label}. Arrow keys move the map, and Enter sets a corner in its middle`;
        this.#map = new StreetMap({ label, signal, onpick: (at, hit) => this.#pick(at, hit) });
        this.element = h(
            'fieldset',
            { class: 'on-map' },
            h('legend', { class: 'unseen' }, about.label),
            h(
                'div',
                { class: 'tools' },
                about.within ? finder(this.#map, () => {}) : null,
                h('label', { class: 'button' }, 'Import GeoJSON', this.#file),
                this.#tools,
            ),
            this.#status,
            // Above the map, the warning would move it between two clicks.
            h('div', { class: 'map-frame' }, this.#map.element, this.#warning),
        );
        // Without the frame, the field only lacks its warning.
        readMapFrame().then(
            (frame) => {
                this.#frame = frame;
                this.#draw();
            },
            () => {},
        );
    }

    get() {
        if (!this.#rings.length || this.#rings.some((ring) => ring.length < 3))
            throw new Invalid('Click at least three corners on the map, or import a file.');
        return this.#rings;
    }

    /** @param {Ring[] | undefined} rings */
    set(rings = []) {
        this.#rings = rings;
        this.#isDrawing = !rings.length;
        this.#map.fit(rings.flat());
        this.#draw();
    }

    text() {
        const corners = this.#rings.flat();
        const [first] = corners;
        const km2 = Math.max(0, ...this.#rings.map(areaOf)) / 1e6;
        return first
            ? `${some(corners.length, 'corner')} around ${km2.toFixed(6)} km² at ${first.lat}, ${first.lng}`
            : '';
    }

    /** @param {Ring[]} rings @param {string} [remark] */
    #change(rings, remark = '') {
        this.#past.push(this.#rings);
        [this.#rings, this.#held, this.#remark] = [rings, undefined, remark];
        this.#isDrawing ||= !rings.length;
        this.element.dispatchEvent(new Event('input', { bubbles: true }));
        this.#draw();
    }

    /** @param {Ring[]} rings @param {string} [remark] */
    #replace(rings, remark) {
        this.#isDrawing = false;
        this.#change(rings, remark);
        this.#map.fit(rings.flat());
    }

    get #isLocked() {
        return !this.#isDrawing && this.#rings.flat().length > MARKED_MAX;
    }

    #undo() {
        this.#change(this.#past.pop() ?? []);
        // The border that is given up does not belong to the past.
        this.#past.pop();
        this.#draw();
    }

    /** @param {LatLng} at @param {string | null} hit */
    #pick(at, hit) {
        const [rings, held] = [this.#rings, this.#held];
        const corners = CORNERS_MAX[this.#about.within ? 'zone' : 'city'];
        if (this.#isLocked) return;
        if (held)
            return this.#change(rings.map((ring) => ring.map((corner) => (corner === held ? at : corner))));
        if (hit !== null) this.#held = rings.flat()[Number(hit)];
        else if (rings.flat().length >= corners) this.#remark = `A border has at most ${corners} corners.`;
        else if (this.#isDrawing && rings.length < 2) this.#change([[...rings.flat(), at]]);
        else this.#change(withCorner(rings, at));
        this.#draw();
    }

    async #import() {
        const [file] = this.#file.files ?? [];
        if (!file) return;
        try {
            const path = url('/v1/borders', { zone: Boolean(this.#about.within) });
            const { rings, summary } = await request('POST', path, { file });
            this.#replace(rings, `Imported: ${summary}.`);
        } catch (error) {
            show(
                this.#warning,
                notice(`${file.name} was not imported.`, /** @type {Error} */ (error).message),
            );
        }
        // Choosing the same file again is then a change too.
        this.#file.value = '';
    }

    #draw() {
        const [rings, held, frame] = [this.#rings, this.#held, this.#frame];
        const corners = rings.flat();
        this.#map.show({
            areas: [
                ...this.#about.others,
                ...rings.map((ring) => ({ corners: ring, open: ring.length < 3 })),
            ],
            pins: (this.#isLocked ? [] : corners).map((corner, n) => ({
                ...corner,
                id: String(n),
                kind: 'corner',
            })),
            chosen: held ? String(corners.indexOf(held)) : null,
        });
        const rest = () =>
            rings.map((ring) => ring.filter((it) => it !== held)).filter((ring) => ring.length);
        show(
            this.#tools,
            frame && !this.#about.within && button('Use the whole map', () => this.#replace([frame])),
            button('Undo', () => this.#undo(), !this.#past.length),
            button('Clear', () => this.#change([]), !corners.length),
            held && button('Delete the corner', () => this.#change(rest())),
        );
        let next = 'Click the map to add a corner, or a corner to move it.';
        if (corners.length < 3) next = 'Click the corners on the map, one after another.';
        if (this.#isLocked) next = 'To change the border, import another file or clear it.';
        if (held) next = 'Click where the corner belongs.';
        const count = corners.length ? `${some(corners.length, 'corner')}.` : '';
        show(this.#status, [count, this.#remark, next].filter(Boolean).join(' '));
        // A tile that cannot be read leaves the question open, and so gives no warning.
        this.#warn().catch(() => {});
    }

    async #warn() {
        const [rings, frame] = [this.#rings, this.#frame];
        const isServed = async (/** @type {Ring[]} */ all) => {
            for (const ring of all)
                if (!frame || ring.length < 3 || (await hasStreet(ring, frame))) return true;
            return !all.length;
        };
        const swapped = rings.map((ring) => ring.map(({ lat, lng }) => ({ lat: lng, lng: lat })));
        const isFine = await isServed(rings);
        const swapHelps = !isFine && (await isServed(swapped));
        if (rings !== this.#rings) return;
        const text = h(
            'span',
            'Latitude and longitude may be swapped. In GeoJSON, the longitude comes first. ',
            swapHelps && button('Swap them', () => this.#replace(swapped)),
        );
        show(this.#warning, !isFine && notice('This border contains no street of the map.', text));
    }
}

/** Returns a field whose value is a list of rings. @param {AboutBorder} about @returns {Field} */
export const border = (about) => ({
    wide: true,
    ...about,
    control: (signal) => new BorderEditor(about, signal),
});

/** Returns a field whose value is a position. @param {About} about @returns {Field} */
export function position(about) {
    const control = (/** @type {AbortSignal} */ signal) => {
        /** @type {LatLng | undefined} */
        let place;
        const put = (/** @type {LatLng | undefined} */ at) => {
            place = at;
            map.show({ pins: at ? [{ ...at, kind: 'pickup' }] : [] });
            element.dispatchEvent(new Event('input', { bubbles: true }));
        };
        const label = `${about.label}. Arrow keys move the map, and Enter sets the pin in its middle`;
        const map = new StreetMap({ label, signal, onpick: put });
        const element = h(
            'fieldset',
            { class: 'on-map' },
            h('legend', { class: 'unseen' }, about.label),
            h('div', { class: 'tools' }, finder(map, put)),
            h('p', { class: 'hint' }, 'Click the map where cars should stop.'),
            h('div', { class: 'map-frame' }, map.element),
        );
        return /** @type {Control} */ ({
            element,
            get() {
                if (!place) throw new Invalid('Click the place on the map.');
                return place;
            },
            set(at) {
                put(at);
                map.fit(at ? [at] : []);
            },
            text: () => (place ? `${place.lat}, ${place.lng}` : ''),
        });
    };
    return { wide: true, ...about, control };
}

// The ground of every map: water, parks, buildings and streets from the node's tiles, or the pictures of
// the tile server in the setting `map.tiles`. It needs no token.

/** @import { Url } from './url.js' */
/** @import { MapView } from './view.js' */
/** @import { Placed, Square } from './tiles.js' */
/** @import { Label } from './labels.js' */
/** @import { MapInfo, MapTile } from './dev/types' */

import { limited } from './api.js';
import { GRAIN, seaOf } from './coast.js';
import { h } from './dom.js';
import { labelsOf, writeLabels } from './labels.js';
import { palette, size } from './palette.js';
import { t } from './texts.js';
import { Tiles } from './tiles.js';
import { url } from './url.js';

/** The side of a tile in its own coordinates. */
const EXTENT = 4_096;
/** How long a request may take, and the pause before the map's description is requested again. */
const TIMEOUT_MS = 11_000;
const RETRY_MS = 3_000;

/** The kinds that are filled, from the bottom to the top. Each has a colour of its name. */
const AREAS = ['PARK', 'WATER', 'SQUARE', 'BUILDING'];
/**
 * The kinds of lines from the bottom to the top: width in metres, narrowest and widest line in pixels,
 * colour, and the colour of the edge.
 */
const LINES = [
    { kind: 'RIVER', metres: 8, least: 1, most: 10, colour: 'water' },
    { kind: 'PATH', metres: 1, least: 0.7, most: 2, colour: 'path' },
    { kind: 'RAIL', metres: 1, least: 0.8, most: 2, colour: 'rail' },
    { kind: 'LANE', metres: 3.5, least: 1, most: 10, colour: 'street', edge: 'street-edge' },
    { kind: 'STREET', metres: 10, least: 0.9, most: 22, colour: 'street', edge: 'street-edge' },
    { kind: 'MAIN_STREET', metres: 14, least: 1.9, most: 26, colour: 'main', edge: 'main-edge' },
    { kind: 'HIGHWAY', metres: 16, least: 2.2, most: 28, colour: 'highway', edge: 'highway-edge' },
    { kind: 'MOTORWAY', metres: 18, least: 2.6, most: 30, colour: 'motorway', edge: 'motorway-edge' },
];
/** Narrower lines have no edge, in pixels. */
const EDGE_FROM = 1.8;
/** How far the sea reaches from the coast, in metres. Tiles have the coast within this distance. */
const BAND_M = 400;

/**
 * A tile that is ready to be drawn.
 * @typedef {{ paths: Map<string, Path2D>, sea: Path2D, labels: Label[] }} Drawing
 */

/** @typedef {(context: CanvasRenderingContext2D, view: MapView) => void} Painter */
/** @typedef {{ loaded: () => void, belowNames: Painter, signal: AbortSignal }} Parts */

/** @param {Url} path @param {AbortSignal} signal */
async function read(path, signal) {
    const limit = limited(TIMEOUT_MS, signal);
    try {
        const response = await fetch(String(path), { signal: limit.signal });
        if (!response.ok) throw new Error(`${path} has status ${response.status}`);
        return await response.json();
    } finally {
        limit.stop();
    }
}

export class BaseMap {
    /** The description of the map, once it has arrived. @type {Promise<MapInfo>} */
    info;
    /** @type {Painter} */
    #paint;
    /** @type {MapView | null} */
    #view = null;
    #credit = h('small', { class: 'map-credit' });
    /** The last picture, and what it shows. Those who draw on top of it redraw more often than it changes. */
    #picture = h('canvas');
    #shows = '';

    /**
     * @param {AbortSignal} signal
     * @param {Painter} [belowNames] draws on the streets, but below their names. Call `refresh` after a
     *     change.
     */
    constructor(signal, belowNames = () => {}) {
        this.#paint = belowNames;
        this.info = new Promise((resolve) => {
            const ask = () =>
                read(url('/v1/map'), signal).then(resolve, () => signal.aborted || setTimeout(ask, RETRY_MS));
            void ask();
        });
        void this.info.then(({ raster_url, credit, credit_url }) => {
            const loaded = () => this.refresh();
            const parts = { loaded, belowNames, signal };
            this.#paint = raster_url ? pictures(raster_url, parts) : drawings(parts);
            const link = { href: credit_url, target: '_blank', rel: 'noreferrer' };
            this.#credit.append(credit_url ? h('a', link, t(credit)) : credit);
            loaded();
        });
    }

    /** Draws the picture again. */
    refresh() {
        this.#shows = '';
        this.#view?.refresh();
    }

    /** @param {CanvasRenderingContext2D} context @param {MapView} view */
    draw(context, view) {
        if (!this.#view) view.surface.after(this.#credit);
        this.#view = view;
        const { width, height } = context.canvas;
        const own = this.#picture.getContext('2d');
        if (!own || !height) return;
        const shows = [view.x, view.y, view.scale, width, height, palette.theme].join();
        if (shows !== this.#shows) {
            this.#shows = shows;
            Object.assign(this.#picture, { width, height });
            own.setTransform(context.getTransform());
            this.#paint(own, view);
        }
        context.drawImage(this.#picture, 0, 0, view.width, view.height);
    }
}

/**
 * Returns a painter for the pictures of a tile server.
 * @param {string} template with `{z}`, `{x}` and `{y}`
 * @param {Parts} parts
 * @returns {Painter}
 */
function pictures(template, { loaded, belowNames, signal }) {
    const load = async (/** @type {Square} */ { z, x, y }) => {
        // OpenStreetMap's servers refuse requests without a referrer.
        const image = h('img', { referrerpolicy: 'origin' });
        image.src = template.replace('{z}', `${z}`).replace('{x}', `${x}`).replace('{y}', `${y}`);
        await image.decode();
        return image;
    };
    const tiles = new Tiles({ pixels: 256, zoomMax: 19, load, loaded, signal });
    return (context, view) => {
        for (const { tile, left, top, side, clip } of tiles.cover(view)) {
            const by = tile.naturalWidth / side;
            const [x, y, width, height] = clip;
            context.drawImage(tile, (x - left) * by, (y - top) * by, width * by, height * by, ...clip);
        }
        belowNames(context, view);
    };
}

/** Returns a painter for the node's tiles. @param {Parts} parts @returns {Painter} */
function drawings({ loaded, belowNames, signal }) {
    const load = async (/** @type {Square} */ { z, x, y }) =>
        prepare(await read(url('/v1/map/{z}/{x}/{y}', { z, x, y }), signal));
    const tiles = new Tiles({ pixels: 512, zoomMax: 16, load, loaded, signal });
    return (context, view) => {
        const placed = tiles.cover(view);
        for (const one of placed) drawTile(context, one, view.metres());
        belowNames(context, view);
        const names = writeLabels(context, view, placed, EXTENT);
        view.surface.setAttribute(
            'aria-description',
            names.length ? t('In sight: {places}', { places: names.join(', ') }) : '',
        );
    };
}

/** @param {MapTile} tile @returns {Drawing} */
function prepare({ shapes, side_m }) {
    /** @type {Drawing['paths']} */
    const paths = new Map();
    for (const { kind, line } of shapes) {
        const path = paths.get(kind) ?? new Path2D();
        paths.set(kind, path);
        path.moveTo(line[0] ?? 0, line[1] ?? 0);
        for (let n = 2; n < line.length; n += 2) path.lineTo(line[n] ?? 0, line[n + 1] ?? 0);
    }
    const coasts = shapes.filter(({ kind }) => kind === 'COAST').map(({ line }) => line);
    const sea = coasts.length ? seaOf(coasts, EXTENT, (BAND_M * EXTENT) / side_m) : new Path2D();
    return { paths, sea, labels: labelsOf(shapes) };
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {Placed<Drawing>} placed
 * @param {number} metres of a pixel
 */
function drawTile(context, { tile: { paths, sea }, left, top, side, clip }, metres) {
    const by = side / EXTENT;
    const stroke = (
        /** @type {string} */ kind,
        /** @type {string} */ colour,
        /** @type {number} */ width,
    ) => {
        const path = paths.get(kind);
        context.strokeStyle = palette.get(`map-${colour}`);
        context.lineWidth = width / by;
        if (path) context.stroke(path);
    };
    context.save();
    context.beginPath();
    context.rect(...clip);
    context.clip();
    context.translate(left, top);
    context.scale(by, by);
    context.lineCap = 'round';
    context.lineJoin = 'round';
    context.fillStyle = palette.get('map-water');
    context.fill(sea);
    // The line hides the steps at the edge of the sea.
    stroke('COAST', 'water', 1.5 * GRAIN * by);
    for (const kind of AREAS) {
        const path = paths.get(kind);
        context.fillStyle = palette.get(`map-${kind.toLowerCase()}`);
        if (path) context.fill(path);
    }
    if (metres < 1.6) stroke('BUILDING', 'building-edge', 0.8);
    const scale = size();
    const lines = LINES.map((line) => ({
        ...line,
        width: Math.max(line.least * scale, Math.min(line.most * scale, line.metres / metres)),
    }));
    // All edges come first, so that streets merge at their crossings.
    for (const { kind, edge, width } of lines)
        if (edge && width >= EDGE_FROM) stroke(kind, edge, width + 1.6);
    for (const { kind, colour, width } of lines) stroke(kind, colour, width);
    context.restore();
}

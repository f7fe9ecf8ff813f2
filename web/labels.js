// Writes the names of streets and places on a map. The most important come first, and a name that would
// touch another is left out.

/** @import { MapView } from './view.js' */
/** @import { Placed } from './tiles.js' */
/** @import { MapTile } from './dev/types' */

import { outlined, palette, roundedBox, size } from './palette.js';

/**
 * @typedef {object} Style
 * @property {number} px the height of the text
 * @property {number} weight
 * @property {string} colour
 * @property {number} [until] the metres of a pixel up to which the name is shown
 * @property {string} [mark] the letter in the dot of a place
 */

/** The kinds with names, the most important first. @type {Record<string, Style>} */
const STYLES = {
    TOWN: { px: 15, weight: 650, colour: 'town' },
    AIRPORT: { px: 11.5, weight: 600, colour: 'transit', mark: 'A' },
    STATION: { px: 11, weight: 600, colour: 'transit', mark: 'S', until: 12 },
    DISTRICT: { px: 12.5, weight: 600, colour: 'district' },
    MOTORWAY: { px: 11.5, weight: 550, colour: 'text', until: 20 },
    HIGHWAY: { px: 11.5, weight: 550, colour: 'text', until: 14 },
    MAIN_STREET: { px: 11.5, weight: 500, colour: 'text', until: 10 },
    HOSPITAL: { px: 11, weight: 550, colour: 'hospital', mark: 'H', until: 6 },
    STREET: { px: 11, weight: 450, colour: 'text', until: 5 },
    LAKE: { px: 11.5, weight: 500, colour: 'water-text', until: 6 },
    GARDEN: { px: 11, weight: 500, colour: 'park-text', until: 3 },
    LANE: { px: 10.5, weight: 450, colour: 'text', until: 1.6 },
    HOTEL: { px: 10.5, weight: 500, colour: 'hotel', mark: '', until: 1.5 },
    SIGHT: { px: 10.5, weight: 500, colour: 'sight', mark: '', until: 1.5 },
    ADDRESS: { px: 9.5, weight: 450, colour: 'district', until: 0.7 },
    BUSINESS: { px: 10, weight: 450, colour: 'district', mark: '', until: 0.35 },
};
const RANKS = Object.keys(STYLES);
/** A street counts as straight while it turns less than this, in radians. */
const BEND = 0.16;
/** The least distance between two labels with the same name, in pixels. */
const REPEAT_PX = 320;
/** The side of the cells in which labels reserve their room, in pixels. */
const CELL_PX = 9;
/** Longer names of places are shortened, in characters. */
const NAME_MAX = 28;

/**
 * A place for a name, in the coordinates of its tile: a point, or the middle of a straight piece of a street.
 * @typedef {{ name: string, rank: number, style: Style, x: number, y: number, angle: number, length: number
 *     }} Label
 */

/** Returns the places for the names of a tile. @param {MapTile['shapes']} shapes @returns {Label[]} */
export function labelsOf(shapes) {
    return shapes.flatMap(({ kind, name, line }) => {
        const style = STYLES[kind];
        // Some house numbers are whole sentences.
        if (!name || !style || (kind === 'ADDRESS' && name.length > 7)) return [];
        const rank = RANKS.indexOf(kind);
        if (line.length > 2) return straights(line).map((piece) => ({ name, rank, style, ...piece }));
        const short = name.length > NAME_MAX ? `${name.slice(0, NAME_MAX - 1).trimEnd()}…` : name;
        return [{ name: short, rank, style, x: line[0] ?? 0, y: line[1] ?? 0, angle: 0, length: 0 }];
    });
}

/** Cuts a line into pieces that are nearly straight. @param {number[]} line */
function straights(line) {
    const piece = (/** @type {number} */ from, /** @type {number} */ to) => {
        const [x0 = 0, y0 = 0, x1 = 0, y1 = 0] = [line[from], line[from + 1], line[to], line[to + 1]];
        const angle = Math.atan2(y1 - y0, x1 - x0);
        return { x: (x0 + x1) / 2, y: (y0 + y1) / 2, angle, length: Math.hypot(x1 - x0, y1 - y0) };
    };
    const pieces = [];
    let from = 0;
    for (let to = 2; to < line.length; to += 2) {
        const isLast = to + 2 === line.length;
        if (isLast || Math.cos(piece(from, to).angle - piece(to, to + 2).angle) < Math.cos(BEND)) {
            pieces.push(piece(from, to));
            from = to;
        }
    }
    return pieces.filter(({ length }) => length > 0);
}

/**
 * Writes the names of tiles. Returns those that it has written, for users who cannot see them.
 * @param {CanvasRenderingContext2D} context
 * @param {MapView} view
 * @param {Placed<{ labels: Label[] }>[]} tiles
 * @param {number} extent the side of a tile in its own coordinates
 */
export function writeLabels(context, view, tiles, extent) {
    const scale = size();
    const metres = view.metres();
    const labels = tiles.flatMap(({ tile, left, top, side }) => {
        const by = side / extent;
        return tile.labels
            .filter(({ style, length, name }) => {
                const isTooShort = length > 0 && length * by < name.length * 4;
                return metres <= (style.until ?? Infinity) && !isTooShort;
            })
            .map((it) => ({ ...it, x: left + it.x * by, y: top + it.y * by, length: it.length * by }));
    });
    labels.sort((a, b) => a.rank - b.rank || b.length - a.length);
    const room = new Room();
    /** @type {Map<string, { x: number, y: number }[]>} */
    const written = new Map();
    context.textBaseline = 'middle';
    context.textAlign = 'center';
    for (const label of labels) {
        const { name, style, length } = label;
        // Text is never upside down.
        const angle = Math.atan(Math.tan(label.angle));
        const count = Math.max(1, Math.floor(length / REPEAT_PX));
        for (let n = 0; n < count; n += 1) {
            const along = ((n + 0.5) / count - 0.5) * length;
            const x = label.x + along * Math.cos(angle);
            const y = label.y + along * Math.sin(angle);
            const others = written.get(name) ?? [];
            const isRepeat = others.some((other) => Math.hypot(other.x - x, other.y - y) < REPEAT_PX);
            if (x < 0 || y < 0 || x > view.width || y > view.height) continue;
            if (isRepeat && style !== STYLES.ADDRESS) continue;
            context.font = `${style.weight} ${style.px * scale}px ${palette.get('font')}`;
            const { width } = context.measureText(name);
            // The name of a place with a dot is to the right of it.
            const shift = style.mark === undefined ? 0 : width / 2 + (style.mark ? 11 : 7) * scale;
            if (length && length < width) break;
            if (!room.take(x + shift, y, angle, width / 2 + (shift ? 16 : 6), style.px * scale * 0.6))
                continue;
            written.set(name, [...others, { x, y }]);
            write(context, label, { x, y, angle, shift, scale });
        }
    }
    return [...written.keys()].filter((name) => !/^\d/.test(name)).slice(0, 20);
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {Label} label
 * @param {{ x: number, y: number, angle: number, shift: number, scale: number }} place
 */
function write(context, { name, style: { colour, mark } }, { x, y, angle, shift, scale }) {
    context.save();
    context.translate(x, y);
    context.rotate(angle);
    outlined(context, name, shift, 0, palette.get(`map-${colour}`), 3);
    if (mark !== undefined) {
        const r = (mark ? 7 : 3) * scale;
        context.beginPath();
        roundedBox(context, -r, -r, 2 * r, 2 * r, 3 * scale);
        context.stroke();
        context.fill();
        context.fillStyle = palette.get('land');
        context.font = `700 ${10 * scale}px ${palette.get('font')}`;
        context.fillText(mark, 0, 0.5);
    }
    context.restore();
}

/** The parts of the screen that labels have taken. */
class Room {
    /** @type {Set<number>} */
    #taken = new Set();

    /**
     * Reserves a turned rectangle. Returns false if a part of it is taken.
     * @param {number} x its middle
     * @param {number} y
     * @param {number} angle
     * @param {number} reach half of its width
     * @param {number} rise half of its height
     */
    take(x, y, angle, reach, rise) {
        const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
        const cells = [];
        for (let along = -reach; along <= reach; along += CELL_PX / 2) {
            for (const across of [-rise, 0, rise]) {
                const column = Math.floor((x + along * cos - across * sin) / CELL_PX);
                const row = Math.floor((y + along * sin + across * cos) / CELL_PX);
                cells.push(row * 4_096 + column);
            }
        }
        if (cells.some((cell) => this.#taken.has(cell))) return false;
        for (const cell of cells) this.#taken.add(cell);
        return true;
    }
}

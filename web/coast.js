// Finds the sea in a tile. Extracts cut coastlines, so the sea is no polygon. It is the band of places that
// lie to the right of their nearest coast, and a quadtree collects them.

/** The side of the smallest square, in the coordinates of a tile: about a pixel. */
export const GRAIN = 9;

/**
 * A straight piece of a coast: its start, and the way to its end.
 * @typedef {[number, number, number, number]} Piece
 */

/**
 * Returns how far a point is from a piece, and how far to the right of the line through it.
 * @param {Piece} piece
 * @param {number} x
 * @param {number} y
 */
function measure([x0, y0, dx, dy], x, y) {
    const square = dx * dx + dy * dy;
    const share = Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / square));
    const apart = Math.sqrt((x - x0 - share * dx) ** 2 + (y - y0 - share * dy) ** 2);
    return { apart, right: (dx * (y - y0) - dy * (x - x0)) / Math.sqrt(square) };
}

/** Returns the same for the nearest piece. @param {Piece[]} pieces @param {number} x @param {number} y */
function nearest(pieces, x, y) {
    let best = { apart: Infinity, right: 0 };
    for (const piece of pieces) {
        const next = measure(piece, x, y);
        // At a corner two pieces are equally near, and only the one that faces the point tells its side.
        const isTie = Math.abs(next.apart - best.apart) < 1e-6;
        if (isTie ? Math.abs(next.right) > Math.abs(best.right) : next.apart < best.apart) best = next;
    }
    return best;
}

/**
 * Returns the sea of a tile.
 * @param {number[][]} coasts lines as `[x1, y1, x2, y2, ...]`
 * @param {number} extent the side of the tile
 * @param {number} band how far the sea reaches from the coast
 */
export function seaOf(coasts, extent, band) {
    const sea = new Path2D();
    const isSea = (/** @type {{ apart: number, right: number }} */ { apart, right }) =>
        right > 0 && apart < band;
    /** @param {Piece[]} pieces @param {number} left @param {number} top @param {number} side */
    const visit = (pieces, left, top, side) => {
        const half = side / 2;
        const reach = half * Math.SQRT2;
        const middle = nearest(pieces, left + half, top + half);
        if (middle.apart > band + reach) return;
        const near = pieces.filter(
            (it) => measure(it, left + half, top + half).apart <= middle.apart + 2 * reach,
        );
        const corners = /** @type {const} */ ([
            [0, 0],
            [1, 0],
            [0, 1],
            [1, 1],
        ]);
        const isEven = () =>
            middle.apart > reach &&
            corners.every(
                ([x, y]) => isSea(nearest(near, left + x * side, top + y * side)) === isSea(middle),
            ) &&
            (middle.right < 0 || middle.apart < band - reach);
        if (side > GRAIN && !isEven()) {
            for (const [x, y] of corners) visit(near, left + x * half, top + y * half, half);
        } else if (isSea(middle)) {
            sea.rect(left, top, side, side);
        }
    };
    /** @type {Piece[]} */
    const pieces = [];
    for (const line of coasts) {
        for (let n = 0; n + 3 < line.length; n += 2) {
            const [x0 = 0, y0 = 0, x1 = 0, y1 = 0] = line.slice(n, n + 4);
            pieces.push([x0, y0, x1 - x0, y1 - y0]);
        }
    }
    // The sea overlaps its neighbours, so that no seam shows.
    visit(pieces, -2 * GRAIN, -2 * GRAIN, extent + 4 * GRAIN);
    return sea;
}

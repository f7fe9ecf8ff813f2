// Colours and sizes for canvases, which cannot use the variables of style sheets by themselves.

/** The colours of the theme, by the names of their variables in the style sheets. */
class Palette {
    #style = getComputedStyle(document.documentElement);
    #dark = matchMedia('(prefers-color-scheme: dark)');
    /** @type {Map<string, string>} */
    #known = new Map();
    #wasDark = this.#dark.matches;

    /** @param {string} name */
    get(name) {
        if (this.#wasDark !== this.#dark.matches) {
            this.#wasDark = this.#dark.matches;
            this.#known.clear();
        }
        let colour = this.#known.get(name);
        if (colour === undefined) {
            colour = this.#style.getPropertyValue(`--${name}`).trim();
            this.#known.set(name, colour);
        }
        return colour;
    }

    /** Changes with the theme. */
    get theme() {
        return this.#dark.matches;
    }
}

export const palette = new Palette();

/** Text and symbols are larger on a large screen. */
export const size = () => parseFloat(getComputedStyle(document.documentElement).fontSize) / 14;

/**
 * Writes a text that is readable on any ground.
 * @param {CanvasRenderingContext2D} context
 * @param {string} text
 * @param {number} x
 * @param {number} y
 * @param {string} colour
 * @param {number} [edge] width of the line around it
 */
export function outlined(context, text, x, y, colour, edge = 3.5) {
    context.lineWidth = edge;
    context.lineJoin = 'round';
    context.strokeStyle = palette.get('land');
    context.strokeText(text, x, y);
    context.fillStyle = colour;
    context.fillText(text, x, y);
}

/**
 * Adds a rectangle with round corners to the path. The canvas has its own only from iOS 16 on.
 * @param {CanvasRenderingContext2D} context
 * @param {number} x
 * @param {number} y
 * @param {number} width
 * @param {number} height
 * @param {number} top the radius of the upper corners
 * @param {number} [bottom] the radius of the lower corners
 */
export function roundedBox(context, x, y, width, height, top, bottom = top) {
    context.moveTo(x + top, y);
    context.arcTo(x + width, y, x + width, y + height, top);
    context.arcTo(x + width, y + height, x, y + height, bottom);
    context.arcTo(x, y + height, x, y, bottom);
    context.arcTo(x, y, x + width, y, top);
    context.closePath();
}

/**
 * Writes a text on a small sign, such as the call sign of a car.
 * @param {CanvasRenderingContext2D} context
 * @param {string} text
 * @param {number} x the middle of the sign
 * @param {number} y
 */
export function sign(context, text, x, y) {
    const scale = size();
    context.font = `650 ${11 * scale}px ${palette.get('font')}`;
    context.textAlign = 'center';
    context.textBaseline = 'middle';
    const width = context.measureText(text).width + 9 * scale;
    context.beginPath();
    roundedBox(context, x - width / 2, y - 8 * scale, width, 16 * scale, 5 * scale);
    context.fillStyle = palette.get('panel');
    context.fill();
    context.lineWidth = 1;
    context.strokeStyle = palette.get('edge');
    context.stroke();
    context.fillStyle = palette.get('ink');
    context.fillText(text, x, y + 0.5);
}

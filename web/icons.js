// The icons and map symbols of the console. The pages for phones do not load them.

import { outlineIcon, s } from './dom.js';

/** Outlines of the icons, in a square of 24. */
const ICONS = {
    map: 'M9 4 3 6.5v13L9 17l6 2.5 6-2.5V4l-6 2.5zM9 4v13M15 6.5v13',
    bookings:
        'M12 21s-6.5-5.6-6.5-11a6.5 6.5 0 1 1 13 0c0 5.4-6.5 11-6.5 11M12 12.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5',
    rides: 'M5 17h14M6 17v2M18 17v2M4 17v-4l2-6h12l2 6v4M4.5 13h15M7.5 15h1M15.5 15h1',
    drivers: 'M12 12a4 4 0 1 0 0-8 4 4 0 0 0 0 8M4 20c1-4 4-5.5 8-5.5s7 1.5 8 5.5',
    cluster:
        'M12 7a2 2 0 1 0 0-4 2 2 0 0 0 0 4M5 20a2 2 0 1 0 0-4 2 2 0 0 0 0 4M19 20a2 2 0 1 0 0-4 ' +
        '2 2 0 0 0 0 4M11 7l-5 9M13 7l5 9M7 18h10',
    demo: 'M7 4.5v15l12-7.5z',
    search: 'M11 18a7 7 0 1 0 0-14 7 7 0 0 0 0 14M16.5 16.5 21 21',
    plus: 'M12 5v14M5 12h14',
    minus: 'M5 12h14',
    fit: 'M4 9V4h5M15 4h5v5M20 15v5h-5M9 20H4v-5',
    table: 'M4 5h16v14H4zM4 10h16M4 14.5h16M10 10v9',
    close: 'M6 6l12 12M18 6 6 18',
    copy: 'M9 9h11v11H9zM15 9V4H4v11h5',
    check: 'M5 12.5 10 17 19 7',
    refresh: 'M20 11a8 8 0 1 0-.7 4.5M20 5v6h-6',
    warning: 'M12 4 2.5 20h19zM12 10v5M12 17.5v.5',
    sos: 'M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18M12 7.5v6M12 16.5v.1',
    back: 'M15 5l-7 7 7 7',
    user: 'M12 12a4 4 0 1 0 0-8 4 4 0 0 0 0 8M4 20c1-4 4-5.5 8-5.5s7 1.5 8 5.5',
    settings:
        'M4 7h9M17 7h3M4 17h3M11 17h9M15 9a2 2 0 1 0 0-4 2 2 0 0 0 0 4M9 19a2 2 0 1 0 0-4 2 2 0 0 0 0 4',
    terminal: 'M4 5h16v14H4zM7.5 9.5l3 2.5-3 2.5M13 15h4',
};

/** @param {keyof typeof ICONS} name */
export const icon = (name) => outlineIcon(ICONS[name]);

/** A standing figure, as an SVG path in a box of 16 by 16. */
export const PERSON =
    'M8 .8a2.2 2.2 0 1 0 0 4.4A2.2 2.2 0 0 0 8 .8M6.3 6h3.4L11 7.3V11H9.8v4.2H6.2V11H5V7.3z';

/** Shapes of the map, as the legend and tables show them. @type {Record<string, string>} */
const SHAPES = {
    F: 'M8 3.2a4.8 4.8 0 1 0 0 9.6 4.8 4.8 0 0 0 0-9.6',
    O: 'M8 3.8a4.2 4.2 0 1 0 0 8.4 4.2 4.2 0 0 0 0-8.4',
    P: 'M8 2.4 13.4 13H2.6z',
    R: 'M3.6 3.6h8.8v8.8H3.6z',
    W: 'M4 4l8 8M12 4l-8 8',
    S: 'M8 1.8a6.2 6.2 0 1 0 0 12.4 6.2 6.2 0 0 0 0-12.4M8 5v3.4M8 10.9v.1',
    taken: 'M8 1.8a6.2 6.2 0 1 0 0 12.4 6.2 6.2 0 0 0 0-12.4M5.3 8.2 7.2 10.1 10.7 6.3',
    person: PERSON,
    area: 'M8 2l5.2 3v6L8 14l-5.2-3V5z',
    done: 'M3.5 8.5 6.5 11.5 12.5 4.5',
};

/**
 * The shape of a state: `F` free, `O` offer, `P` to the pickup, `R` with a rider, `W` waiting,
 * `S` an emergency, `taken` one that an agent has taken over.
 * Others, such as `off`, are a small dot.
 * @param {string} state
 */
export function glyph(state) {
    const shape = SHAPES[state] ?? 'M8 6a2 2 0 1 0 0 4 2 2 0 0 0 0-4';
    return s(
        'svg',
        { class: `glyph glyph-${state}`, viewBox: '0 0 16 16', 'aria-hidden': 'true' },
        s('path', { d: shape }),
    );
}

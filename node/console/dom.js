// Elements. The page's policy forbids HTML as text, so every element is created here.

/** @typedef {Node | string | number | null | undefined | false} Child */
/**
 * Attributes of an element. A function is a handler, such as `onclick`. `vars` has CSS variables.
 * `key` identifies a child among its siblings, and `keep` excludes the element from updates.
 * @typedef {Record<string, string | number | boolean | null | undefined
 *     | ((event: any) => void) | Record<string, string | number>>} Attributes
 */

const SVG = 'http://www.w3.org/2000/svg';
/** Handlers that `show` copies from a new element to the one that stays. */
const HANDLERS = /** @type {const} */ ([
    'onclick',
    'onchange',
    'oninput',
    'onsubmit',
    'onkeydown',
    'onpointerenter',
    'onpointerleave',
    'ontoggle',
]);

/** @param {Element} element @param {(Attributes | Child)[]} contents */
function fill(element, contents) {
    const [first, ...rest] = contents;
    const has = typeof first === 'object' && first !== null && !(first instanceof Node);
    for (const [name, value] of Object.entries(has ? first : {})) {
        if (value === null || value === undefined || value === false) continue;
        if (typeof value === 'function') {
            Object.assign(element, { [name]: value });
        } else if (typeof value === 'object') {
            const style = /** @type {HTMLElement} */ (element).style;
            for (const [key, text] of Object.entries(value)) style.setProperty(key, String(text));
        } else if (name === 'key' || name === 'keep') {
            element.setAttribute(`data-${name}`, String(value));
        } else {
            element.setAttribute(name, value === true ? '' : String(value));
        }
    }
    element.append(...nodes(/** @type {Child[]} */ (has ? rest : contents)));
}

/** @param {Child[]} children @returns {(Node | string)[]} */
function nodes(children) {
    const shown = [];
    for (const child of children) {
        if (child === null || child === undefined || child === false || child === '') continue;
        shown.push(child instanceof Node ? child : String(child));
    }
    return shown;
}

/**
 * Creates an HTML element.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {(Attributes | Child)[]} contents the attributes, if there are any, and the children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, ...contents) {
    const element = document.createElement(tag);
    fill(element, contents);
    return element;
}

/**
 * Creates an SVG element.
 * @param {string} tag
 * @param {(Attributes | Child)[]} contents as in `h`
 * @returns {SVGElement}
 */
export function s(tag, ...contents) {
    const element = /** @type {SVGElement} */ (document.createElementNS(SVG, tag));
    fill(element, contents);
    return element;
}

/**
 * Makes these the children of an element. Children that are there already stay and are changed, so
 * that focus, selection and scroll positions survive. Handlers must not refer to new elements.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function show(parent, ...children) {
    const wanted = nodes(children).map((child) =>
        typeof child === 'string' ? document.createTextNode(child) : child,
    );
    const keyed = new Map();
    for (const child of parent.children) {
        const key = child.getAttribute('data-key');
        if (key !== null) keyed.set(key, child);
    }
    let next = parent.firstChild;
    for (const child of wanted) {
        const key = child instanceof Element ? child.getAttribute('data-key') : null;
        const known = key === null ? next : (keyed.get(key) ?? null);
        if (known && alike(known, child)) {
            if (known === next) next = known.nextSibling;
            else parent.insertBefore(known, next);
            if (known !== child) update(known, child);
        } else {
            parent.insertBefore(child, next);
        }
    }
    while (next) {
        const rest = next.nextSibling;
        next.remove();
        next = rest;
    }
}

/** @param {Node} known @param {Node} child */
function alike(known, child) {
    if (known === child) return true;
    if (known.nodeName !== child.nodeName) return false;
    if (!(known instanceof Element) || !(child instanceof Element)) return true;
    const same = (/** @type {string} */ name) => known.getAttribute(name) === child.getAttribute(name);
    return same('data-key') && same('data-keep');
}

/** @param {ChildNode} known @param {Node} child */
function update(known, child) {
    if (!(known instanceof Element) || !(child instanceof Element)) {
        if (known.nodeValue !== child.nodeValue) known.nodeValue = child.nodeValue;
        return;
    }
    if (known.hasAttribute('data-keep')) return;
    for (const { name } of [...known.attributes]) {
        if (name !== 'style' && name !== 'open' && !child.hasAttribute(name)) {
            known.removeAttribute(name);
        }
    }
    for (const { name, value } of child.attributes) {
        const ours = name !== 'style' && name !== 'open';
        if (ours && known.getAttribute(name) !== value) known.setAttribute(name, value);
    }
    const from = /** @type {HTMLElement} */ (child);
    const to = /** @type {HTMLElement} */ (known);
    // The policy refuses a style as text in an attribute, but not through this property.
    if (to.style.cssText !== from.style.cssText) to.style.cssText = from.style.cssText;
    for (const name of HANDLERS) if (to[name] !== from[name]) Object.assign(to, { [name]: from[name] });
    show(known, ...child.childNodes);
}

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

/**
 * @param {keyof typeof ICONS} name
 * @returns {SVGElement}
 */
export function icon(name) {
    return s(
        'svg',
        { class: 'icon', viewBox: '0 0 24 24', 'aria-hidden': 'true' },
        s('path', { d: ICONS[name] }),
    );
}

/** The mark of Hansom: the wheel of a cab, and a ring of nodes. */
export function mark() {
    return s(
        'svg',
        { class: 'mark', viewBox: '0 0 32 32', 'aria-hidden': 'true' },
        s('circle', { cx: 16, cy: 16, r: 12.5, 'stroke-width': 2.6 }),
        s('path', { d: 'M16 3.5v25M5.2 9.8l21.6 12.4M5.2 22.2l21.6-12.4', 'stroke-width': 1.5 }),
        s('circle', { class: 'hub', cx: 16, cy: 16, r: 3.6 }),
    );
}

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

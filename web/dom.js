// Elements. The page's policy forbids HTML as text, so every element is created here.

/** @typedef {Node | string | number | null | undefined | false} Child */
/**
 * Attributes of an element. A function is a handler, such as `onclick`. `vars` has CSS variables.
 * `key` identifies a child among its siblings, and `keep` excludes the element from updates.
 * @typedef {Record<string, string | number | boolean | null | undefined
 *     | ((event: any) => void) | Record<string, string | number>>} Attributes
 */

const SVG = 'http://www.w3.org/2000/svg';
/**
 * The names of each element's handlers, which `show` copies to the one that stays.
 * @type {WeakMap<Element, string[]>}
 */
const handlers = new WeakMap();

/** @param {Element} element @param {(Attributes | Child)[]} contents */
function fill(element, contents) {
    const [first, ...rest] = contents;
    const has = typeof first === 'object' && first !== null && !(first instanceof Node);
    for (const [name, value] of Object.entries(has ? first : {})) {
        if (value === null || value === undefined || value === false) continue;
        if (typeof value === 'function') {
            Object.assign(element, { [name]: value });
            handlers.set(element, [...(handlers.get(element) ?? []), name]);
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
    const names = handlers.get(from) ?? [];
    for (const name of [...(handlers.get(to) ?? []), ...names])
        Reflect.set(to, name, Reflect.get(from, name));
    handlers.set(to, names);
    show(known, ...child.childNodes);
}

/** @param {string} d an SVG path in a square of 24 */
export const outlineIcon = (d) =>
    s('svg', { class: 'icon', viewBox: '0 0 24 24', 'aria-hidden': 'true' }, s('path', { d }));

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

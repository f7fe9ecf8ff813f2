// The settings of a firm. `#/settings/NAME` lists a section, `?new` and `?edit=ID` open its form, and
// `#/settings` shows what is still missing.

/** @import { Child } from '../dom.js' */
/** @import { Section } from '../settings/store.js' */
/** @import { Visit } from '../ui.js' */

import { h } from '../dom.js';
import { icon } from '../icons.js';
import { hasRole, mayOpen } from '../role.js';
import { checklist } from '../settings/checklist.js';
import { classes, equipment } from '../settings/classes.js';
import { formView } from '../settings/form.js';
import { cities, places, zones } from '../settings/geography.js';
import { imports } from '../settings/import.js';
import { accounts, drivers, payouts, staff } from '../settings/people.js';
import { extras, fixedPrices, tariffs } from '../settings/prices.js';
import { failure, head } from '../ui.js';

/**
 * The sections by their addresses, under the headings of the menu.
 * @type {Record<string, Record<string, Section>>}
 */
const MENU = {
    People: { drivers, accounts, staff, payouts, import: imports },
    Prices: { tariffs, 'fixed-prices': fixedPrices, extras },
    Cars: { classes, equipment },
    Map: { cities, zones, places },
};
const START = {
    title: 'Getting started',
    about: 'From here to your first ride. You can change everything later.',
    list: checklist,
};

/** What the operators of a tenant may change here. The other sections edit documents of the platform. */
const TENANT_MENU = { People: { drivers, accounts, payouts, import: imports } };

/** Returns the sections of an operator; `null` for accountants, who may open the payouts only. */
function sectionsOfUser() {
    if (!hasRole()) return null;
    return mayOpen('cluster') ? MENU : TENANT_MENU;
}

/** @param {typeof MENU} all @param {string} current */
function menu(all, current) {
    const item = (/** @type {string} */ name, /** @type {string} */ title) =>
        h('a', { href: `#/settings/${name}`, 'aria-current': name === current ? 'page' : null }, title);
    const groups = Object.entries(all).flatMap(([heading, sections]) => [
        h('p', heading),
        ...Object.entries(sections).map(([name, { title }]) => item(name, title)),
    ]);
    return h('nav', { 'aria-label': 'Settings' }, all === MENU && item('', START.title), ...groups);
}

/**
 * @param {string} name
 * @param {Section} section
 * @param {AbortSignal} signal
 * @param {() => void} again
 */
async function listPage(name, { title, about, add, list }, signal, again) {
    const link = (/** @type {string} */ id, /** @type {Child} */ label) =>
        h('a', { href: `#/settings/${name}?edit=${encodeURIComponent(id)}` }, label);
    const actions = [
        add && h('a', { class: 'button primary', href: `#/settings/${name}?new` }, icon('plus'), add),
    ];
    return [
        head({ title, below: about, actions }),
        h('section', { class: 'card' }, await list({ signal, link, again })),
    ];
}

/**
 * @param {string} name
 * @param {string} title
 * @param {Required<Section>['form']} describe
 * @param {Visit} visit
 */
async function formPage(name, title, describe, { signal, query }) {
    const id = query.get('edit');
    const isStep = query.get('from') === 'checklist';
    const back = isStep ? '#/settings' : `#/settings/${name}`;
    const reload = () => describe(id, signal);
    const done = (/** @type {string | undefined} */ next) => {
        // "Back" must not lead to the form of something that exists by now.
        location.replace(next ? `#/settings/${name}?edit=${next}${isStep ? '&from=checklist' : ''}` : back);
    };
    const form = await reload();
    return [
        head({ title: form.title, above: h('a', { href: back }, isStep ? START.title : title) }),
        h(
            'div',
            { class: 'editor' },
            formView(form, { signal, back, reload, done }),
            form.beside && h('aside', { 'aria-label': 'More' }, form.beside),
        ),
    ];
}

/** @param {Visit} visit */
export async function open(visit) {
    const { main, signal, query } = visit;
    /** @type {typeof MENU | null} */
    const all = sectionsOfUser();
    const name = all ? visit.id || (all === MENU ? '' : 'drivers') : 'payouts';
    const section = Object.values(all ?? MENU).find((group) => Object.hasOwn(group, name))?.[name];
    const content = h('div');
    const draw = async () => {
        try {
            const isForm = query.has('new') || query.has('edit');
            content.replaceChildren(
                ...(await (isForm && section?.form
                    ? formPage(name, section.title, section.form, visit)
                    : listPage(name, section ?? START, signal, () => void draw()))),
            );
            if (query.has('new')) content.querySelector('input')?.focus({ preventScroll: true });
        } catch (error) {
            content.replaceChildren(
                head({ title: (section ?? START).title }),
                failure(error, () => void draw()),
            );
        }
    };
    signal.throwIfAborted();
    main.replaceChildren(h('div', { class: 'settings' }, all && menu(all, section ? name : ''), content));
    await draw();
}

// The small elements and texts that the pages for riders and drivers share.

import { h, s } from '../dom.js';
import { moment } from '../format.js';
import { t } from '../texts.js';
import { isSecondPass, offsetIfRepeated } from '../zones.js';

/** @import { Attributes, Child } from '../dom.js' */
/** @import { City, LatLng, Place, Seller } from '../dev/types' */

/** The city of the signed-in person, once `office.js` has read it. @type {Partial<City>} */
export const city = {};

/** Outlines of the icons, in a square of 24. */
const ICONS = {
    menu: 'M4 7h16M4 12h16M4 17h16',
    close: 'M6 6l12 12M18 6 6 18',
    back: 'M19 12H5M11 6l-6 6 6 6',
    next: 'M9 6l6 6-6 6',
    plus: 'M12 5v14M5 12h14',
    check: 'M5 12.5 10 17 19 7',
    search: 'M11 18a7 7 0 1 0 0-14 7 7 0 0 0 0 14M16.5 16.5 21 21',
    clock: 'M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18M12 7v5l3.5 2',
    pin: 'M12 21s-6.5-5.6-6.5-11a6.5 6.5 0 1 1 13 0c0 5.4-6.5 11-6.5 11M12 12.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5',
    car: 'M5 17H3v-4.5l2.5-1L8 7h7l3.5 4.5 2.5 1V17h-2M9 17h6M5.5 11.5h13M7 19a2 2 0 1 0 0-4 2 2 0 0 0 0 4M17 19a2 2 0 1 0 0-4 2 2 0 0 0 0 4',
    box: 'M12 3 4 7v10l8 4 8-4V7zM4 7l8 4 8-4M12 11v10M8 5l8 4',
    people: 'M9 11a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7M2.5 20c.5-4 3-6 6.5-6s6 2 6.5 6M16 4.5a3.5 3.5 0 0 1 0 6.3M18 14.5c2 .8 3.2 2.5 3.5 5.5',
    card: 'M3 6h18v12H3zM3 10h18M6.5 14.5h3',
    cash: 'M3 7h18v10H3zM12 14.2a2.2 2.2 0 1 0 0-4.4 2.2 2.2 0 0 0 0 4.4M6.5 12h.1M17.5 12h.1',
    receipt: 'M6 3h12v18l-3-2-3 2-3-2-3 2zM9.5 8h5M9.5 12h5',
    phone: 'M5 4h4l1.5 4.5-2.3 1.7a11 11 0 0 0 5.6 5.6l1.7-2.3L20 15v4a1.5 1.5 0 0 1-1.6 1.5A16 16 0 0 1 3.5 5.6 1.5 1.5 0 0 1 5 4',
    share: 'M12 15V3M8 7l4-4 4 4M7 11H5v10h14V11h-2',
    shield: 'M12 3 4.5 6v5.5c0 4.5 3 8 7.5 9.5 4.5-1.5 7.5-5 7.5-9.5V6zM12 8v4.5M12 15.5v.1',
    bell: 'M6 17v-6a6 6 0 1 1 12 0v6l1.5 1.5h-15zM10 21h4',
    options:
        'M4 8h9M17 8h3M4 16h3M11 16h9M15 10a2 2 0 1 0 0-4 2 2 0 0 0 0 4M9 18a2 2 0 1 0 0-4 2 2 0 0 0 0 4',
    more: 'M5 12h.1M12 12h.1M19 12h.1',
    out: 'M10 4H5v16h5M10 12h11M17 8l4 4-4 4',
    star: 'm12 3 2.7 5.8 6.3.8-4.6 4.4 1.2 6.3L12 17.2l-5.6 3.1L7.6 14 3 9.6l6.3-.8z',
};

/** @typedef {keyof typeof ICONS} IconName */

/** @param {IconName} name */
export const icon = (name) =>
    s(
        'svg',
        { class: `icon ${name}-icon`, viewBox: '0 0 24 24', 'aria-hidden': 'true' },
        s('path', { d: ICONS[name] }),
    );

/**
 * @param {Child | Child[]} label
 * @param {() => unknown} onclick
 * @param {string} [look] further classes, such as `main`
 * @param {Attributes} [attributes]
 */
export const button = (label, onclick, look = '', attributes = {}) =>
    h('button', { type: 'button', class: `btn ${look}`, onclick, ...attributes }, ...[label].flat());

/**
 * A round button that shows only an icon.
 * @param {IconName} name
 * @param {string} label
 * @param {() => unknown} onclick
 */
export const roundButton = (name, label, onclick) =>
    button(icon(name), onclick, 'round', { 'aria-label': label });

/** A link that dials a number, if there is one. @param {string} name @param {string | null} [phone] */
export const callButton = (name, phone) =>
    phone &&
    h(
        'a',
        { class: 'btn round', href: `tel:${phone}`, 'aria-label': t('Call {name}', { name }) },
        icon('phone'),
    );

/** The name of the firm. If it has a number, it is a link that dials it. @param {Seller | null} [seller] */
export function officeLink(seller) {
    if (!seller) return null;
    const { name, phone } = seller;
    if (!phone) return h('p', { class: 'btn office' }, who(name));
    // "+44 (0)20" names the zero that only calls without the country's code need.
    const href = `tel:${phone.replace(/^(\+\d+) *\(0\)/, '$1').replace(/[^+\d]/g, '')}`;
    return h('a', { class: 'btn office', href }, icon('phone'), who(name, t('Call the office')));
}

/**
 * A line of a list. With `onclick` it is a button, and with `chosen` one of several to choose from.
 * @param {{ icon?: IconName, title: string, detail?: Child, end?: Child, onclick?: () => unknown, chosen?:
 *     boolean }} row
 */
export function row({ icon: name, title, detail, end, onclick, chosen }) {
    const pressed = chosen === undefined ? null : String(chosen);
    return h(
        onclick ? 'button' : 'div',
        { class: 'row', type: onclick && 'button', onclick, 'aria-pressed': pressed },
        name && h('span', { class: 'avatar' }, icon(name)),
        who(title, detail),
        end && h('span', { class: 'end' }, end),
    );
}

/** A name with a fainter line below it. @param {string} title @param {Child} [detail] */
export const who = (title, detail) =>
    h('span', { class: 'who' }, h('strong', title), detail && h('span', { class: 'muted' }, detail));

/** @param {string} name */
export const avatar = (name) => h('span', { class: 'avatar', 'aria-hidden': 'true' }, [...name][0]);

/** The heading of a sheet. @param {string} title @param {Child} [detail] @param {Child} [badge] */
export const lead = (title, detail, badge) =>
    h(
        'div',
        { class: 'lead' },
        h('div', h('h1', { tabindex: -1 }, title), detail && h('p', { class: 'muted' }, detail)),
        badge && h('span', { class: 'eta' }, badge),
    );

/** @param {Child[]} children */
export const note = (...children) => h('p', { class: 'note' }, ...children);
/** @param {Child[]} children */
export const warning = (...children) => h('p', { class: 'note bad' }, ...children);
/** @param {Child[]} children */
export const actions = (...children) => h('div', { class: 'actions' }, ...children);
/** @param {Child[]} children */
export const rows = (...children) => h('div', { class: 'rows' }, ...children);
export const progress = () => h('div', { class: 'progress' });

/** A labelled input of a form. @param {string} label @param {string} name @param {Attributes} [attributes] */
export const field = (label, name, attributes = {}) =>
    h(
        'label',
        { class: attributes.type === 'checkbox' ? 'tick' : 'entry' },
        h('span', label),
        h('input', { name, autocomplete: 'off', ...attributes }),
    );

/**
 * Five buttons for a rating.
 * @param {string} label
 * @param {number} given
 * @param {(stars: number) => unknown} rate
 */
export function stars(label, given, rate) {
    const star = (/** @type {number} */ count) =>
        button(icon('star'), () => rate(count), count <= given ? 'star lit' : 'star', {
            'aria-label': count === 1 ? t('1 star') : t('{count} stars', { count }),
            disabled: given > 0,
        });
    return h(
        'div',
        { class: 'stars', role: 'group', 'aria-label': label },
        h('p', given ? t('Thank you for your rating') : label),
        ...[1, 2, 3, 4, 5].map(star),
    );
}

/** @param {{ lat: number, lng: number, address?: string | null, unknown?: boolean }} place */
export const nameOf = ({ lat, lng, address, unknown }) =>
    unknown ? t('No destination') : address || `${lat.toFixed(4)}, ${lng.toFixed(4)}`;

/** @typedef {{ pickup: Place, stops?: (Place & { status?: string })[], destination: Place }} Way */

/** Returns the places of a ride in their order, as pins of the map. @param {Way} way */
export const pinsOf = ({ pickup, stops = [], destination }) => [
    { ...pickup, kind: /** @type {const} */ ('pickup'), done: false },
    ...stops.map((stop) => ({
        ...stop,
        kind: /** @type {const} */ ('stop'),
        done: (stop.status ?? 'AHEAD') !== 'AHEAD',
    })),
    ...(destination.unknown
        ? []
        : [{ ...destination, kind: /** @type {const} */ ('destination'), done: false }]),
];

/** Returns a route up to where it comes nearest to a place. @param {LatLng} place @param {LatLng[]} [line] */
export function lineUpTo(place, line = []) {
    const distances = line.map(({ lat, lng }) => Math.hypot(lat - place.lat, lng - place.lng));
    return line.slice(0, distances.indexOf(Math.min(...distances)) + 1);
}

/** @param {Way} way */
export const stopList = (way) =>
    h(
        'ol',
        { class: 'stops' },
        ...pinsOf(way).map((pin) => h('li', { class: pin.done ? 'stop done' : pin.kind }, nameOf(pin))),
    );

/** Joins the parts that are there. @param {(string | number | false | null | undefined)[]} parts */
export const dotted = (...parts) => parts.filter(Boolean).join(' · ');

/** Returns whole minutes, at least one. @param {number} seconds */
export const minutes = (seconds) => t('{count} min', { count: Math.max(1, Math.round(seconds / 60)) });

/** @param {number} count */
export const boxCount = (count) => (count === 1 ? t('1 box') : t('{count} boxes', { count }));

/**
 * Returns a time of day in the city, after its date unless that is today.
 * @param {number} ms
 * @param {string | null} [zone]
 */
export function when(ms, zone) {
    const timeZone = zone ?? city.time_zone ?? undefined;
    const day = (/** @type {number} */ at) =>
        moment(at, { weekday: 'short', day: 'numeric', month: 'short', timeZone });
    const time = moment(ms, { timeStyle: 'short', timeZone });
    const which = isSecondPass(ms, timeZone)
        ? t('{time} (winter time)', { time })
        : t('{time} (summer time)', { time });
    const clock = offsetIfRepeated(ms, timeZone) ? which : time;
    return day(ms) === day(Date.now()) ? clock : `${day(ms)}, ${clock}`;
}

/** Returns the first word, unless the name is such as "Mrs Bevan" or "Caller 0199". @param {string} name */
export const firstName = (name) =>
    /^(mrs?|ms|miss|dr)\.? |^\S+ \d+$/i.test(name) ? name : (name.split(' ')[0] ?? name);

/** What people call the payment methods. @type {Record<string, string>} */
export const METHODS = {
    CARD: t('Card'),
    CASH: t('Cash'),
    WALLET: t('Wallet'),
    ACCOUNT: t('On account'),
    TERMINAL: t('Card terminal'),
};

/** An amount in large type, which shrinks if it is long. @param {string} amount @param {string} detail */
export const total = (amount, detail) =>
    h(
        'p',
        { class: 'total', vars: { '--length': amount.length } },
        h('strong', amount),
        h('span', { class: 'muted' }, detail),
    );

// The frame of the console: address, navigation, search field and sign-in.

/** @import { Visit } from './ui.js' */

import { alarms, startAlarms } from './alarm.js';
import {
    claims,
    config,
    decoded,
    get,
    readConfig,
    Refusal,
    session,
    setToken,
    sleep,
    takeToken,
    token,
} from './api.js';
import { noteCall } from './desk/drafts.js';
import { h, mark, show } from './dom.js';
import { icon } from './icons.js';
import { pageOf, time } from './format.js';
import { onIncidents, openIncidents, watchIncidents } from './incidents.js';
import { readWarnings, warningCount } from './live.js';
import { readCountry, readLabels } from './names.js';
import { resumeOutbox, unconfirmed } from './outbox.js';
import { hasRole, mayOpen, probe, readRole } from './role.js';
import { currentLogin, renewToken, resumeSession, signOut } from './session.js';
import { change, failure, head, showDialog } from './ui.js';
import { startUnfinished, unfinished } from './unfinished.js';
import * as map from './pages/map.js';
import * as search from './pages/search.js';
import { url } from './url.js';

/** @typedef {{ open: (visit: Visit) => void | Promise<void> }} Page */

/**
 * The pages by the first part of the address: the list, and the page of one record.
 * @type {Record<string, { list?: () => Promise<Page>, one?: () => Promise<Page> }>}
 */
const PAGES = {
    map: { list: async () => map },
    search: { list: async () => search },
    desk: { list: () => import('./pages/desk.js') },
    bookings: { one: () => import('./pages/booking.js') },
    trips: { one: () => import('./pages/booking.js') },
    drivers: { list: () => import('./pages/drivers.js'), one: () => import('./pages/people.js') },
    riders: { one: () => import('./pages/people.js') },
    emergencies: { list: () => import('./pages/emergencies.js'), one: () => import('./pages/emergency.js') },
    reports: { list: () => import('./pages/reports.js'), one: () => import('./pages/papers.js') },
    bills: { list: () => import('./pages/bills.js') },
    holds: { list: () => import('./pages/holds.js') },
    settings: { list: () => import('./pages/settings.js'), one: () => import('./pages/settings.js') },
    cluster: { list: () => import('./pages/cluster.js') },
    demo: { list: () => import('./pages/demo.js') },
};

/** @type {{ name: string, label: string, image: Parameters<typeof icon>[0] }[]} */
const TABS = [
    { name: 'desk', label: 'Desk', image: 'rides' },
    { name: 'map', label: 'Map', image: 'map' },
    { name: 'drivers', label: 'Drivers', image: 'drivers' },
    { name: 'emergencies', label: 'Emergencies', image: 'sos' },
    { name: 'reports', label: 'Reports', image: 'table' },
    { name: 'bills', label: 'Unpaid', image: 'warning' },
    { name: 'holds', label: 'Held earnings', image: 'bookings' },
    { name: 'settings', label: 'Settings', image: 'settings' },
    { name: 'cluster', label: 'Cluster', image: 'cluster' },
    { name: 'demo', label: 'Demo', image: 'demo' },
];

/** How often the tab looks whether the number of warnings is old, in milliseconds. */
const WARNINGS_MS = 1_000;

const main = h('main', { id: 'main', tabindex: -1 });
const tabs = h('nav', { class: 'tabs', 'aria-label': 'Pages' });
const account = h('div', { class: 'account' });
const cluster = h('span', { class: 'cluster' });
let visit = new AbortController();
/** Returns the first page of the user: the map for operators, and the first tab for other staff. */
const home = () => (!mayOpen('cluster') && TABS.find(({ name }) => mayOpen(name))?.name) || 'map';

/** Shows the page of the address. */
async function route() {
    const [path = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?');
    const [name = '', id = ''] = path.split('/').map((part) => decoded(part) ?? '');
    const section = name || home();
    visit.abort();
    dispatchEvent(new Event('page'));
    const { signal } = (visit = new AbortController());
    frame(section === 'bookings' || section === 'trips' ? 'desk' : section);
    const pages = PAGES[section];
    const load = id ? pages?.one : pages?.list;
    main.className = `page-${section}${id ? ' one' : ''}`;
    count();
    main.replaceChildren();
    main.scrollTo(0, 0);
    if (!load) {
        main.append(
            head({ title: 'There is no such page.' }),
            h('a', { href: '#/' }, 'Go to the first page'),
        );
        return;
    }
    /** @type {() => void} */
    let again = () => void route();
    try {
        const page = await load().catch((error) => {
            // Browsers never load a module again that could not be loaded once.
            again = () => location.reload();
            throw error;
        });
        if (signal.aborted) return;
        await page.open({ main, signal, id, query: new URLSearchParams(query) });
    } catch (error) {
        // A module that cannot be loaded belongs to another build of the page.
        if (error instanceof TypeError && (await readConfig().catch(() => false))) location.reload();
        else if (!signal.aborted)
            main.replaceChildren(head({ title: 'This page could not be shown.' }), failure(error, again));
    }
}

/** Shows a number beside the name of a page, unless it is 0. @param {string} name @param {number} number */
function badge(name, number) {
    const tab = tabs.querySelector(`a[href="#/${name}"]`);
    if (number) tab?.setAttribute('data-count', String(number));
    else tab?.removeAttribute('data-count');
}

/** Shows how many emergencies and warnings there are. The title of the tab has the emergencies only. */
function count() {
    const open = openIncidents().incidents.length;
    badge('emergencies', open);
    badge('cluster', warningCount());
    const page = tabs.querySelector('[aria-current]')?.textContent ?? 'Console';
    document.title = `${open ? `(${open}) ` : ''}${page} · Hansom`;
}

/** Keeps the number of warnings new. Only operators see the cluster. */
async function watchWarnings() {
    for (;;) {
        // A page's own stream may tell it first.
        await sleep(WARNINGS_MS);
        const isOperator = mayOpen('cluster') && (token() !== null || !config.tokens);
        if (isOperator) await readWarnings().catch(() => {});
        count();
    }
}

/** @param {string} section */
function frame(section) {
    const shown = TABS.filter(({ name }) => mayOpen(name) && (name !== 'demo' || config.demo));
    find.hidden = !mayOpen('desk');
    show(
        tabs,
        ...shown.map(({ name, label, image }) =>
            h(
                'a',
                {
                    href: name === home() ? '#/' : `#/${name}`,
                    'aria-current': section === name ? 'page' : null,
                },
                icon(image),
                h('span', label),
            ),
        ),
    );
    const { sub, exp, tenant } = claims();
    show(
        account,
        token()
            ? h(
                  'details',
                  { class: 'menu' },
                  h('summary', { 'aria-label': 'Account' }, icon('user')),
                  h(
                      'div',
                      h('p', 'Signed in as ', h('strong', currentLogin()?.name ?? sub ?? 'operator')),
                      tenant
                          ? h('p', { class: 'faint' }, tenant === '*' ? 'for all tenants' : `for ${tenant}`)
                          : null,
                      exp && !currentLogin()
                          ? h('p', { class: 'faint' }, `until ${time(exp * 1_000)}`)
                          : null,
                      h('button', { type: 'button', onclick: askToSignOut }, 'Sign out'),
                  ),
              )
            : null,
    );
}

function askToSignOut() {
    if (!unconfirmed().length) return signOut();
    const text = 'The bookings in the banner are then no longer sent, and nobody sees them.';
    return change({ title: 'Sign out?', text, button: 'Sign out', danger: true, run: signOut });
}

/** Takes the call with which the console was opened. It is kept for one user, so they must be known. */
function noteFirstCall() {
    if (hasRole('dispatcher') && noteCall(location.hash)) history.replaceState(null, '', '#/desk');
}

/** The token that requests wait for. @type {Promise<void> | null} */
let signingIn = null;

/** Asks for a token. The page below stays as it is, and then continues. @param {string} why */
function signIn(why) {
    signingIn ??= new Promise((resolve) => {
        const expired = token() !== null;
        const refused = h('div');
        const input = h('input', {
            name: 'token',
            type: 'password',
            required: true,
            autocomplete: 'off',
            spellcheck: 'false',
            maxlength: 4_096,
        });
        const submit = h('button', { type: 'submit', class: 'primary' }, 'Sign in');
        const onsubmit = async (/** @type {SubmitEvent} */ event) => {
            event.preventDefault();
            const invitation = /#invite=.*/.exec(input.value.trim());
            if (invitation) return void (location.hash = invitation[0]);
            submit.disabled = true;
            try {
                await check(input.value.trim());
                dialog.remove();
                signingIn = null;
                noteFirstCall();
                if (!mayOpen(location.hash.split(/[/?]/)[1] || 'map')) location.hash = `#/${home()}`;
                frame(
                    document.querySelector('.tabs [aria-current]')?.getAttribute('href')?.slice(2) || 'map',
                );
                void nameCluster();
                await readCountry();
                resumeOutbox();
                resolve();
            } catch (error) {
                refused.replaceChildren(failure(error));
                input.select();
            }
            submit.disabled = false;
        };
        const dialog = h(
            'dialog',
            { class: 'sign-in', 'aria-labelledby': 'sign-in-title' },
            h(
                'form',
                { onsubmit },
                mark(),
                h('h1', { id: 'sign-in-title' }, expired ? 'Sign in again' : 'Hansom'),
                h(
                    'p',
                    expired
                        ? `The node refused your token: ${why}. The page continues where it was.`
                        : 'Open the link of your invitation, or enter a token.',
                ),
                h('label', { class: 'field' }, h('span', 'Token'), input),
                refused,
                submit,
                h(
                    'p',
                    { class: 'hint' },
                    'This command prints the link for the first operator:',
                    h('code', 'hansom invite ada --role operator \\\n  --keys token-keys.json'),
                ),
            ),
        );
        // The page cannot be used without a token.
        showDialog(dialog, () => true);
    });
    return signingIn;
}

/** Keeps a token if it belongs to staff. @param {string} text */
async function check(text) {
    const response = await probe(url('/v1/cluster'), text);
    if (response.status === 401) throw new Refusal(await response.json());
    if (!(await readRole(text))) throw new Refusal({ detail: 'The token does not belong to staff.' });
    setToken(text);
}

/** Shows the name of the cluster, so that no operator changes the wrong one. */
async function nameCluster() {
    const { cluster: name } = await get(url('/v1/cluster'));
    cluster.textContent = name;
    cluster.hidden = name === 'hansom';
}

/** Returns true if an invited operator opens the first page of a cluster that has no city yet. */
async function isFirstDay() {
    if (currentLogin()?.role !== 'operator' || location.hash.length > '#/'.length) return false;
    /** @type {{ documents: { name: string }[] }} */
    const { documents } = await get(url('/v1/documents'));
    return !documents.some(({ name }) => name.startsWith('city.'));
}

/** Returns true if the user is in the middle of something that a call must not take from them. */
const isAtWork = () =>
    main.matches('.page-emergencies.one') ||
    document.querySelector('dialog[open], main .editor, :is(input, select, textarea):focus') !== null;

/** @param {HashChangeEvent} event */
function onAddress({ oldURL }) {
    // The page may have asked for this token, or have shown what another user may see.
    if (takeToken()) return location.reload();
    if (hasRole('dispatcher') && noteCall(location.hash)) {
        const stays = main.matches('.page-desk') || isAtWork();
        // The same number may call again, which must change the address.
        history.replaceState(history.state, '', stays ? oldURL : '#/desk');
        if (stays) return;
    }
    void route();
    // Screen readers continue with the new page.
    main.focus();
}

/** @param {SubmitEvent} event */
function onSearch(event) {
    event.preventDefault();
    const text = String(
        new FormData(/** @type {HTMLFormElement} */ (event.currentTarget)).get('text') ?? '',
    ).trim();
    if (!text) return;
    const page = pageOf(text);
    search.look(text);
    if (page) location.hash = page;
    else if (location.hash === '#/search') void route();
    else location.hash = '#/search';
}

const field = h('input', {
    name: 'text',
    type: 'search',
    autocomplete: 'off',
    spellcheck: 'false',
    maxlength: 256,
    placeholder: 'Phone, name, plate or id',
    'aria-label': 'Search riders, drivers, bookings and trips',
    'aria-keyshortcuts': '/',
});

const find = h(
    'form',
    { class: 'find', role: 'search', onsubmit: onSearch },
    icon('search'),
    field,
    h('kbd', '/'),
);

document.addEventListener('keydown', (event) => {
    // A call can come on any page. At the desk, the desk handles this key.
    const isCall = event.altKey && !event.ctrlKey && event.code === 'KeyN' && mayOpen('desk');
    if (isCall && !main.matches('.page-desk') && !document.querySelector('dialog[open]'))
        location.hash = '#/desk';
    const typing = event.target instanceof HTMLElement && event.target.matches('input, textarea, select');
    if (event.key !== '/' || typing || document.querySelector('dialog[open]')) return;
    event.preventDefault();
    field.select();
});

session.signIn = signIn;
takeToken();
document.body.prepend(
    h(
        'a',
        {
            class: 'skip',
            href: '#main',
            onclick: (/** @type {Event} */ event) => {
                event.preventDefault();
                main.querySelector('h1')?.focus();
            },
        },
        'Skip to the content',
    ),
    h(
        'header',
        { class: 'top' },
        h('a', { class: 'brand', href: '#/', 'aria-label': 'Hansom' }, mark(), h('strong', 'Hansom')),
        cluster,
        tabs,
        find,
        account,
    ),
    h('div', { class: 'banners' }, alarms, unfinished),
    main,
    h('div', { id: 'said', role: 'status' }),
);
cluster.hidden = true;

await readConfig().catch(() => {});
addEventListener('hashchange', onAddress);
// A token that this tab was given comes before the login of the device.
if (!token() || location.hash.startsWith('#invite=')) await resumeSession('Hansom', signIn);
// Emergencies need no majority, so they must not wait for the requests below, which do.
void watchIncidents();
startAlarms();
await renewToken().catch(() => {});
const held = token();
if (held) await readRole(held).catch(() => {});
else if (config.tokens) void signIn('');
if (held || !config.tokens) await Promise.all([readCountry(), readLabels()]);
if (await isFirstDay().catch(() => false)) history.replaceState(null, '', '#/settings');
if (token() || !config.tokens) noteFirstCall();
startUnfinished();
void route();
void nameCluster().catch(() => {});
onIncidents(new AbortController().signal, count);
void watchWarnings();

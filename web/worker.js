// The service worker of the pages for riders and drivers. It keeps their files, so that a page opens
// without its node, and shows pushes. Of the API it keeps only the description of the map, which has no
// personal data. The browser's own cache has the tiles.

/** The types of the DOM lack those of service workers. @type {any} */
const worker = self;
/** The page, such as `https://taxi.example/ride/`. @type {string} */
const PAGE = worker.registration.scope;
/** The node writes the hash of its files here, so browsers install a new worker for each build. */
const FILES = 'BUILD';
const CACHE = `${PAGE} ${FILES}`;
const MAP = `${location.origin}/v1/map`;
/** How long the node may take before the kept file is used, in milliseconds. */
const NETWORK_MS = 3_000;

/** Keeps the page, its own folder, and the shared files. */
async function install() {
    const folders = ['phone', new URL(PAGE).pathname.split('/').at(-2)];
    /** @type {{ files: string[] }} */
    const { files } = await (await fetch('config.json')).json();
    const needed = files.filter(
        (path) =>
            /\.(js|css|svg)$/.test(path) && (!path.includes('/') || folders.includes(path.split('/')[0])),
    );
    await (
        await caches.open(CACHE)
    ).addAll(['./', 'config.json', MAP, ...needed.map((path) => `${FILES}/${path}`)]);
    await worker.skipWaiting();
}

async function activate() {
    for (const name of await caches.keys())
        if (name.startsWith(PAGE) && name !== CACHE) await caches.delete(name);
    await worker.clients.claim();
}

/** Returns the node's response, or the kept one if the node fails or is slow. @param {Request} request */
async function respond(request) {
    const fresh = fetch(request);
    const good = fresh.then((response) => (response.ok ? response : null)).catch(() => null);
    const kept = await caches.match(request, { cacheName: CACHE, ignoreSearch: true, ignoreVary: true });
    if (!kept) return fresh;
    return (await Promise.race([good, new Promise((resolve) => setTimeout(resolve, NETWORK_MS))])) ?? kept;
}

/**
 * A push replaces an earlier one about the same booking, unless it asks for a payment.
 * @param {{ title: string, body: string, data: Record<string, string> }} push
 */
function notify({ title, body, data }) {
    const subject = data.booking_id ?? data.offer_id ?? data.notice;
    const tag = /^(payment_due|bill_|paid_)/.test(data.notice ?? '') ? `bill ${subject}` : subject;
    return worker.registration.showNotification(title, {
        body,
        tag,
        renotify: !!tag,
        icon: `${FILES}/icon.svg`,
    });
}

async function openPage() {
    const [open] = await worker.clients.matchAll({ type: 'window' });
    await (open ? open.focus() : worker.clients.openWindow(PAGE));
}

/** @type {Record<string, (event: any) => void>} */
const HANDLERS = {
    install: (event) => event.waitUntil(install()),
    activate: (event) => event.waitUntil(activate()),
    fetch: (event) =>
        (event.request.url.startsWith(PAGE) || event.request.url === MAP) &&
        event.respondWith(respond(event.request)),
    push: (event) => event.waitUntil(notify(event.data.json())),
    notificationclick: (event) => {
        event.notification.close();
        event.waitUntil(openPage());
    },
};
for (const [name, handler] of Object.entries(HANDLERS)) addEventListener(name, handler);

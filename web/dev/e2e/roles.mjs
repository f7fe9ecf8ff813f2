// Each role of the office opens each link that the console offers it. No page refuses them, or speaks in the
// terms of the API outside its details.

import assert from 'node:assert/strict';
import { PLACES, scenario } from '../stage.mjs';

/** A path, a code, the name of a field, backticks or an id. */
const JARGON = /\/v1\/\S*|\b[A-Z]+_[A-Z_]+\b|\b[a-z]+_[a-zA-Z0-9_]+\b|`/g;
/** The page for engineers, which has these on purpose. */
const TECHNICAL = /^#\/cluster/;
const LINKS = `return [...document.querySelectorAll('a[href^="#/"]')]
    .filter((it) => it.checkVisibility()).map((it) => it.getAttribute('href'))`;

/** Runs in the page. Counts its requests that are under way, and notes those that the role may not send. */
function watchRequests() {
    const real = fetch.bind(window);
    Object.assign(window, { underWay: 0, forbidden: [] });
    window.fetch = async (path, options) => {
        window.underWay += 1;
        const response = await real(path, options).finally(() =>
            setTimeout(() => (window.underWay -= 1), 30),
        );
        if (response.status === 403) window.forbidden.push(response.url);
        return response;
    };
}

/** Links that differ only in an id or in a value lead to the same page. */
const kindOf = (href) => href.replace(/(?<=[a-z]{3}_)\w+|(?<==)[^&]*/g, '');

await scenario({ settings: { policy: { payment_methods: ['CASH'], top_speed_kmh: 0 } } }, async (stage) => {
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const place = ({ lat, lng, name }) => ({ lat, lng, address: name });
    const ride = { pickup: place(PLACES.station), destination: place(PLACES.hospital) };
    await dee.online();
    await stage.api('POST', '/v1/bookings', ride, { token: ada.token });
    await dee.serve(undefined, { paid: false });

    const page = await stage.browser({ preload: watchRequests, watched: false });
    const faults = [];
    for (const role of ['dispatcher', 'support', 'accountant', 'operator']) {
        await page.open('about:blank');
        await page.signIn(role);
        const links = new Map();
        const collect = async () => {
            await page.until('!underWay && document.querySelector("main *")');
            for (const href of await page.run(LINKS))
                if (!links.has(kindOf(href))) links.set(kindOf(href), href);
        };
        await collect();
        // The iteration also reaches the links that are added meanwhile.
        for (const href of links.values()) {
            await page.run('forbidden.length = 0; location.hash = arguments[0]', href);
            await collect();
            // The number of a receipt is the id of its trip.
            const text = (await page.text()).replace(/(?<=receipt\/).*/.exec(href)?.[0] ?? '', '');
            const jargon = TECHNICAL.test(href) ? [] : (text.match(JARGON) ?? []);
            const found = [
                ...(await page.run('return forbidden')),
                ...jargon,
                await page.text('main .failure'),
            ];
            faults.push(...found.filter(Boolean).map((it) => `${role} at ${href}: ${it}`));
        }
        assert(links.size >= 5, `${role} has only ${[...links.values()].join(' ')}`);
    }
    assert.deepEqual(faults, []);
});

// The firm behind a rider's or driver's page. Its name, phone number, time zone and country are those of a
// city.

import { setCountry } from '../format.js';
import { url } from '../url.js';
import { background, call } from './network.js';
import { city, officeLink } from './parts.js';
import { render } from './shell.js';
import { recall, remember } from './store.js';

/** The city that was last asked for; `null` for the firm's first. @type {number | null | undefined} */
let wanted;

/** @param {Partial<typeof city> | undefined} known */
const setCity = (known) => setCountry(Object.assign(city, known).country);

const readCity = background(async () => {
    setCity(await call('GET', url('/v1/city', { city_id: wanted })));
    wanted ??= city.city_id;
    void remember('city', city);
    render();
});

/** Shows what an earlier page knew, because people need the number most when they have no connection. */
export const recallCity = async () => setCity(await recall('city'));

/**
 * Returns the firm for the bar. It is read once, and again if the city changes.
 * @param {number} [id] of the city
 */
export function office(id) {
    if (wanted === undefined || (id && id !== wanted)) {
        wanted = id ?? null;
        readCity();
    }
    if (city.seller) document.title = city.seller.name;
    return officeLink(city.seller);
}

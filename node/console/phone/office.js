// The firm behind a rider's or driver's page. Its name, phone number and time zone are those of a city.

import { url } from '../url.js';
import { background, call } from './network.js';
import { city, officeLink } from './parts.js';
import { render } from './shell.js';
import { recall, remember } from './store.js';

/** The city that was last asked for; `null` for the firm's first. @type {number | null | undefined} */
let wanted;

const readCity = background(async () => {
    Object.assign(city, await call('GET', wanted ? url`/v1/city?city_id=${wanted}` : url`/v1/city`));
    wanted ??= city.city_id;
    void remember('city', city);
    render();
});

/** Shows what an earlier page knew, because people need the number most when they have no connection. */
export const recallCity = async () => Object.assign(city, await recall('city'));

/** Returns the firm for the bar. It is read once, and again if the city changes. @param {number} [id] of the city */
export function office(id) {
    if (wanted === undefined || (id && id !== wanted)) {
        wanted = id ?? null;
        readCity();
    }
    if (city.seller) document.title = city.seller.name;
    return officeLink(city.seller);
}

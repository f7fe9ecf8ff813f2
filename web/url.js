// Paths of requests. A path is a template of the OpenAPI document, from which the type check learns the
// parameters and the response. An id may come from a link that a stranger has sent, so it must not change the
// meaning of a path: unencoded, the id `rdr_1#` would turn `DELETE /v1/riders/{id}/ban` into the erasure of
// that rider.

/** @import { Joined, ParamsOf, Path } from './dev/types' */

/**
 * A percent-encoded path with its query. Make it with {@link url}.
 * @template {string} [P=string] its template. Without one, the type check knows nothing about the response
 */
export class Url {
    #encoded;
    /** Never set. It lets the type check tell paths apart. @type {P | undefined} */
    template;

    /** Call this only to restore a `Url` that was stored as text. @param {string} encoded */
    constructor(encoded) {
        this.#encoded = encoded;
    }

    toString() {
        return this.#encoded;
    }

    /** Returns the text for `fetch`. Throws a `TypeError` if `path` is a plain string. @param {Url} path */
    static text(path) {
        return path.#encoded;
    }

    /**
     * Returns a path below this one, as in `rider.join('/bookings', { limit: 1 })`.
     * @template {string} Base
     * @template {string} Suffix
     * @this {Url<Base>}
     * @param {Suffix} suffix
     * @param {Partial<ParamsOf<Joined<Base, Suffix>>>} [params]
     * @returns {Url<Joined<Base, Suffix>>}
     */
    join(suffix, params) {
        return new Url(expand(this.#encoded + suffix, params));
    }

    /** Returns the path of a list's next page. @param {string | null | undefined} cursor @returns {Url<P>} */
    after(cursor) {
        return new Url(expand(this.#encoded, { cursor }));
    }
}

/**
 * Fills a template, as in `url('/v1/riders/{id}/bookings', { id, limit: 1 })`. Parameters that the template
 * does not name go into the query, unless they are empty.
 * @template {Path} P
 * @param {P} template
 * @param {ParamsOf<P>} [params]
 * @returns {Url<P>}
 */
export const url = (template, params) => new Url(expand(template, params));

/** Returns the path of a rider or driver. @param {string} id @param {{ stale_ok?: boolean }} [params] */
export const personUrl = (id, params) =>
    url(id.startsWith('drv_') ? '/v1/drivers/{id}' : '/v1/riders/{id}', { id, ...params });

/** @param {string} template @param {object} [params] */
function expand(template, params = {}) {
    const rest = new Map(Object.entries(params));
    const path = template.replace(/\{(\w+)\}/g, (_, name) => {
        const value = `${rest.get(name)}`;
        rest.delete(name);
        // Browsers and proxies resolve empty and dot segments, also as `%2E`. In quotes they stay one
        // segment, which the node refuses like any unknown id.
        return encodeURIComponent(/^\.{0,2}$/.test(value) ? `"${value}"` : value);
    });
    const query = String(new URLSearchParams([...rest].filter(([, value]) => (value ?? '') !== '')));
    return query ? `${path}${path.includes('?') ? '&' : '?'}${query}` : path;
}

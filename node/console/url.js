// Paths of requests. An id may come from a link that a stranger has sent, so it must not change the meaning of
// a path: unencoded, the id `rdr_1#` would turn `DELETE /v1/riders/{id}/ban` into the erasure of that rider.

/** A percent-encoded path with its query, or a piece of one. Make it with {@link url}. */
export class Url {
    #encoded;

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
}

/**
 * A template tag that encodes each part, as in url`/v1/riders/${id}/ban`. A `Url` or `URLSearchParams` is
 * already encoded, and is inserted as it is.
 * @param {TemplateStringsArray} template
 * @param {(Url | URLSearchParams | string | number | null | undefined)[]} parts
 */
export function url(template, ...parts) {
    const append = (/** @type {string} */ before, /** @type {unknown} */ part) => {
        if (part instanceof Url || part instanceof URLSearchParams) return before + part;
        // Browsers and proxies resolve empty and dot segments, also as `%2E`. In quotes they stay one segment,
        // which the node refuses like any unknown id.
        const isRelative = before.endsWith('/') && /^\.{0,2}$/.test(`${part}`);
        return before + encodeURIComponent(isRelative ? `"${part}"` : `${part}`);
    };
    return new Url(template.reduce((before, literal, n) => append(before, parts[n - 1]) + literal));
}

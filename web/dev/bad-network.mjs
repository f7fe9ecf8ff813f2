// A network that loses a page's requests or responses, also after a reload.

/** Runs in the page, as the `preload` of its browser. */
export function badNetwork() {
    const real = fetch.bind(window);
    window.fetch = async (path, options) => {
        const { lose, paths } = JSON.parse(localStorage.getItem('test.network') ?? '{}');
        const isHit = lose && (options?.method ?? 'GET') !== 'GET' && new RegExp(paths).test(path);
        if (!isHit) return real(path, options);
        if (lose === 'responses') await real(path, options);
        throw new TypeError('Failed to fetch');
    };
}

/**
 * From now on, the page's changes at some paths lose their `requests`, their `responses`, or with `null`
 * nothing.
 */
export const lose = (page, lose, paths = '^/v1/bookings') =>
    page.run('localStorage.setItem("test.network", arguments[0])', JSON.stringify({ lose, paths }));

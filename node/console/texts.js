// The words of the pages for phones, in the language of the browser. The node writes the translations into
// the page, so they need no request. The console has none, and stays English.

/** @type {{ locale?: string, texts?: Record<string, string> }} */
const given = JSON.parse(globalThis.document?.getElementById?.('texts')?.textContent ?? '{}');
const texts = new Map(Object.entries(given.texts ?? {}));
if (given.locale) document.documentElement.lang = given.locale;

/** The locale of dates and numbers. It is `undefined` for English, which uses the browser's own formats. */
export const locale = /^en\b/.test(given.locale ?? '') ? undefined : given.locale;

/**
 * Translates an English text, and fills its placeholders. `dev/texts.test.mjs` finds the calls, and checks
 * that each file in `texts` has them all.
 * @param {string} english
 * @param {Record<string, string | number | null | undefined>} [values]
 */
export const t = (english, values = {}) =>
    (texts.get(english) ?? english).replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? ''));

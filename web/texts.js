// The words of the pages for phones, in the language of the browser. The node writes the translations into
// the page, so they need no request. The console has none, and stays English.

/** @type {{ locale?: string, texts?: Record<string, string> }} */
const given = JSON.parse(globalThis.document?.getElementById?.('texts')?.textContent ?? '{}');
const texts = new Map(Object.entries(given.texts ?? {}));
if (given.locale) document.documentElement.lang = given.locale;

/** The locale of dates and numbers. It is `undefined` for English, which uses the browser's own formats. */
export const locale = /^en\b/.test(given.locale ?? '') ? undefined : given.locale;

/** By the scripts' codes of ISO 15924. */
const isRightToLeft = /^(Adlm|Arab|Hebr|Nkoo|Rohg|Syrc|Thaa)$/.test(
    new Intl.Locale(given.locale ?? 'en').maximize().script ?? '',
);

/**
 * Gives a text the direction of its own first letter (Unicode Standard Annex 9). Otherwise a Latin name
 * would reorder the Arabic sentence around it.
 * @param {string} text
 */
const isolate = (text) => (isRightToLeft ? `\u2068${text}\u2069` : text);

/**
 * Translates an English text, and fills its placeholders. `dev/texts.test.mjs` finds the calls, and checks
 * that each file in `texts` has them all.
 * @param {string} english
 * @param {Record<string, string | number | null | undefined>} [values]
 */
export function t(english, values = {}) {
    const text = texts.get(english) ?? english;
    const filled = text.replace(/\{(\w+)\}/g, (_, name) => isolate(String(values[name] ?? '')));
    return isolate(filled);
}

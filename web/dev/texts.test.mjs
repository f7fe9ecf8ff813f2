// Keeps the built-in translations complete, and the pages for phones translatable.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

const ROOT = new URL('..', import.meta.url);
/** What the pages translate of a node's responses: the built-in classes, and the credit of the map. */
const FROM_NODES = ['Auto rickshaw', 'Car', 'Large car', 'Motorcycle', '© OpenStreetMap contributors'];
/** A call of `t` with a string. */
const CALL = /\bt\(\s*(['"])(.+?)\1/g;
/** The start of a string that looks like a sentence or a label. */
const WORDS = /['"`]([A-Z][a-z]+|[AI] [a-z]+)[ '"`.,:?…].*/g;
/** Strings that look so, and that no page shows as its own words. */
const NOT_WORDS = /^.(Bearer|Enter|Escape|Tab|Hansom|Visitor)(['"]| \$)/;
/** The longest key that a document may have, without its prefix `page.`. */
const KEY_BYTES_MAX = 395;

/** The modules that the four pages import, without comments. */
const sources = new Map();
function load(url) {
    if (sources.has(url.href)) return;
    const source = readFileSync(url, 'utf8').replace(/\/\*\*.*?\*\/|(^|\s)\/\/ [^\n]*/gs, '');
    sources.set(url.href, source);
    for (const [, path] of source.matchAll(/(?:from |import\()'(\..+?)'/g)) load(new URL(path, url));
}
for (const page of ['ride', 'drive', 'track', 'pay']) load(new URL(`${page}/app.js`, ROOT));

const calls = [...sources.values()].flatMap((source) => [...source.matchAll(CALL)]);
const english = new Set([...FROM_NODES, ...calls.map(([, , text]) => text)]);
const placeholders = (text) => (text.match(/\{.*?\}/g) ?? []).sort();

for (const name of readdirSync(new URL('texts', ROOT)))
    test(`${name} has each text of the pages with its placeholders, and no other`, () => {
        const texts = JSON.parse(readFileSync(new URL(`texts/${name}`, ROOT), 'utf8'));
        const missing = [...english].filter((text) => !texts[text]);
        const unused = Object.keys(texts).filter((text) => !english.has(text));
        assert.deepEqual({ missing, unused }, { missing: [], unused: [] });
        for (const text of english) {
            assert.deepEqual(placeholders(texts[text]), placeholders(text), text);
            assert(Buffer.byteLength(text) <= KEY_BYTES_MAX, text);
        }
    });

test('no page has a sentence or label that bypasses the translation', () => {
    // `reasonOf` replaces the messages of `api.js`.
    const shown = [...sources].filter(([path]) => !path.endsWith('/api.js'));
    const found = shown.flatMap(([, source]) => source.replace(CALL, '').match(WORDS) ?? []);
    assert.deepEqual(
        found.filter((text) => !NOT_WORDS.test(text)),
        [],
    );
});

test('a right-to-left sentence is isolated from the page, and its values from the sentence', async () => {
    const given = { locale: 'ar-EG', texts: { '{name} is here': '{name} وصل' } };
    globalThis.document = {
        documentElement: {},
        getElementById: () => ({ textContent: JSON.stringify(given) }),
    };
    const { t } = await import('../texts.js');
    assert.equal(t('{name} is here', { name: 'Dee' }), '\u2068\u2068Dee\u2069 وصل\u2069');
});

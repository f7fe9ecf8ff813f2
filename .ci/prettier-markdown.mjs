// Prettier's settings for Markdown. Tables stay as they are written, because padding each cell to the
// longest one would make most of ours unreadable.

import { builders } from 'prettier/doc';
import { parsers, printers } from 'prettier/plugins/markdown';

function print(path, options, printChild) {
    const { type, position } = path.node;
    if (type !== 'table') return printers.mdast.print(path, options, printChild);
    const table = options.originalText.slice(position.start.offset, position.end.offset);
    return builders.join(builders.hardline, table.split(/\n\s*/));
}

export default {
    printWidth: 100,
    proseWrap: 'always',
    embeddedLanguageFormatting: 'off',
    plugins: [{ parsers, printers: { mdast: { ...printers.mdast, print } } }],
};

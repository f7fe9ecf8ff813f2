// The files that the console saves.

/** Returns the lines of a CSV text as objects. */
function parse(text) {
    const cells = (line) => [...`${line},`.matchAll(/("(?:[^"]|"")*"|[^,]*),/g)].map(([, cell]) => cell);
    const [names, ...lines] = text.trimEnd().split('\r\n').map(cells);
    return lines.map((line) => Object.fromEntries(names.map((name, n) => [name, line[n]])));
}

/** Presses a button, and returns the text of the file that it saves. */
export async function saved(page, button) {
    await page.tool('Browser.setDownloadBehavior', { behavior: 'deny' });
    await page.run(`
        window.saved = null;
        window.createUrl ??= URL.createObjectURL;
        URL.createObjectURL = (blob) => (blob.text().then((text) => (window.saved = text)), createUrl(blob));`);
    await page.click(button);
    return page.until('window.saved');
}

/** Presses the button for the CSV file, and returns the lines of the file. */
export const downloaded = async (page) => parse(await saved(page, 'Download CSV'));

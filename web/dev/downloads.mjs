// The CSV files that the console saves.

/** Returns the lines of a CSV text as objects. */
function parse(text) {
    const cells = (line) => [...`${line},`.matchAll(/("(?:[^"]|"")*"|[^,]*),/g)].map(([, cell]) => cell);
    const [names, ...lines] = text.trimEnd().split('\r\n').map(cells);
    return lines.map((line) => Object.fromEntries(names.map((name, n) => [name, line[n]])));
}

/** Presses the button for the CSV file, and returns the lines of the file. */
export async function downloaded(page) {
    await page.tool('Browser.setDownloadBehavior', { behavior: 'deny' });
    await page.run(`
        window.saved = null;
        window.createUrl ??= URL.createObjectURL;
        URL.createObjectURL = (blob) => (blob.text().then((text) => (window.saved = text)), createUrl(blob));`);
    await page.click('Download CSV');
    return parse(await page.until('window.saved'));
}

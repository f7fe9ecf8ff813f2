/** The parameters of a path or a query. */
export type Values = Record<string, string | number | boolean | null | undefined>;

/**
 * URL parsers and proxies resolve empty and dot segments, also as `%2E`: the removal of the device `..` would
 * go to the path of its rider. In quotes they stay one segment, which the node refuses like any unknown id.
 */
function encodeSegment(text: string): string {
    return encodeURIComponent(/^\.{0,2}$/.test(text) ? `"${text}"` : text);
}

/** Fills in a path such as `/v1/trips/{id}`, and appends the values of `query` that are set. */
export function urlOf(template: string, path: Values = {}, query: Values = {}): string {
    const filled = template.replace(/{(\w+)}/g, (_, name: string) => encodeSegment(String(path[name])));
    const pairs = Object.entries(query).flatMap(([name, value]) =>
        value === undefined || value === null ? [] : [`${name}=${encodeURIComponent(value)}`],
    );
    return pairs.length ? `${filled}?${pairs.join('&')}` : filled;
}

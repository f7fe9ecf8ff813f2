/** The parameters of a path or a query. */
export type Values = Record<string, string | number | boolean | null | undefined>;

/** Fills in a path such as `/v1/trips/{id}`, and appends the values of `query` that are set. */
export function urlOf(template: string, path: Values = {}, query: Values = {}): string {
    const filled = template.replace(/{(\w+)}/g, (_, name: string) => encodeURIComponent(String(path[name])));
    const pairs = Object.entries(query).flatMap(([name, value]) =>
        value === undefined || value === null ? [] : [`${name}=${encodeURIComponent(value)}`],
    );
    return pairs.length ? `${filled}?${pairs.join('&')}` : filled;
}

// What a tab of the console keeps across reloads, for one member of staff. Signing out deletes it.

import { claims } from './api.js';

/**
 * Returns a stored value. Without room for it, the page works from memory.
 * @template T
 * @param {string} name
 * @param {T} initial
 * @returns {{ value: T, save: () => void }}
 */
export function tabValue(name, initial) {
    const key = () => `hansom.tab.${claims().sub ?? ''}.${name}`;
    /** @type {Map<string, T>} */
    const byKey = new Map();
    return {
        // Another person may sign in while the page stays.
        get value() {
            const known = byKey.get(key()) ?? JSON.parse(sessionStorage.getItem(key()) ?? 'null');
            const value = known ?? structuredClone(initial);
            byKey.set(key(), value);
            return value;
        },
        save() {
            try {
                sessionStorage.setItem(key(), JSON.stringify(this.value));
            } catch (error) {
                if (!(error instanceof DOMException)) throw error;
            }
        },
    };
}

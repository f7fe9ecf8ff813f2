// Whether the tab is visible. Browsers open only six connections to a node, for all tabs
// together, so a hidden tab must not keep its streams.

/** A tab that is hidden for this time has no stream. */
const HIDDEN_MS = 30_000;

/** Is aborted while nobody has seen the tab for a while. */
let unseen = new AbortController();
let timer = 0;

document.addEventListener('visibilitychange', () => {
    clearTimeout(timer);
    if (document.hidden) timer = window.setTimeout(() => unseen.abort(), HIDDEN_MS);
    else if (unseen.signal.aborted) unseen = new AbortController();
});

/**
 * Returns a signal that ends with another one, or when nobody has seen the tab for a while.
 * @param {AbortSignal} signal
 */
export const whileSeen = (signal) => AbortSignal.any([signal, unseen.signal]);

/**
 * Returns at once, unless nobody has seen the tab for a while. Then it waits until the tab is
 * visible. Fails when the signal ends.
 * @param {AbortSignal} signal
 */
export async function seen(signal) {
    while (unseen.signal.aborted) {
        await new Promise((resolve, reject) => {
            document.addEventListener('visibilitychange', resolve, { once: true, signal });
            signal.addEventListener('abort', () => reject(signal.reason), { once: true });
        });
    }
    signal.throwIfAborted();
}

/** Returns true if the tab may have streams. */
export const isSeen = () => !unseen.signal.aborted;

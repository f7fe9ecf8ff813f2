// Keeps the screen on. Browsers release the lock whenever the page is hidden. WebKit refuses it
// until the first touch, a phone that saves its battery always does, and plain HTTP has none.

/** False from a refusal until the lock is granted, or no longer wanted. */
export let isAwake = true;
/** @type {Promise<WakeLockSentinel | void> | null} */
let held = null;

/**
 * Requests or releases the lock. After a refusal, it asks again only with `retry`.
 * @param {boolean} isWanted
 */
export function holdScreen(isWanted, { retry = false } = {}) {
    if (!isWanted) {
        void held?.then((lock) => lock?.release());
        held = null;
        isAwake = true;
    } else if (!held && (isAwake || retry)) {
        const forget = () => {
            if (held === own) held = null;
        };
        const own = (async () => navigator.wakeLock.request('screen'))().then(
            (lock) => {
                isAwake = true;
                lock.addEventListener('release', forget);
                return lock;
            },
            () => {
                isAwake = false;
                forget();
            },
        );
        held = own;
    }
}

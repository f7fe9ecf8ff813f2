// Waiting that a signal can end. React Native may lack `AbortSignal.any`, `AbortSignal.timeout` and
// `throwIfAborted`, so they are not used.

/** The time given to {@link within} has run out. */
export class Timeout extends Error {}

/** Throws the reason of a signal that is aborted. */
export function throwIfAborted(signal?: AbortSignal): void {
    if (signal?.aborted) throw reasonOf(signal);
}

const reasonOf = (signal?: AbortSignal): unknown => signal?.reason ?? new Error('aborted');

/** Waits for `work` until the time runs out or `signal` is aborted. Both abort the signal of `work`. */
export async function within<T>(
    ms: number,
    signal: AbortSignal | undefined,
    work: (signal: AbortSignal) => T | Promise<T>,
): Promise<T> {
    throwIfAborted(signal);
    const controller = new AbortController();
    let reject: (reason: unknown) => void;
    const stopped = new Promise<never>((_, rejectStopped) => (reject = rejectStopped));
    const stop = (reason: unknown) => {
        reject(reason);
        controller.abort();
    };
    const abort = () => stop(reasonOf(signal));
    const timer = setTimeout(() => stop(new Timeout(`no response within ${Math.round(ms)} ms`)), ms);
    signal?.addEventListener('abort', abort);
    try {
        return await Promise.race([stopped, work(controller.signal)]);
    } finally {
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
    }
}

/** Waits for some milliseconds, or until `signal` is aborted. */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
    await within(ms, signal, () => new Promise(() => {})).catch(() => throwIfAborted(signal));
}

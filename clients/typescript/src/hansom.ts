import { bookingStream, type BookingUpdate } from './booking-stream.js';
import { type DriverStream, driverStream } from './driver-stream.js';
import type { Arguments, Method, Path, Result } from './operations.js';
import type { CallOptions, Config, StreamOptions } from './options.js';
import { Transport } from './transport.js';
import { urlOf, type Values } from './url.js';

/** Calls the operation at a path of the API's document, and returns the body of its response. */
type Caller<M extends Method> = <P extends Path<M>>(
    path: P,
    ...options: Arguments<M, P>
) => Promise<Result<M, P>>;

/** The paths of the steps that count from their press. */
const TIMED_STEP = /^\/v1\/trips\/\{id\}\/(arrive|start|pause|resume|end)$/;

type AnyOptions = CallOptions & { path?: Values; query?: Values; body?: unknown };

/**
 * A client of a Hansom cluster, for one person. It repeats each call, at one node after another, until the
 * response is final or the time has run out. All tries of a change have the same idempotency key.
 *
 * A call returns the body of the response, or throws `Refused`, `Unavailable` or `OutcomeUnknown`.
 *
 * @example
 * ```ts
 * const hansom = new Hansom({ nodes: ['https://n1.example.com', 'https://n2.example.com'], token });
 * const { booking_id } = await hansom.post('/v1/bookings', { body: { pickup, destination } });
 * for await (const update of hansom.bookingStream(booking_id)) show(update);
 * ```
 */
export class Hansom {
    readonly #transport: Transport;

    /** Creates a client. It does not connect yet. */
    constructor(config: Config) {
        this.#transport = new Transport(config);
    }

    /** Reads. It never throws `OutcomeUnknown`. */
    readonly get: Caller<'get'> = this.#caller('get');
    /** Sends a `POST` with an idempotency key. */
    readonly post: Caller<'post'> = this.#caller('post');
    /** Sends a `PUT` with an idempotency key. */
    readonly put: Caller<'put'> = this.#caller('put');
    /** Sends a `PATCH` with an idempotency key. */
    readonly patch: Caller<'patch'> = this.#caller('patch');
    /** Sends a `DELETE` with an idempotency key. */
    readonly delete: Caller<'delete'> = this.#caller('delete');

    /**
     * Follows a booking and its trip to their end. Each change arrives once and in order, also if nodes fail.
     * The loop throws `Refused`, or `Unavailable` if no node has responded for `timeoutMs`.
     */
    bookingStream(bookingId: string, options: StreamOptions = {}): AsyncIterable<BookingUpdate> {
        return bookingStream(this.#transport, bookingId, options);
    }

    /**
     * Receives the offers of a driver and the steps of their trips, under the rules of {@link bookingStream}.
     * It has no end, so leave the loop to close it. Each new connection begins with a `hello`.
     */
    driverStream(driverId: string, options: StreamOptions = {}): DriverStream {
        return driverStream(this.#transport, driverId, options);
    }

    #caller(method: Method) {
        return async (template: string, options: object = {}): Promise<any> => {
            const { path, query, body, key, ...rest }: AnyOptions = options;
            const call = {
                ...rest,
                method: method.toUpperCase(),
                target: urlOf(template, path, query),
                body: JSON.stringify(body),
                key: method === 'get' ? undefined : (key ?? newKey()),
                pressedAt: TIMED_STEP.test(template) ? (rest.pressedAt ?? Date.now()) : undefined,
            };
            return this.#transport.send(call, async (response) =>
                response.status === 204 ? undefined : response.json(),
            );
        };
    }
}

/** Returns a new idempotency key: 128 random bits as hex digits. */
export function newKey(): string {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

// The types of all calls. They derive from `schema.ts`, which the build generates from the API's document.

import type { CallOptions } from './options.js';
import type { components, paths } from './schema.js';

/** The JSON types of the API by their names, such as `Schemas['Booking']`. */
export type Schemas = components['schemas'];

/** The HTTP methods that the API uses. */
export type Method = 'get' | 'post' | 'put' | 'patch' | 'delete';

/** The paths that have this method, and respond with JSON or with nothing. */
export type Path<M extends Method> = {
    [P in keyof paths]: [Result<M, P>] extends [never] ? never : P;
}[keyof paths];

/** The options of a call. They may be left out if the operation requires no parameter and no body. */
export type Arguments<M extends Method, P extends keyof paths> =
    {} extends Input<paths[P][M]>
        ? [options?: Input<paths[P][M]> & CallOptions]
        : [options: Input<paths[P][M]> & CallOptions];

/** The body of a successful response. */
export type Result<M extends Method, P extends keyof paths> = paths[P][M] extends { responses: infer R }
    ? 204 extends keyof R
        ? undefined
        : Json<R[keyof R & (200 | 201 | 202)]>
    : never;

type Input<Operation> = Operation extends { parameters: infer P; requestBody?: infer B }
    ? Pick<P, keyof P & ('path' | 'query')> &
          (Operation extends { requestBody: object } ? { body: Json<B> } : { body?: Json<B> })
    : never;

type Json<Message> = Message extends { content: { 'application/json': infer Body } } ? Body : never;

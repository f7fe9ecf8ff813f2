export type { BookingUpdate } from './booking-stream.js';
export type { DriverStream } from './driver-stream.js';
export { type Failure, OutcomeUnknown, Refused, Unavailable } from './errors.js';
export { Hansom, newKey } from './hansom.js';
export type { CallOptions, Config, StreamOptions } from './options.js';
export type { Schemas } from './operations.js';
export type { TokenProvider } from './tokens.js';

// Types of the API, for the type check of the page. `tests/clients/web` makes `hansom-api` from the
// API's document. The types of the live map and of search stand here, and `api/src/admin/live.rs`
// explains them.

import type { components, paths } from 'hansom-api';

/** The API, and the paths that only the pages use. */
type Paths = paths & {
    'config.json': { get: { responses: { 200: Json<Config> } } };
    '/demo/events': { get: object };
    '/demo/stay': { post: object };
    '/demo/kill/{node}': { post: object };
};
type Json<T> = { content: { 'application/json': T } };
type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
type Operation<M extends string, P> = P extends Path
    ? NonNullable<Paths[P][Lowercase<M> & keyof Paths[P]]>
    : never;
type Parameters<O, Where extends string> = O extends { parameters: { [_ in Where]?: infer T } }
    ? NonNullable<T>
    : never;
/** `url` leaves a parameter out of the query if it is `null`. */
type Optional<T> = { [Name in keyof T]?: T[Name] | null };
type OrEmpty<T> = [T] extends [never] ? {} : T;

/** The template of a path, such as `/v1/riders/{id}`. */
export type Path = keyof Paths;
/** Two pieces of a path together; `never` if the API has no such path. */
export type Joined<Base extends string, Suffix extends string> = `${Base}${Suffix}` extends infer P
    ? P extends Path
        ? P
        : never
    : never;
export type MethodOf<P> = string extends P
    ? string
    : { [M in Method]: [Operation<M, P>] extends [never] ? never : M }[Method];
export type ParamsOf<P> = OrEmpty<Parameters<Operation<Method, P>, 'path'>> &
    Optional<OrEmpty<Parameters<Operation<Method, P>, 'query'>>>;
/** The names of a body's fields. Their values mostly come from forms, and the node checks them. */
export type BodyOf<M extends string, P> = string extends P ? unknown : Fields<Operation<M, P>>;
type Fields<O> = O extends { requestBody?: Json<infer T> } ? { [Name in keyof T]?: unknown } : never;
/**
 * The JSON of a successful response. A booking is an offer only for a driver, whose page does not read it.
 */
export type ResponseOf<M extends string, P> = string extends P
    ? any
    : P extends '/v1/bookings/{id}'
      ? Booking
      : Success<Operation<M, P>>;
type Success<O> = O extends { responses: infer R } ? Content<R[keyof R & (200 | 201 | 202 | 204)]> : never;
type Content<R> = R extends Json<infer T> ? T : null;

type Schemas = components['schemas'];

export type City = Schemas['City'];
export type Country = Schemas['Country'];
export type SignUpInfo = Schemas['SignUpInfo'];
export type Booking = Schemas['Booking'];
export type ListedBooking = Schemas['ListedBooking'];
export type BookingOffer = Schemas['BookingOffer'];
export type Attempt = Schemas['Attempt'];
export type Explanation = Schemas['Explanation'];
export type Search = Schemas['Search'];
export type ConsideredDriver = Schemas['ConsideredDriver'];
export type Trip = Schemas['Trip'];
export type RowsOf = Schemas['RowsOf'];
export type ImportRow = Schemas['ImportRow'];
export type ImportedRow = Schemas['ImportedRow'];
export type ImportResult = Schemas['ImportResult'];
export type RowProblem = Schemas['RowProblem'];
export type Itinerary = Schemas['Itinerary'];
export type MapInfo = Schemas['MapInfo'];
export type MapTile = Schemas['MapTile'];
export type Trail = Schemas['Trail'];
export type Receipt = Schemas['Receipt'];
export type StaffNotes = Schemas['StaffNotes'];
export type Seller = Schemas['Seller'];
export type DaybookRow = Schemas['DaybookRow'];
export type DaybookTotal = Schemas['DaybookTotal'];
export type PromisedBookings = Schemas['PromisedBookings'];
export type Statement = Schemas['Statement'];
export type StatementEntry = Schemas['StatementEntry'];
export type Fare = Schemas['Fare'];
export type Payment = Schemas['Payment'];
export type LinkedBill = Schemas['LinkedBill'];
export type Rider = Schemas['Rider'];
export type Driver = Schemas['Driver'];
export type DriverMeta = Schemas['DriverMeta'];
export type Eligibility = Schemas['Eligibility'];
export type Nearby = Schemas['Nearby'];
export type Quotes = Schemas['Quotes'];
export type Vehicles = Schemas['Vehicles'];
export type RouteLine = Schemas['RouteLine'];
export type LiveJobs = Schemas['LiveJobs'];
export type LiveJob = Schemas['LiveJob'];
export type ListedDriver = Schemas['ListedDriver'];
export type BookingsPage = Schemas['BookingsPage'];
export type PastTrip = Schemas['PastTrip'];
export type TripsPage = Schemas['TripsPage'];
export type Partitions = Schemas['Partitions'];
export type Cluster = Schemas['Cluster'];
export type Problem = Schemas['Problem'];
export type IssuedToken = Schemas['IssuedToken'];
export type Tracking = Schemas['Tracking'];
export type AllowedExtra = Schemas['AllowedExtra'];
export type BackupOrders = Schemas['BackupOrders'];
export type BookingEvent = Schemas['BookingEvent'];
export type CardCheckout = Schemas['CardCheckout'];
export type Contacts = Schemas['Contacts'];
export type ItineraryStop = Schemas['ItineraryStop'];
export type LatLng = Schemas['LatLng'];
export type NewBackup = Schemas['NewBackup'];
export type NewDelivery = Schemas['NewDelivery'];
export type Offer = Schemas['Offer'];
export type Hotspot = Schemas['Hotspot'];
export type Place = Schemas['Place'];
export type Regions = Schemas['Regions'];
export type RideQuote = Schemas['RideQuote'];
export type SosCaller = Schemas['SosCaller'];
export type SosEntry = Schemas['SosEntry'];
export type SosReceipt = Schemas['SosReceipt'];
export type SosSettings = Schemas['SosSettings'];
export type Hold = Schemas['Hold'];
export type Incident = Schemas['Incident'];
export type IncidentDetails = Schemas['IncidentDetails'];
export type IncidentTask = Schemas['IncidentTask'];

export interface Config {
    build: string;
    tokens: boolean;
    demo: boolean;
    /** Present once the demo is open for visitors. `ride` has the places that the rider's page suggests. */
    visitor?: { rider_id: string; ride: Place[] | null };
    /** The countries that a city can have, each with its unit of distance. */
    countries: Record<string, string>;
}

export interface LiveExtent {
    south: number;
    west: number;
    north: number;
    east: number;
}
export interface LiveCars {
    share: number;
    partial: boolean;
    id: string[];
    x: number[];
    y: number[];
    state: string;
    to: ([number, number] | null)[];
}
export interface LiveBookings {
    partial: boolean;
    id: string[];
    x: number[];
    y: number[];
    age_s: number[];
}
export interface LiveCells {
    partial: boolean;
    cells: LiveCell[];
}
export interface LiveCell {
    h3: string;
    outline: [number, number][];
    owner?: string | null;
    parts?: Pick<LiveCell, 'outline' | 'owner'>[];
    free: number;
    waiting: number;
    recent: number;
}
export interface LiveNodes {
    at_ms: number;
    nodes: LiveNode[];
    partitions: LivePartition[];
    warnings: Warning[];
    takeovers: Takeover[];
}
export interface LiveNode {
    node: string;
    alive: boolean;
    zone: string;
    share_of_ring: number;
    lag_ms: number | null;
    cars: number | null;
    requests: number | null;
    disk_free_pct: number | null;
    level: number | null;
}
export interface LivePartition {
    partition: number;
    leader?: string | null;
    replicas: { node: string; late: number; out_of_sync?: boolean }[];
}
export interface Warning {
    kind: string;
    node?: string | null;
    partition: number | null;
    text: string;
}
export interface Takeover {
    partition: number;
    node: string;
    at_ms: number;
    gap_ms: number;
}
export interface SearchResults {
    partial: boolean;
    results: {
        kind: 'rider' | 'driver' | 'booking' | 'trip';
        is_whole_number?: boolean;
        id: string;
        label: string;
        matched: 'id' | 'external_id' | 'phone' | 'plate' | 'name';
    }[];
    jobs?: LiveJobs | null;
}

/** The events of `/demo/events`. */
export interface DemoStart {
    started_at_ms: number;
    speed: number;
    nodes: string[];
    /** The nodes of each region, from region 1 on. */
    regions?: string[][];
    text: string;
}
export interface DemoFault {
    at_ms: number;
    node: string;
    text: string;
    kind: 'KILLED' | 'RESTARTED' | 'DISK_LOST' | 'REPLACED' | 'READY' | 'CAUGHT_UP';
}
export interface DemoFailover {
    at_ms: number;
    partition: number;
    node: string;
    gap_ms: number;
}
export interface DemoProgress {
    at_ms: number;
    booked: number;
    assigned: number;
    on_trip: number;
    completed: number;
    of: number;
}
export interface DemoEnd {
    at_ms: number;
    green: boolean;
    verdict: string;
    rows: [string, string][];
    /** When the process exits, unless it stays. */
    exits_at_ms: number;
}

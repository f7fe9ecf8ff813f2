// A scripted driver for browser tests, who uses the API as a phone does.

import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from './processes.mjs';

const PING_MS = 500;
/** A drive has this many positions, however far it goes. */
const DRIVE_PINGS = 4;

export class Driver {
    /** The trip that they accepted last, as of their last step. */
    trip = null;
    #region;
    #pings;

    /** `at` is where the car stands. */
    constructor(region, { id, phone, token, at }) {
        Object.assign(this, { id, phone, token, at });
        this.#region = region;
    }

    #api = (method, path, body) => this.#region.api(method, path, body, { token: this.token });

    #ping() {
        const fix = { lat: this.at.lat, lng: this.at.lng, ts: Date.now() };
        return this.#api('POST', `/v1/drivers/${this.id}/location`, fix);
    }

    #jumpTo(at) {
        this.at = at;
        return this.#ping();
    }

    /** Goes on duty, and sends positions from then on. */
    async online() {
        await this.#api('POST', `/v1/drivers/${this.id}/online`);
        await this.#ping();
        // As on a phone, the next position replaces one that is lost.
        this.#pings ??= setInterval(() => this.#ping().catch(() => {}), PING_MS).unref();
    }

    async offline() {
        clearInterval(this.#pings);
        this.#pings = undefined;
        // A driver is released a moment after the end of their trip, and cannot go off duty before.
        const isReleased = async () => !(await this.#api('GET', `/v1/drivers/${this.id}`)).current_trip_id;
        await eventually('the driver is released', isReleased);
        await this.#api('POST', `/v1/drivers/${this.id}/offline`);
    }

    /** Waits for an offer, and returns it. */
    offer() {
        const first = async () => (await this.#api('GET', `/v1/drivers/${this.id}/offers`)).offers[0];
        return eventually('the driver has an offer', first);
    }

    /** Waits for an offer, accepts it, and returns the trip. */
    async accept() {
        const { offer_id } = await this.offer();
        return (this.trip = await this.#api('POST', '/v1/trips/accept', { offer_id }));
    }

    /** Moves to a position in a straight line, within two seconds. */
    async driveTo(to) {
        const from = this.at;
        for (let n = 1; n <= DRIVE_PINGS; n += 1) {
            const between = (axis) => from[axis] + ((to[axis] - from[axis]) * n) / DRIVE_PINGS;
            await this.#jumpTo({ lat: between('lat'), lng: between('lng') });
            await sleep(PING_MS);
        }
    }

    /** Takes a step of the trip, such as `no-show`, and returns the trip. */
    async step(name, body) {
        return (this.trip = await this.#api('POST', `/v1/trips/${this.trip.trip_id}/${name}`, body));
    }

    arrive = () => this.step('arrive');
    start = (body) => this.step('start', body);
    end = (body) => this.step('end', body);

    /** Accepts the next offer, drives it to its end, and collects any cash. `body` is that of `end`. */
    async serve(body, cash = { paid: true }) {
        const { pickup, destination } = await this.accept();
        await this.#jumpTo(pickup);
        await this.arrive();
        await this.start();
        await this.#jumpTo(destination);
        const { payment_method } = await this.end(body);
        return payment_method === 'CASH' ? this.step('cash', cash) : this.trip;
    }
}

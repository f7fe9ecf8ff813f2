// The client of both stacks. A ride is a position, a booking, polls for the offer, and then Accept, Arrive,
// Start and End.

import { randomUUID } from 'node:crypto';
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { HTTP_PORTS } from './servers.mjs';

/** Each pair of a rider and a driver takes one ride in this time. */
const RIDE_INTERVAL_MS = 2_000;
const POLL_INTERVAL_MS = 150;
const OFFER_TIMEOUT_MS = 30_000;
const RETRY_DELAY_MS = 200;
const RETRIES_MAX = 50;

const agent = new Agent({ keepAlive: true });

/** It does not use `fetch`, which would take more of the cores that the servers need. */
async function call(port, method, path, body, caller = {}) {
    const headers = { 'content-type': 'application/json', 'idempotency-key': randomUUID(), ...caller };
    const options = { agent, host: '127.0.0.1', port, method, path: `/v1${path}`, headers };
    for (let retries = 0; ; retries++) {
        const response = await new Promise((resolve, reject) => {
            request(options, resolve).on('error', reject).end(JSON.stringify(body));
        });
        const [status, reply] = [response.statusCode, await text(response)];
        if (status < 300) return reply && JSON.parse(reply);
        if (![429, 503].includes(status) || retries === RETRIES_MAX)
            throw new Error(`${path}: ${status} ${reply}`);
        await sleep(RETRY_DELAY_MS);
    }
}

const noCounts = () => ({ rides: 0, polls: 0, bookingsMs: [], acceptsMs: [], stepsMs: [] });

/** Pairs of riders and drivers, who ride at a steady rate until the fleet is disposed of. */
export class Fleet {
    #counts = noCounts();
    #isRiding = true;
    #pairs;

    constructor(ridesPerS) {
        const length = (ridesPerS * RIDE_INTERVAL_MS) / 1_000;
        const start = (_, number) =>
            sleep((number / length) * RIDE_INTERVAL_MS).then(() => this.#runPair(number));
        this.#pairs = Promise.all(Array.from({ length }, start));
    }

    /** Returns what has happened since the last call. */
    takeCounts() {
        const counts = this.#counts;
        this.#counts = noCounts();
        return counts;
    }

    async [Symbol.asyncDispose]() {
        this.#isRiding = false;
        await this.#pairs;
    }

    async #runPair(number) {
        const port = HTTP_PORTS[number % HTTP_PORTS.length];
        // Pairs are 20 km apart, so that each rider gets their own driver.
        const place = { lat: 30 + 0.2 * (number % 50), lng: -100 + 0.3 * Math.floor(number / 50) };
        const { rider_id } = await call(port, 'POST', '/riders', { name: 'Ada' });
        const dee = { name: 'Dee', kyc_verified: true, vehicle: { type: 'SEDAN' } };
        const { driver_id } = await call(port, 'POST', '/drivers', dee);
        await call(port, 'POST', `/drivers/${driver_id}/online`);
        while (this.#isRiding) {
            const nextRideAt = Date.now() + RIDE_INTERVAL_MS;
            try {
                await this.#ride(port, rider_id, driver_id, place);
            } catch (error) {
                // Their rides are missing from the rate.
                return console.error(`  a pair has given up: ${error.message}`);
            }
            await sleep(Math.max(0, nextRideAt - Date.now()));
        }
    }

    async #ride(port, rider, driver, pickup) {
        const [asRider, asDriver] = [{ 'x-user-id': rider }, { 'x-driver-id': driver }];
        const timedPost = async (times, ...request) => {
            const sentAt = performance.now();
            const reply = await call(port, 'POST', ...request);
            this.#counts[times].push(performance.now() - sentAt);
            return reply;
        };
        await call(port, 'POST', `/drivers/${driver}/location`, { ...pickup, ts: Date.now() });
        const destination = { ...pickup, lng: pickup.lng + 0.001 };
        await timedPost('bookingsMs', '/bookings', { pickup, destination }, asRider);
        const { offer_id } = await this.#pollForOffer(port, driver);
        const { trip_id } = await timedPost('acceptsMs', '/trips/accept', { offer_id }, asDriver);
        for (const step of ['arrive', 'start', 'end'])
            await timedPost('stepsMs', `/trips/${trip_id}/${step}`, {}, asDriver);
        this.#counts.rides++;
    }

    async #pollForOffer(port, driver) {
        for (let waitedMs = 0; waitedMs < OFFER_TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
            await sleep(POLL_INTERVAL_MS);
            const { offers } = await call(port, 'GET', `/drivers/${driver}/offers`);
            this.#counts.polls++;
            if (offers.length) return offers[0];
        }
        throw new Error('a driver has got no offer');
    }
}

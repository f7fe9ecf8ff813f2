// The package of clients/typescript against three real nodes: the program of its README, and a ride in which
// a response is lost and the node in use is killed. Argument: the binary.

import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { type BookingUpdate, Hansom, type Schemas } from "hansom-client";
import { Child, eventually, freePort, scratch } from "./processes.mjs";

const pickup = { lat: 40.75, lng: -73.98 };
const destination = { lat: 40.78, lng: -73.96 };
const STEPS = ["DRIVER_ASSIGNED", "DRIVER_ARRIVED", "IN_PROGRESS", "COMPLETED"];
/** Ends what would otherwise hang. It is far longer than a test takes. */
const timeout = 120_000;

const binary = process.argv[2];
const keys = `${scratch}/keys.json`;
const tokenCommand = (...args: string[]) =>
  execFileSync(binary, ["token", ...args, "--keys", keys], { encoding: "utf8", stdio: "pipe" }).trim();
tokenCommand("new-key", "--kid", "ride");
const gateway = tokenCommand("mint", "--role", "gateway");

const addresses = () => Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
const [http, peers] = [await addresses(), await addresses()];
const nodes = http.map((address) => `http://${address}`);
const processes = await Promise.all(
  peers.map((peer, n) => {
    const own = ["--http", http[n], "--peer", peer, "--data-dir", `${scratch}/${n}`];
    return Child.start(binary, ["node", ...own, "--seeds", peers.join(), "--auth-keys", keys]);
  }),
);
for (const node of nodes)
  await eventually(`${node} is ready`, async () => (await fetch(`${node}/readyz`)).ok);

test("the program of the README completes a ride", { timeout }, () => {
  const env = { ...process.env, NODES: nodes.join(), HANSOM_TOKEN: gateway };
  const args = [...process.execArgv, "out/readme.js"];
  const printed = execFileSync(process.execPath, args, { env, timeout, encoding: "utf8" });
  assert.match(printed, /the receipt says [1-9]/);
});

test("a ride survives an invalid token, a lost response and a killed node", { timeout }, async (t) => {
  const { signal } = t;
  const office = new Hansom({ nodes, token: () => gateway });
  const { rider_id } = await office.post("/v1/riders", { body: { name: "Ann" } });
  const { driver_id } = await office.post("/v1/drivers", {
    body: { name: "Bo", vehicle: { type: "SEDAN" }, kyc_verified: true },
  });

  // The phones reach only the first node while it lives, so that both use the one that is killed.
  let lostBooking: string | undefined;
  async function network(url: string, init: RequestInit) {
    if (!processes[0].hasEnded && !url.startsWith(nodes[0])) throw new Error("unreachable");
    const response = await fetch(url, init);
    if (!url.endsWith("/v1/bookings") || !response.ok || lostBooking) return response;
    lostBooking = (await response.json()).booking_id;
    throw new Error("the response is lost");
  }
  const phone = (role: string, id: string) => {
    const valid = tokenCommand("mint", "--role", role, "--subject", id);
    const token = (refresh: boolean) => (refresh ? valid : "invalid");
    return new Hansom({ nodes, token, fetch: network, timeoutMs: timeout });
  };
  const [rider, driver] = [phone("rider", rider_id), phone("driver", driver_id)];

  await driver.post("/v1/drivers/{id}/online", { path: { id: driver_id } });
  const stream = driver.driverStream(driver_id, { signal });
  const gps = setInterval(() => stream.ping({ ...pickup, ts: Date.now() }), 200);
  t.after(() => clearInterval(gps));
  const messages: Schemas["DriverMessage"][] = [];
  const driving = (async () => {
    for await (const message of stream) {
      messages.push(message);
      if (message.type === "trip" && message.status === "COMPLETED") break;
    }
  })();
  await eventually("the socket is open", () => messages.length);

  const { booking_id } = await rider.post("/v1/bookings", { body: { pickup, destination } });
  assert.equal(booking_id, lostBooking, "the retry gets the first response");
  const updates: BookingUpdate[] = [];
  const riding = (async () => {
    for await (const update of rider.bookingStream(booking_id, { signal })) updates.push(update);
  })();
  await eventually("the rider's stream is open", () => updates.length);

  const { offer_id } = await eventually("an offer", () => messages.find(({ type }) => type === "offer"));
  const path = { id: (await driver.post("/v1/trips/accept", { body: { offer_id } })).trip_id };
  await driver.post("/v1/trips/{id}/arrive", { path });
  const seenByRider = () => updates.flatMap((it) => (it.type === "trip" ? [it.to] : []));
  const seenByDriver = () => messages.flatMap((it) => (it.type === "trip" ? [it.status] : []));
  await eventually("both have seen the arrival", () =>
    [seenByRider(), seenByDriver()].every((seen) => seen.includes("DRIVER_ARRIVED")),
  );

  await processes[0].kill();
  await driver.post("/v1/trips/{id}/start", { path });
  await driver.post("/v1/trips/{id}/end", { path });
  await Promise.all([riding, driving]);

  assert.deepEqual(seenByRider(), STEPS);
  assert.deepEqual(seenByDriver(), STEPS);
  assert.equal(updates.filter((it) => it.type === "booking" && it.what === "SNAPSHOT").length, 1);
  const hellos = messages.flatMap((it) => (it.type === "hello" ? [it] : []));
  assert.equal(hellos.filter(({ afresh }) => afresh).length, 1);
  assert.notEqual(hellos.at(-1)?.node, hellos[0].node);

  const { bookings } = await rider.get("/v1/riders/{id}/bookings", { path: { id: rider_id } });
  assert.deepEqual(
    bookings.map((it) => it.booking_id),
    [booking_id],
  );
  assert.ok((await rider.get("/v1/trips/{id}/receipt", { path })).total_minor > 0);
  const again = driver.post("/v1/trips/{id}/start", { path });
  await assert.rejects(again, { name: "Refused", status: 409, code: "TRIP_ALREADY_ENDED" });
});

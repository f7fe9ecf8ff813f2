// Measures both stacks in turn at each rate, and prints the medians of the runs. `run` has the usage.

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Fleet } from './fleet.mjs';
import { Servers, startBaseline, startHansom } from './servers.mjs';

const REST_S = 5;
const WARM_UP_S = 10;
/** A run counts only if a stack completes this share of the rides. */
const REACHED_MIN = 0.98;

const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
        rates: { type: 'string', default: '20,80,160' },
        seconds: { type: 'string', default: '20' },
        runs: { type: 'string', default: '3' },
    },
});
const rates = values.rates.split(',').map(Number);
const [seconds, runs] = [Number(values.seconds), Number(values.runs)];
if (![...rates, seconds, runs].every((number) => Number.isInteger(number) && number > 0))
    throw new Error('--rates, --seconds and --runs take whole numbers above 0');

// Only an exit stops the servers and removes their data.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

const percentile = (numbers, share) => numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length * share)];
const mapValues = (object, map) =>
    Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value, key)]));
const rounded = (figures) => mapValues(figures, (value) => Number(value.toFixed(2)));

async function measure(start, rate) {
    await using servers = new Servers();
    await start(servers);
    const cpuMsDuring = async (s) => {
        const before = servers.cpuMs();
        await sleep(s * 1_000);
        return servers.cpuMs() - before;
    };
    const restMs = await cpuMsDuring(REST_S);
    await using fleet = new Fleet(rate);
    await sleep(WARM_UP_S * 1_000);
    fleet.takeCounts();
    const spentMs = await cpuMsDuring(seconds);
    const { rides, polls, bookingsMs, acceptsMs, stepsMs } = fleet.takeCounts();
    return {
        rides_per_s: rides / seconds,
        cpu_ms_per_ride: spentMs / rides,
        rest_ms_per_s: restMs / REST_S,
        polls_per_ride: polls / rides,
        booking_p50_ms: percentile(bookingsMs, 0.5),
        accept_p50_ms: percentile(acceptsMs, 0.5),
        step_p50_ms: percentile(stepsMs, 0.5),
        step_p99_ms: percentile(stepsMs, 0.99),
    };
}

/** Returns each figure of both stacks and their ratio, or null if a stack has missed the rate. */
async function race(rate) {
    const baseline = await measure(startBaseline, rate);
    console.error('  baseline', JSON.stringify(rounded(baseline)));
    const hansom = await measure((servers) => startHansom(servers, positionals[0]), rate);
    console.error('  hansom  ', JSON.stringify(rounded(hansom)));
    if (Math.min(baseline.rides_per_s, hansom.rides_per_s) < REACHED_MIN * rate) return null;
    return mapValues(hansom, (ours, name) => ({
        baseline: baseline[name],
        hansom: ours,
        ratio: ours / baseline[name],
    }));
}

for (const rate of rates) {
    const valid = [];
    for (let run = 1; run <= runs; run++) {
        console.error(`${rate} rides a second, run ${run} of ${runs}`);
        const figures = await race(rate);
        if (figures) valid.push(figures);
    }
    console.log(
        `${rate} rides a second: both stacks have reached the rate in ${valid.length} of ${runs} runs`,
    );
    if (!valid.length) {
        process.exitCode = 1;
        continue;
    }
    const medianOf = (name, column) =>
        percentile(
            valid.map((figures) => figures[name][column]),
            0.5,
        );
    console.table(
        mapValues(valid[0], (row, name) => rounded(mapValues(row, (_, column) => medianOf(name, column)))),
    );
}

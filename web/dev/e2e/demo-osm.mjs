// `hansom demo --osm`: cars move on the map of an extract, and one of them serves a visitor's ride.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Page } from '../browser.mjs';
import { choosePlace } from '../phones.mjs';
import { Child, eventually, freePort, scratch } from '../processes.mjs';
import { PLACES, showsGround, townOsm } from '../town.mjs';

const hansom = process.argv[2];
const origin = `http://127.0.0.1:${await freePort()}`;

function extract(name, xml) {
    writeFileSync(join(scratch, name), xml);
    return join(scratch, name);
}

const empty = spawnSync(hansom, ['demo', '--osm', extract('empty.osm', '<osm version="0.6"></osm>')]);
assert.equal(empty.status, 2);
assert.match(String(empty.stderr), /has no streets/);

const town = extract('sampleton.osm', townOsm().replace('v="park"', 'v="no"'));
const files = fileURLToPath(new URL('../..', import.meta.url));
const flags = ['--nodes', '1', '--speed', '10', '--page', new URL(origin).host, '--console-dir', files];
const demo = await Child.start(hansom, ['demo', '--osm', town, ...flags]);
try {
    await eventually('the city opens', () => demo.output.includes('book a ride yourself'));
    assert.match(demo.output, /the extract has no parks/);
    const page = await Page.open(origin);
    await page.open('/console/#/map');
    await page.see('Simulated taxis: Sampleton');
    await page.see(/With a rider\s+[1-9]/, '.legend');
    await page.open('/console/#/map?at=60.163,24.938,2');
    await showsGround(page);
    await page.audit('demo-osm');

    const rider = await Page.open(origin, { width: 390, height: 844, at: PLACES.hotel });
    await rider.open('/ride/');
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', PLACES.hospital);
    await rider.click('Book');
    await rider.see('You have arrived');
    await rider.see('Paid in cash');
    await rider.check();
    await page.check();
} catch (error) {
    console.error(demo.output, error);
    process.exit(1);
}
demo.signal('SIGTERM');
await eventually('the demo ends', () => demo.hasEnded);
process.exit(0);

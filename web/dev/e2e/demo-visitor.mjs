// A visitor of `hansom demo` asks it to stay, books a ride, kills the node that leads it, and arrives.

import assert from 'node:assert/strict';
import { Page } from '../browser.mjs';
import { browser, eventually, NODE, printed, start, stop } from '../demo.mjs';

const TOWN = '--speed 20 --fleet-size 40 --bookings 4 --seconds 2 --no-kill';

const kill = async (node) => (await fetch(`${NODE}/demo/kill/${node}`, { method: 'POST' })).status;

try {
    await start(process.argv[2], TOWN, { stays: false });
    // The run is so short that a slow browser could miss it.
    await eventually('the demo refuses a kill', async () => (await kill('n1')) === 409);
    await fetch(`${NODE}/demo/stay`, { method: 'POST' });
    await printed('book a ride yourself');
    await browser.open('/console/');
    await browser.see('Your turn');
    await browser.see(/n1\s+n2\s+n3/, '.owners');
    await browser.run('window.open = (path) => { window.riderPath = path }');
    await browser.click('Book a ride');

    const farAway = { lat: 60.17, lng: 24.94 };
    const rider = await Page.open(NODE, { width: 400, height: 780, at: farAway });
    await rider.open(await browser.until('window.riderPath'));
    await rider.see('Highlandtown');
    await rider.click('Book');
    await rider.see('CAB ');
    await browser.click('.leads button');
    await browser.see('was killed. Service was back in');
    await browser.screenshot('demo-visitor');
    await rider.see('You have arrived');
    await rider.see('Paid in cash');
    await eventually('all replicas are back', async () => (await kill('n9')) === 404);
    assert.deepEqual(await browser.violations(), []);
    await rider.check();
    await browser.check();
} finally {
    await stop();
}

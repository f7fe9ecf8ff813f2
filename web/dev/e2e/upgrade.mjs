// Pages that were loaded from the previous release finish their ride after the node is upgraded. A
// reload then brings the new pages, and signs nobody out.
//
// The script `tests/upgrade` sets HANSOM_PREVIOUS. Otherwise this build replaces itself.

import assert from 'node:assert/strict';
import { choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const { hotel, museum } = PLACES;
const program = process.env.HANSOM_PREVIOUS;

/** Returns the address of a page's script, which has the hash of its build. */
const buildOf = (page) => page.run('return document.querySelector("script[src]").src');

await scenario({ program, settings: { console_dir: undefined } }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, hotel);
    const rider = await openPhone(stage, ada, hotel);
    const builds = async () => [await buildOf(driver), await buildOf(rider)];
    const oldBuilds = await builds();
    await driver.click('Go online');
    await driveTo(stage, driver, dee, hotel);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.click('Book');
    for (const label of ['Accept', 'I have arrived']) await driver.click(label);
    const { current_trip_id: trip } = await stage.api('GET', `/v1/drivers/${dee.id}`);

    const [node] = stage.nodes;
    await node.kill();
    await driver.click('Start the ride');
    await node.start();

    await driveTo(stage, driver, dee, museum);
    for (const label of ['End the ride', 'Confirm', 'Cash received']) await driver.click(label);
    await driver.see('Ride complete');
    await rider.see('How was Dee?');
    await eventually('the ride is paid', async () => {
        return (await stage.api('GET', `/v1/trips/${trip}`)).payment_status === 'PAID';
    });
    assert.deepEqual(await builds(), oldBuilds);

    await rider.click('Done');
    for (const page of [driver, rider]) await page.reload();
    await rider.see('Where to?');
    await driveTo(stage, driver, dee, hotel);
    if (program) assert((await builds()).every((build) => !oldBuilds.includes(build)));
});

// One of the first region's three nodes survives, and still responds. The pages leave it all the
// same: a ride goes on in the second region, and a rider who was waiting can book again.

import assert from 'node:assert/strict';
import { choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const settings = (stage) => ({ web_origins: [stage.url] });

await scenario({ nodes: 3, secondRegion: true, settings }, async (stage) => {
    const { second } = stage;
    // The waiting rider's booking must not cover the driver's page, as the offer of a next ride.
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'], next_within_ms: 0 });
    const [ada, bob, dee] = [
        await stage.rider(),
        await stage.rider({ name: 'Bo Berg' }),
        await stage.driver(),
    ];
    const book = async (person) => {
        const page = await openPhone(stage, person, PLACES.hotel);
        await page.click('Where to?');
        await choosePlace(page, 'Destination', PLACES.hospital);
        await page.click('Book');
        return page;
    };
    const driver = await openPhone(stage, dee, PLACES.hotel);
    await driver.click('Go online');
    await driveTo(stage, driver, dee, PLACES.hotel);
    const aboard = await book(ada);
    for (const label of ['Accept', 'I have arrived', 'Start the ride']) await driver.click(label);
    await aboard.see('On your way');
    const waiting = await book(bob);
    await waiting.see('Cancel');

    for (const copied of ['documents/policy', `riders/${bob.id}`, `drivers/${dee.id}`])
        await stage.copied(`/v1/${copied}`);
    await Promise.all(stage.nodes.slice(1).map((node) => node.kill()));
    assert.deepEqual((await second.api('POST', '/v1/regions/cities/1/take')).silent, [1]);

    await waiting.see('We have lost this booking');
    await driveTo(second, driver, dee, PLACES.hospital);
    for (const label of ['End the ride', 'Confirm', 'Cash received', 'Done']) await driver.click(label);
    await aboard.see('You have arrived');
});

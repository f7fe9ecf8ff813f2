// An operator finds out why a driver came, offers and cancels a booking, bans a rider, and sees a node die
// and return.

import assert from 'node:assert/strict';
import { PATIENT } from '../phones.mjs';
import { eventually, scenario } from '../stage.mjs';
import { corner } from '../town.mjs';

/** Focuses the map of a ride. Returns true if it still has the focus after the page has been drawn again. */
const KEEPS_FOCUS = `const map = document.querySelector('.surface');
    map.focus();
    return new Promise((resolve) => setTimeout(() => resolve(document.activeElement === map), 2_500));`;

/** A view of the map that has all cars. */
const MAP = '/console/#/map?at=60.169,24.92,16';

await scenario({ nodes: 3, city: false, roads: false, settings: { policy: PATIENT } }, async (stage) => {
    const book = ({ token }, pickup) =>
        stage.api('POST', '/v1/bookings', { pickup, destination: corner(9, 9) }, { token });
    const dee = await stage.driver({ at: corner(2, 2.5) });
    const cabs = [];
    for (const n of [1, 2, 3]) cabs.push(await stage.driver({ name: `Cab ${n}`, at: corner(2, 3 + n) }));
    for (const driver of [dee, ...cabs]) await driver.online();
    const ada = await stage.rider({ phone: '+358405550142' });

    // Only the token of an operator or of other staff opens the page.
    const page = await stage.browser();
    await page.open('/console/');
    await page.see('Open the link of your invitation, or enter a token.');
    await page.checkLayout('operator-sign-in');
    await page.fill('Token', ada.token);
    await page.click('Sign in');
    await page.see('The token does not belong to staff.');
    // A link signs in also where the page asks for a token.
    const mint = ['token', 'mint', '--role', 'operator', '--keys', stage.keys, `--link=${stage.url}`];
    await page.open(stage.hansom(...mint).trim());
    await page.see(/Free\s+4/, '.legend');
    await book(ada, corner(2, 2));
    await dee.accept();
    await page.checkLayout('operator-map');

    // The last digits of a phone number lead to the rider, and from there to the booking.
    await page.fill('Search riders', '0142');
    await page.keys('Enter');
    await page.click('Rider Ada Lind');
    await page.click('under way');
    await page.see('Why Dee Virta');
    await page.see('had the lowest cost of');
    await page.until('document.body.textContent.includes("Not needed, a better driver was free")');
    assert(await page.run(KEEPS_FOCUS), 'the map has lost the focus');
    await page.checkLayout('operator-booking');

    // No car is near this pickup.
    const bo = await stage.rider({ name: 'Bo Berg' });
    const { booking_id } = await book(bo, corner(2, 300));
    await page.open(`/console/#/bookings/${booking_id}`);
    await page.click('Offer to a driver');
    await page.fill('Free drivers', 'Cab 1');
    await page.click('Send the offer');
    assert.equal((await cabs[0].offer()).booking_id, booking_id);

    // A question ends with its page.
    await page.click('Cancel booking');
    await page.see('Cancel the booking', 'dialog');
    await page.run('history.back()');
    await page.until('!document.querySelector("dialog")');
    await page.see('Ada Lind', 'main h1');
    await page.run('history.forward()');
    await page.see('Bo Berg', 'main h1');
    await page.click('Cancel booking');
    await page.fill('[name=reason]', 'the rider called');
    await page.click('Cancel the booking');
    const booking = () => stage.api('GET', `/v1/bookings/${booking_id}`);
    await eventually('the booking is cancelled', async () => (await booking()).status === 'CANCELLED');
    assert.equal((await booking()).cancelled_by, 'SYSTEM');
    await page.see('Cancelled');
    await page.see('the rider called');

    await page.open(`/console/#/riders/${bo.id}`);
    await page.click('Ban');
    await page.see('Ban', 'dialog');
    await page.click('Ban');
    await page.see('Lift ban');
    // With this link, "Lift ban" would erase the rider if the `#` could cut `/ban` off the path.
    await page.open(`/console/#/riders/${bo.id}%23`);
    await page.see('must have 13 digits');

    // With cars in many cells, the map also names an owner that does not serve the page.
    const nameOf = async (node) => (await stage.api('GET', '/v1/cluster', undefined, { node })).node;
    const names = await Promise.all(stage.nodes.map(nameOf));
    for (const [east, north] of [
        [-30, -20],
        [30, -20],
        [-30, 30],
        [30, 30],
    ])
        await (await stage.driver({ at: corner(east, north) })).online();
    await page.open(MAP);
    await page.click('.areas');
    const owner = await eventually('another node has cells', async () => {
        const owners = await page.text('.owners');
        return names.slice(1).find((name) => owners.includes(name));
    });
    const victim = stage.nodes[names.indexOf(owner)];

    // The connection is lost while the browser loads a script.
    await page.tool('Network.enable');
    await page.tool('Network.setBlockedURLs', { urls: ['*/cluster.js'] });
    await page.open('/console/#/cluster');
    await page.see('This page could not be shown.');
    await page.tool('Network.setBlockedURLs', { urls: [] });
    await page.click('Try again');
    await page.see('3 of 3 nodes live');
    await victim.kill();
    await page.see('2 of 3 nodes live');
    await page.see('does not respond');
    await page.checkLayout('operator-cluster');

    // After its restart, the node has its replicas and its cells again.
    await victim.start();
    await page.see('3 of 3 nodes live');
    const isWhole = `//tr[th = '${owner}']/td[@class = 'leader' or @class = 'replica'] and not(//td[@class = 'lost'])`;
    await page.until(`document.evaluate("${isWhole}", document).booleanValue`);
    await page.checkLayout('operator-cluster-back');
    await page.open(MAP);
    await page.click('.areas');
    await page.see(owner, '.owners');
    await page.gone('no response', '.owners');
});

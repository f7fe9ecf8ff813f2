// A ride on phones that lack the functions which came after iOS 15.4. Their storage closes and
// fails, a wake lock is refused, a fix is inexact, and the rider presses Back and Forward.

import assert from 'node:assert/strict';
import { choosePlace, driveTo, keysSentTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const { hotel, museum } = PLACES;
const LOCK_NOTE = 'turn off the automatic lock';
const KEEP_OPEN = 'Keep this page open';

/** Runs in the page. The test causes faults through `phone`. */
function oldPhone() {
    // The browser's first, blank page has no wake locks.
    if (!isSecureContext) return;
    delete AbortSignal.any;
    delete AbortSignal.timeout;
    delete CanvasRenderingContext2D.prototype.roundRect;
    for (const name of ['toSpliced', 'toSorted', 'toReversed', 'with']) delete Array.prototype[name];

    const phone = (window.phone = { hasStorage: true, grantsLock: false });
    const open = indexedDB.open.bind(indexedDB);
    indexedDB.open = (...args) => {
        if (!phone.hasStorage) throw new DOMException('The connection is lost.', 'UnknownError');
        const opening = open(...args);
        opening.addEventListener('success', () => (phone.database = opening.result));
        return opening;
    };
    navigator.wakeLock.request = async () => {
        if (!phone.grantsLock) throw new DOMException('Permission was denied.', 'NotAllowedError');
        return Object.assign(new EventTarget(), { release() {} });
    };
    navigator.audioSession = { type: 'auto' };
}

/** Gives the phone a fix at the hotel, and waits until the page has it. */
async function setAccuracy(page, accuracy_m) {
    await page.position(hotel, accuracy_m);
    await page.until(`import(new URL('../phone/position.js', document.querySelector('script[src]').src))
        .then(({ here }) => here.now?.accuracy_m === ${accuracy_m})`);
}

/** Presses Back past the home screen, once the page has its history entry. */
async function goBack(page) {
    await page.until('history.state');
    await page.run('return new Promise((resolve) => ((onpopstate = () => resolve()), history.back()))');
}

async function book(rider) {
    const entries = await rider.run('return history.length');
    await setAccuracy(rider, 5_000);
    await rider.click('Where to?');
    await rider.click('Add a stop');
    const places = 'return [...document.querySelectorAll(".route input")].map((it) => it.value)';
    assert.deepEqual(await rider.run(places), ['', '', '']);
    await rider.click('On the map');
    await rider.see('Set the pickup');
    await goBack(rider);
    await rider.see('Your route');
    await goBack(rider);
    await rider.click('Menu');
    await goBack(rider);
    await rider.gone('Your rides');

    await setAccuracy(rider, 5);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.see('Choose a ride');
    await goBack(rider);
    await rider.run('onpopstate = () => (window.hasReturned = !history.state); history.forward()');
    await rider.until('window.hasReturned');
    await rider.click('Where to?');
    assert.deepEqual(await keysSentTo(rider, '/v1/bookings'), []);
    await choosePlace(rider, 'Destination', museum);
    await rider.run('phone.database.close()');
    await rider.click('Book');
    await rider.see('Finding your driver');
    await goBack(rider);
    await rider.see('Finding your driver');
    assert.equal(await rider.run('return history.length'), entries + 1);
    assert.match(await rider.run('return location.href'), /\/ride\/$/);
}

async function driveWithFailingStorage(driver) {
    // A closed database is opened again, so this step survives a reload.
    await driver.offline(true);
    await driver.run('phone.database.close()');
    await driver.click('I have arrived');
    await eventually('the step was tried', async () => (await keysSentTo(driver, '/arrive')).length);
    await driver.see('Start the ride');
    await driver.see('What you do is saved');
    await driver.reload();
    await driver.see('Start the ride');

    await driver.run('phone.hasStorage = false; phone.database.close()');
    for (const label of ['Start the ride', 'End the ride', 'Confirm']) await driver.click(label);
    await driver.see('Calculated by this phone');
    await driver.see(KEEP_OPEN);
    await driver.gone('What you do is saved');
    await driver.screenshot('drive-unstored');
    await driver.click('Cash received');
    await driver.offline(false);
    await driver.see('Ride complete');
    await driver.gone(KEEP_OPEN);
    for (const step of ['/arrive', '/start', '/end', '/cash'])
        assert.equal(new Set(await keysSentTo(driver, step)).size, 1, `${step} has one key`);
}

await scenario({}, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, hotel, { preload: oldPhone });
    const rider = await openPhone(stage, ada, hotel, { preload: oldPhone });
    await rider.gone('iOS 15.4');
    await driver.click('Go online');
    await driveTo(stage, driver, dee, hotel);
    await book(rider);

    await driver.until('navigator.audioSession.type === "playback"');
    await driver.click('Accept');
    await driver.see('Pick up Ada');
    await driver.until('navigator.audioSession.type === "auto"');
    await eventually('the driver is warned during a job', async () => {
        // On a slow machine, the warning of a gap between positions comes first.
        if ((await driver.text()).includes('No position was sent')) await driver.click('OK');
        return (await driver.text()).includes(LOCK_NOTE);
    });
    await driver.screenshot('drive-no-wake-lock');
    await driver.run('phone.grantsLock = true');
    await driver.click('.sheet h1');
    await driver.gone(LOCK_NOTE);

    await rider.click('Share');
    const link = await rider.until('document.querySelector("dialog input")?.value');
    await rider.click('Close');
    await driveWithFailingStorage(driver);

    // A new page has no earlier, better fix.
    await rider.position(hotel, 5_000);
    await rider.reload();
    await setAccuracy(rider, 5_000);
    for (const label of ['SOS', 'Alert silently']) await rider.click(label);
    await eventually('an SOS has even an inexact fix', async () => {
        const { incidents } = await stage.api('GET', '/v1/sos');
        return incidents[0].position.accuracy_m === 5_000;
    });
    await rider.click('Close');
    await rider.click('Done');
    await rider.until('!history.state');
    await rider.command('/back');
    await rider.until('location.pathname !== "/ride/"');

    await rider.open(link);
    await rider.see('The ride has ended');
    await rider.tool('Emulation.setScriptExecutionDisabled', { value: true });
    for (const page of ['ride', 'drive', 'track', 'pay']) {
        await rider.open(`/${page}/`);
        await rider.see('iOS 15.4 or Chrome 105');
    }
    await rider.screenshot('phone-not-started');
});

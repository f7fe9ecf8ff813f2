// Pickups that go wrong. A driver's phone dies, which the rider, a guest and the desk all see. The second
// driver has an old phone at home, and leaves with the rider without pressing Start.

import assert from 'node:assert/strict';
import { assertDocumented, choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { eventually, PLACES, scenario } from '../stage.mjs';

const { airport, hotel, museum } = PLACES;

await scenario({}, async (stage) => {
    await setPolicy(stage, PATIENT);
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const first = await openPhone(stage, dee, hotel);
    const rider = await openPhone(stage, ada, hotel);
    await first.click('Go online');
    await driveTo(stage, first, dee, hotel);
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', museum);
    await rider.click('Book');
    await first.click('Accept');
    await first.click('Navigate');
    await first.see('Navigate anyway');
    await first.audit('drive-navigate');
    await first.click('Close');
    await rider.see('Dee is on the way');
    await first.offline(true);

    const { active_booking_id: id } = await stage.api('GET', `/v1/riders/${ada.id}`);
    const { trip_id } = await stage.api('GET', `/v1/bookings/${id}`);
    const link = new URL((await stage.api('POST', `/v1/bookings/${id}/link`, {})).url, stage.url);
    const guest = await stage.browser({ width: 390, height: 844 });
    await guest.open(link.pathname + link.hash);
    await guest.see('Dee is on the way');
    const desk = await stage.browser();
    await desk.signIn('dispatcher');
    const eli = await stage.driver({ name: 'Eli Koski', vehicle: { plate: 'ELI-1' } });
    const home = await openPhone(stage, eli, airport);
    const second = await openPhone(stage, eli, hotel);
    await home.click('Go online');
    await home.see('You are online');
    await second.reload();
    await second.click('Use this phone');
    await home.see('Your position comes from another phone');
    await home.audit('drive-elsewhere');
    await driveTo(stage, second, eli, hotel);

    await rider.see('The car was last seen');
    await eventually('the cluster has lost the car', async () => {
        return (await stage.api('GET', `/v1/trips/${trip_id}`)).car_silent;
    });
    await rider.see(/The phone of Dee is silent[^]*Get another car/);
    assert.doesNotMatch(await rider.text('.lead'), /\d min/);
    await rider.audit('ride-silent');
    await guest.see('The phone of Dee is silent');
    await guest.audit('track-silent');
    await desk.see('silent for over a minute', '.job');
    await desk.keys('Alt+j');
    await desk.see(/([6-9]\d s|\d min) old/, '.chosen');
    await desk.audit('desk-silent');
    await rider.click('Get another car');
    await second.click('Accept');
    await rider.see(/Eli is on the way[^]*first car already/);
    await second.click('I have arrived');
    await second.see('Waiting for Ada');
    await driveTo(stage, second, eli, museum);
    await second.see('Is Ada in your car?');
    await second.audit('drive-not-started');
    await desk.see('has left the pickup without Start', '.job.late');

    // The first driver is in a dead zone, and has taken somebody in.
    await first.click('I have arrived');
    await first.click('Start the ride');
    await first.until(`Date.now() > ${Date.now() + 2_500}`);
    await first.offline(false);
    await first.see(/Drop off Ada[^]*cancelled while you had no connection/);
    await first.audit('drive-late-ride');
    await desk.see(/Waiting for the driver[^]*Car ABC-123 took this ride/);
    await desk.audit('desk-late-ride');

    for (const label of ['SOS', 'Alert silently', 'Close']) await rider.click(label);
    await desk.see('Do not tell the driver', '.job.emergency');
    await desk.audit('desk-emergency-row');
    await rider.gone('SOS is on');
    await assertDocumented(stage);
});

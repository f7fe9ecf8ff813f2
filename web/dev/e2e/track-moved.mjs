// The page of a tracking link follows a ride for later to the region that has taken over its city.

import { eventually, PLACES, scenario } from '../stage.mjs';

const HOUR_MS = 3_600_000;

await scenario({ secondRegion: true }, async (stage) => {
    const { second } = stage;
    const ada = await stage.rider();
    const own = { token: ada.token };
    const [pickup, destination] = [PLACES.hotel, PLACES.airport].map(({ lat, lng }) => ({ lat, lng }));
    const ride = { pickup, destination, pickup_at: new Date(Date.now() + 2 * HOUR_MS).toISOString() };
    const path = `/v1/bookings/${(await stage.api('POST', '/v1/bookings', ride, own)).booking_id}`;
    const link = await stage.api('POST', `${path}/link`, {}, own);

    const page = await stage.browser({ width: 390, height: 844 });
    await page.open(new URL(link.url, stage.url).href);
    await page.see('The ride is booked');

    await stage.copied(`/v1/riders/${ada.id}`);
    await second.api('POST', '/v1/regions/cities/1/take');
    await eventually('the booking has moved', async () => (await second.request('GET', path)).status === 200);
    await page.until(`location.origin === ${JSON.stringify(second.url)}`);
    await page.see('The ride is booked');
    await second.api('POST', `${path}/cancel`, {}, own);
    await page.see('cancelled');
});

// A rider gets from sign-up to a paid ride in WebKit, the engine of iPhones. It is a current
// version, and so proves nothing about old ones. It takes no screenshots, because the driver can
// hang in one.

import { choosePlace, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const settings = { channels: { sms: { countries: ['358'] } } };

/** Runs in the page, because WebKit's driver cannot set a position. */
function stubPosition({ lat, lng }) {
    const coords = { latitude: lat, longitude: lng, accuracy: 5, heading: null, speed: null };
    Geolocation.prototype.watchPosition = (found) => found({ coords, timestamp: Date.now() });
}

await scenario({ sms: true, payments: true, city: { country: 'FI' }, settings }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CARD'] });
    const dee = await stage.driver({ at: PLACES.hotel });
    await dee.online();

    const rider = await stage.browser({ webkit: true, width: 450, height: 900 });
    await rider.open('/ride/');
    await rider.fill('Mobile number', '040 555 0177');
    await rider.click('Send me a link');
    await rider.see('We have sent a link');
    await rider.open('about:blank');
    await rider.open(/http\S+/.exec(await stage.sms.to('+358405550177', /#join=/))[0]);
    await rider.fill('Your name', 'Noor Salo');
    await rider.run(`(${stubPosition})(...arguments)`, PLACES.hotel);
    await rider.click('Sign in');

    await rider.click('Where to?');
    await rider.see('Your route');
    await rider.run('history.back()');
    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', PLACES.hospital);
    await rider.click('Add a card');
    await rider.click('Save card');
    await rider.see('Visa 4242');
    await rider.click('Book');
    await rider.see('Finding your driver');
    await dee.serve();
    await rider.see('Paid by card');
});

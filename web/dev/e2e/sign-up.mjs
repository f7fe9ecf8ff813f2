// A stranger with a small phone gets from the firm's address to a paid ride, without the office.

import assert from 'node:assert/strict';
import { assertDocumented, choosePlace, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';

const seller = { name: 'Sampleton Cabs', phone: '+358 9 555 0100', terms_url: 'https://cabs.example/terms' };
const settings = { channels: { sms: { countries: ['358'] } } };
const FIRST_LOAD_BYTES_MAX = 133_000;
const PHONE = { width: 360, height: 740, at: PLACES.hotel };

await scenario({ sms: true, payments: true, city: { seller, country: 'FI' }, settings }, async (stage) => {
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CARD'] });
    const dee = await stage.driver({ at: PLACES.hotel });
    await dee.online();

    const rider = await stage.browser(PHONE);
    rider.allow(stage.payments);
    await rider.open('/ride/');
    await rider.see(/Sampleton Cabs[^]*Call \+358 9 555 0100/);
    const loaded = await rider.run(
        'return performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), 0)',
    );
    assert(loaded > 0 && loaded <= FIRST_LOAD_BYTES_MAX, `the form took ${loaded} bytes`);
    await rider.fill('Mobile number', '+44 7400 123456');
    await rider.click('Send me a link');
    await rider.see('We cannot send a text message to this number');
    await rider.audit('sign-up-number');
    await rider.fill('Mobile number', '040 555 0177');
    await rider.click('Send me a link');
    await rider.see('We have sent a link to 040 555 0177');
    await rider.screenshot('sign-up-sent');
    const [link] = /http\S+/.exec(await stage.sms.to('+358405550177', /#join=/));
    await rider.open(link);
    await rider.fill('Your name', 'Noor Salo');
    await rider.audit('sign-up-name');
    await rider.click('Sign in');
    await rider.see('Hello, Noor');

    await rider.click('Where to?');
    await choosePlace(rider, 'Destination', PLACES.hospital);
    await rider.see('Terms');
    await rider.click('Add a card');
    await rider.click('Save card');
    await rider.see('Visa 4242');
    // No car of this firm takes shared rides.
    await rider.gone('Shared');
    await rider.screenshot('sign-up-prices');
    await rider.click('Book');
    await dee.serve();
    await rider.see('Paid by card');

    // The link leads its owner back to the page, and nobody else into it.
    await rider.open('about:blank');
    await rider.open(link);
    await rider.see('Paid by card');
    assert.equal(await rider.run('return document.querySelector(".session")'), null);

    // Safari has deleted the page's storage. The cookie restores the login, also behind the old link.
    const evict = async (path) => {
        await rider.run('localStorage.clear()');
        await rider.open('about:blank');
        await rider.open(path);
    };
    await evict('/ride/');
    await rider.see('Paid by card');
    await evict(link);
    await rider.click('Stay signed in as Noor Salo');
    await rider.see('Paid by card');

    // Each page has its own cookie.
    const invitation = await stage.api('POST', '/v1/invitations', { person: dee.id, reveal: true });
    await rider.open(invitation.link);
    await rider.click('Sign in');
    await rider.until('document.querySelector("button.sos")');
    await evict('/drive/');
    await rider.until('document.querySelector("button.sos") && !document.querySelector(".session")');

    // On a new phone, the name and the card's digits open the same record, and sign the old phone out.
    const next = await stage.browser(PHONE);
    await stage.api('POST', '/v1/sign-up', { phone: '040 555 0177' });
    await next.open(/http\S+/.exec(await stage.sms.to('+358405550177', /#join=/))[0]);
    const answer = async (label, text, response) => {
        await next.fill(label, text);
        await next.click('Sign in');
        await next.see(response);
    };
    await answer('Your name', 'Nora', /used with us before[^]*I am new here[^]*Call \+358/);
    await next.audit('sign-up-other-name');
    await answer('Your name', 'noor', 'enter its last four digits');
    await next.audit('sign-up-digits');
    await answer('Last four digits', '1234', 'These digits do not match');
    await answer('Last four digits', '4242', 'Hello, Noor');
    await evict('/ride/');
    await rider.see('Mobile number');
    assert.doesNotMatch(await rider.run('return document.cookie'), /hansom-rider/);

    await rider.open(link);
    await rider.fill('Your name', 'Eve');
    await rider.click('Sign in');
    await rider.see('This link has expired');
    await rider.click('Back');
    await rider.see('Mobile number');

    // A caller who waits for a car finds that ride, and gets their name.
    const caller = await stage.rider({ name: 'Caller 0188', phone: '040 555 0188' });
    const [pickup, destination] = [PLACES.hotel, PLACES.museum].map(({ lat, lng }) => ({ lat, lng }));
    const ride = { pickup, destination, vehicle_type: 'SEDAN', payment_method: 'CASH' };
    await setPolicy(stage, { ...PATIENT, payment_methods: ['CASH'] });
    await stage.api('POST', '/v1/bookings', ride, caller);
    await rider.fill('Mobile number', caller.phone);
    await rider.click('Send me a link');
    await rider.open(/http\S+/.exec(await stage.sms.to('+358405550188', /#join=/))[0]);
    await rider.fill('Your name', 'Tom Lee');
    await rider.click('Sign in');
    await rider.see('Finding your driver');
    assert.equal((await stage.api('GET', `/v1/riders/${caller.id}`)).name, 'Tom Lee');
    await assertDocumented(stage);
});

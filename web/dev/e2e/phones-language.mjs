// The three pages name the firm, follow the city's clock, and speak the phone's language: first the built-in
// Portuguese, and then a pseudo-language without Latin letters, in which any English would stand out.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { choosePlace, driveTo, openPhone, PATIENT, setPolicy } from '../phones.mjs';
import { PLACES, scenario } from '../stage.mjs';
import { townOsm } from '../town.mjs';

const { hotel, hospital } = PLACES;
const seller = { name: 'Táxis Amieiro do Norte, Lda.', phone: '+351 220 000 000' };
const city = { seller, languages: ['pt'], time_zone: 'Europe/Lisbon', currency: 'IDR' };
/** Greek has no texts, until the pseudo-language takes its tag. */
const PHONE = { language: 'el,pt-PT', width: 360, height: 740 };
const PORTUGUESE = JSON.parse(readFileSync(new URL('../../texts/pt.json', import.meta.url), 'utf8'));
const MARKUP = '</script><b>';
const greek = (letter) => String.fromCharCode(0x3b1 + parseInt(letter, 36) - 10);
const pseudo = (text) => text.replace(/\{\w+\}|[a-z]/gi, (it) => (it.length > 1 ? it : greek(it)));

const wordsIn = (text) => text.replace(/trp_\w+/g, '').match(/\p{Script=Latin}+/gu) ?? [];
const mapNames = [...townOsm().matchAll(/k="name" v="(.*?)"/g)].map(([, name]) => name);
/** Names and initials of people, places and the car, and the symbols of units. */
const DATA = wordsIn(
    `${mapNames} ${seller.name} ${MARKUP} Ada Lind Dee Virta Grey Skoda Octavia ABC A D IDR km m min s`,
);

/** Collects all that the page shows or reads aloud from now on, also for a moment. */
const COLLECT = `window.shown = new Set();
    const collect = () => {
        shown.add(document.body.innerText).add(document.title);
        for (const name of ['aria-label', 'aria-description', 'placeholder', 'title'])
            for (const it of document.querySelectorAll('[' + name + ']')) shown.add(it.getAttribute(name));
    };
    collect();
    new MutationObserver(collect).observe(document.body, { subtree: true, childList: true, characterData: true });`;
const CUT_OFF = `return [...document.querySelectorAll('.btn, .total, .price, .end, .eta, h1, td')]
    .filter((it) => it.scrollWidth > it.clientWidth + 1 || it.getBoundingClientRect().right > innerWidth)
    .map((it) => it.innerText)`;

await scenario({ city, sms: true }, async (stage) => {
    const { tariff } = (await stage.api('GET', '/v1/policy')).policy;
    await setPolicy(stage, {
        ...PATIENT,
        payment_methods: ['CASH'],
        tariff: { ...tariff, base_minor: 98_765_400 },
    });
    const [ada, dee] = [await stage.rider(), await stage.driver()];
    const driver = await openPhone(stage, dee, hotel, PHONE);
    const rider = await openPhone(stage, ada, hotel, PHONE);
    const guest = await stage.browser(PHONE);
    const pages = [driver, rider, guest];
    async function track(booking) {
        await guest.open('about:blank');
        await guest.open((await stage.api('POST', `/v1/bookings/${booking}/link`)).url);
    }

    /** Takes a ride. `t` translates a text, and `look` examines a page. */
    async function ride(t, look) {
        const press = async (page, ...labels) => {
            for (const label of labels) await page.click(t(label));
        };
        await press(driver, 'Go online');
        await driveTo(stage, driver, dee, hotel);
        await look(driver, 'online');
        await look(rider, 'home');
        await press(rider, 'Where to?');
        await choosePlace(rider, t('Destination'), hospital);
        const book = t('Book {car}').replace('{car}', t('Car'));
        await rider.see(book);
        await look(rider, 'prices');
        await rider.click(book);
        await driver.see(t('Accept'));
        await look(driver, 'offer');
        await track((await stage.api('GET', `/v1/riders/${ada.id}`)).active_booking_id);
        await guest.run(COLLECT);
        await press(driver, 'Accept');
        for (const page of [rider, guest]) await page.see('ABC-123');
        for (const [n, page] of pages.entries()) {
            await page.see(`${seller.name}\n${t('Call the office')}`, 'a[href="tel:+351220000000"]');
            await look(page, `coming-${n}`);
        }
        await press(driver, 'I have arrived', 'Start the ride');
        await rider.see(t('On your way'));
        await driveTo(stage, driver, dee, hospital);
        await press(driver, 'End the ride', 'Confirm');
        await driver.see(t('Cash received'));
        await look(driver, 'cash');
        await press(driver, 'Cash received', 'Done', 'Go offline', 'Statement');
        await driver.see(t('You owe the firm'));
        await look(driver, 'statement');
        await look(rider, 'end');
        await press(rider, 'Receipt');
        await rider.see(t('Base fare'));
        await look(rider, 'receipt');
        await press(rider, 'Close', 'Done', 'SOS');
        await look(rider, 'sos');
        for (const page of [driver, rider]) await press(page, 'Close', 'Menu');
        await look(driver, 'menu');
        await guest.see(t('The ride has ended'));
    }

    async function look(page, name) {
        await page.screenshot(`language-${name}`);
        assert.deepEqual(await page.run(CUT_OFF), [], name);
    }
    await ride((text) => PORTUGUESE[text], look);
    assert.equal(await rider.run('return document.documentElement.lang'), 'pt-PT');
    await stage.sms.to(ada.phone, /^Táxis Amieiro do Norte, Lda\.: Dee.* vai a caminho/);

    const entries = Object.keys(PORTUGUESE).map((text) => [`page.${text}`, pseudo(text)]);
    await stage.document('texts.el', () => ({
        ...Object.fromEntries(entries),
        'page.Hello, {name}': MARKUP,
    }));
    for (const page of [driver, rider]) {
        await page.reload();
        await page.see(seller.name);
        await page.run(COLLECT);
    }
    await rider.see(MARKUP, 'h1');
    await ride(pseudo, () => {});
    for (const page of pages) {
        const words = new Set(wordsIn(await page.run('return [...shown].join(" ")')));
        assert(words.has('Amieiro'));
        assert.deepEqual(
            [...words].filter((word) => !DATA.includes(word)),
            [],
        );
    }

    // A text that a language lacks is English, and a browser in Tokyo shows the time of Lisbon.
    await stage.document('texts.el', () => ({ 'page.Menu': pseudo('Menu') }));
    const day = new Date(Date.now() + 2 * 86_400_000).toISOString().slice(0, 10);
    const [pickup, destination] = [hotel, hospital].map(({ lat, lng }) => ({ lat, lng }));
    const later = { pickup, destination, pickup_at: `${day}T09:30` };
    const { booking_id } = await stage.api('POST', '/v1/bookings', later, { token: ada.token });
    await guest.tool('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Tokyo' });
    await track(booking_id);
    await guest.see(/Pickup: .*9:30.*local time/);
    assert.equal(await guest.run('return new Date().getTimezoneOffset()'), -540);
});

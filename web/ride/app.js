// The rider's page: its start, its first screen, its menu, and what follows from each command.

import { config, request } from '../api.js';
import { h } from '../dom.js';
import { accountRows, emergencyContacts, me, readContacts, startAccount } from '../phone/account.js';
import { send, startCommands } from '../phone/commands.js';
import { emergency, Incident } from '../phone/incident.js';
import { background, call, codeOf, network } from '../phone/network.js';
import { office } from '../phone/office.js';
import { actions, button, firstName, icon, lead, note, roundButton, row, rows } from '../phone/parts.js';
import { here, located, point } from '../phone/position.js';
import { emergencyButton } from '../phone/safety.js';
import { complain, mount, openPanel, render, say } from '../phone/shell.js';
import { t } from '../texts.js';
import { Url, url } from '../url.js';
import { syncHistory } from './back.js';
import { bookedRide, draft, prices, readPrices, setDraft, startDraft } from './draft.js';
import { cancel, carOf, journeyScreen } from './following.js';
import { bookingRow, openHistory } from './history.js';
import { follow, isOpen, journey, readJourney, startJourney, take } from './journey.js';
import { editPlaces, placesScreen, recentPlaces } from './places.js';
import { askParcel, askTime, pricesScreen } from './prices.js';
import {
    billNotes,
    cardName,
    hasManyRides,
    olderBookings,
    openWallet,
    readRider,
    rider,
    riderChanges,
    startRider,
    takePayment,
} from './rider.js';

/** @import { Command } from '../phone/commands.js' */
/** @import { Screen } from '../phone/shell.js' */
/** @import { LatLng, SosCaller } from '../dev/types' */

/** How often the first screen reads the free cars and the rider's bookings, in milliseconds. */
const HOME_MS = 10_000;

/** Free cars, each within 200 m of its real place. @type {LatLng[]} */
let cars = [];
/** In `localStorage`: when a free car last took parcels. That counts for a month, because all may be busy. */
const PARCELS_SEEN_AT = 'hansom.ride.parcels';
const takesParcels = () =>
    !here.last || Date.now() - Number(localStorage.getItem(PARCELS_SEEN_AT)) < 30 * 86_400_000;
let askedForParcelsAt = 0;

/** Asks whether a car takes parcels, once a minute until one does. @param {LatLng} at */
async function askForParcels({ lat, lng }) {
    if (takesParcels() || !cars.length || Date.now() - askedForParcelsAt < 60_000) return;
    askedForParcelsAt = Date.now();
    const isTaken = await call('GET', url('/v1/cars', { lat, lng, parcels: true })).then(
        (found) => found.cars.length > 0,
        () => false,
    );
    if (isTaken) localStorage.setItem(PARCELS_SEEN_AT, String(Date.now()));
    render();
}

const readCars = background(async () => {
    if (here.last)
        ({ cars } = await call('GET', url('/v1/cars', { lat: here.last.lat, lng: here.last.lng })));
    render();
    if (here.last) await askForParcels(here.last);
});

/** @returns {Screen} */
function homeScreen() {
    const places = [null, null];
    const later = () => askTime().then((pickup_at) => pickup_at && editPlaces({ places, pickup_at }));
    const parcel = () => askParcel().then((delivery) => delivery && editPlaces({ places, delivery }));
    const open = rider.bookings.filter(isOpen);
    const recent = recentPlaces().slice(0, open.length ? 0 : 2);
    return {
        name: 'home',
        scene: {
            pins: here.last ? [{ ...point(here.last), kind: 'me' }] : [],
            cars: cars.map((car) => ({ ...point(car), id: `${car.lat},${car.lng}` })),
        },
        frame: [here.last, cars[0]],
        sheet: [
            lead(t('Hello, {name}', { name: firstName(rider.record?.name ?? me.name) })),
            billNotes(),
            button([icon('search'), t('Where to?')], () => editPlaces({ places }), 'where'),
            actions(
                button([icon('clock'), t('Ride later')], later),
                takesParcels() && button([icon('box'), t('Send a parcel')], parcel),
            ),
            open.length > 0 && h('div', h('h2', t('Upcoming')), rows(...open.map(bookingRow))),
            recent.length > 0 &&
                rows(
                    ...recent.map((to) =>
                        row({
                            icon: 'pin',
                            title: to.address,
                            onclick: () => editPlaces({ places: [null, to] }),
                        }),
                    ),
                ),
            olderBookings.isMissing && note(t('Your earlier rides cannot be loaded just now.')),
        ],
    };
}

function screen() {
    const isChanging = journey && draft?.replaces === journey.booking.booking_id;
    const isTooLate = isChanging && journey?.booking.status !== 'SCHEDULED';
    if (isTooLate) queueMicrotask(() => void setDraft(null));
    if (draft && (!journey || draft.change || (isChanging && !isTooLate)))
        return draft.step === 'places' ? placesScreen(draft) : pricesScreen(draft);
    return journey ? journeyScreen(journey, caller) : homeScreen();
}

/** @returns {SosCaller} */
function caller() {
    const { name, phone } = rider.record ?? { name: me.name };
    const trip = journey?.trip;
    const ride = trip && {
        trip_id: trip.trip_id,
        other_name: trip.driver.name,
        plate: trip.driver.vehicle.plate,
        vehicle: carOf(trip),
        destination: trip.destination.address,
    };
    return {
        name,
        phone: phone ?? undefined,
        language: navigator.language,
        contacts: emergencyContacts(),
        ...ride,
    };
}

function openMenu() {
    openPanel(rider.record?.name ?? me.name, () => [
        rows(
            row({ icon: 'receipt', title: t('Your rides'), onclick: openHistory }),
            row({ icon: 'card', title: t('Payment'), detail: cardName(), onclick: openWallet }),
            ...accountRows(),
        ),
    ]);
}

/** @param {Command} command @param {any} response */
async function applied({ name }, response) {
    if (name === 'book') await follow(response, bookedRide);
    if (name === 'cancel') take({ booking: response });
    if (name === 'another-car') readJourney();
    // The stream may have brought this change already, and a newer price with it.
    if (name === 'stops' && response.stops_version !== journey?.trip?.stops_version) take({ trip: response });
    if (name === 'book' || name === 'stops') await setDraft(null);
    if (name === 'card') rider.record = response;
    if (name === 'objection' || name === 'late-tip') await takePayment(response);
    if (name === 'unshare') say(t('Earlier links no longer work.'));
    if (name === 'safety' && response.incident_id && !emergency.open) new Incident(response.incident_id, 1);
    if (name === 'contacts') readContacts();
    if (!['rating', 'tip', 'stops'].includes(name)) readRider();
}

/** @param {Command} command @param {unknown} refusal */
async function refused({ name, path, body }, refusal) {
    // During a rolling upgrade, a node of the previous release knows no bound for the fee.
    if (name === 'cancel' && codeOf(refusal) === 'BAD_REQUEST' && 'max_fee_minor' in Object(body))
        return void setTimeout(() => void send(name, 'POST', new Url(path)), 1_000);
    if (codeOf(refusal) === 'PRICE_NOT_ACCEPTED') {
        say(t('The price has changed, so nothing was done.'));
        if (name === 'cancel' && journey) cancel(journey).catch(complain);
        return readJourney();
    }
    if (name === 'another-car' && codeOf(refusal) === 'WAIT_LONGER') say(t('Your driver is still coming.'));
    else complain(refusal);
    if (name === 'stops') await setDraft(null);
    readPrices();
    readRider();
    readJourney();
}

const isUnderWay = () => ['PENDING', 'ASSIGNED'].includes(journey?.booking.status ?? '');

/** Shows a ride that began elsewhere: at the desk, on another phone, or at its scheduled time. */
function followActive() {
    const active = rider.bookings.find(({ booking_id }) => booking_id === rider.record?.active_booking_id);
    if (!active || !isOpen(active) || hasManyRides() || isUnderWay()) return;
    // A car that comes takes the screen from an old ride, and from a draft, which returns afterwards.
    const isNew = active.status === 'ASSIGNED' && active.booking_id !== journey?.booking.booking_id;
    if (isNew || (!journey && !draft)) void follow(active);
}

function refreshHome() {
    if (document.hidden || isUnderWay()) return;
    readRider();
    if (!journey && !draft) readCars();
}

/** A cluster without tokens, such as the demo, registers its visitors. */
const guest = async () => (await request('POST', url('/v1/riders'), { body: { name: 'Visitor' } })).rider_id;

await startAccount({ title: 'Hansom', guest, signsUp: true });
await startDraft();
await startJourney();
await startCommands({ applied, refused });
await startRider();
if (config.visitor?.ride && !(journey && isOpen(journey.booking))) {
    await follow(null);
    await setDraft({ step: 'prices', places: config.visitor.ride, method: 'CASH' });
}
riderChanges.addEventListener('change', followActive);
network.addEventListener('move', readRider);
document.addEventListener('visibilitychange', refreshHome);
void located.then(readCars);
setInterval(refreshHome, HOME_MS);
mount({
    screen() {
        const shown = screen();
        syncHistory(shown);
        return shown;
    },
    bar: () => [
        roundButton('menu', t('Menu'), openMenu),
        office((prices.quotes ?? journey?.booking ?? rider.bookings[0])?.city_id),
        emergencyButton(caller),
    ],
});

// A passenger hails the car. The page books the ride, accepts its offer, and starts it.

import { h } from '../dom.js';
import { me } from '../phone/account.js';
import { isPending, send } from '../phone/commands.js';
import { button } from '../phone/parts.js';
import { ask, say } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { start } from './job.js';
import { offer, readShift, save, shift, stream } from './shift.js';

/** @import { Command } from '../phone/commands.js' */

/** How long the cluster keeps a hail for its driver, in milliseconds. After that, the car is elsewhere. */
const HAIL_MS = 15_000;

/** The last offer that the page has accepted by itself. */
let accepted = '';

export function hailButton() {
    const effect = () => [h('p', t('The fare counts from here. You get no offers until the ride ends.'))];
    const hail = async () =>
        (await ask(t('Street ride'), effect, t('Start the ride'))) &&
        send('hail', 'POST', me.path.join('/hails'), {}, HAIL_MS);
    const waits = isPending('hail') || !!shift.hail;
    return button(waits ? t('Sending…') : t('Street ride'), hail, 'main', { disabled: waits });
}

/** Returns true if the open offer is that of the driver's own hail, or may turn out to be. */
export const isOwnOffer = () => isPending('hail') || (!!offer && offer.booking_id === shift.hail?.booking_id);

/** Accepts the offer of the hail once it is there, or gives up waiting for it. */
export function followHail() {
    const { hail } = shift;
    if (!hail || isPending('accept')) return;
    if (offer?.booking_id === hail.booking_id && offer.offer_id !== accepted) {
        accepted = offer.offer_id;
        void send('accept', 'POST', url('/v1/trips/accept'), { offer_id: offer.offer_id });
    } else if (Date.now() > hail.until_ms) {
        delete shift.hail;
        void save();
        if (!shift.jobs.length) say(t('The street ride has not started. Try again.'));
    }
}

/** Takes the response to a command. @param {Command} command @param {any} response */
export async function continueHail({ name }, response) {
    if (name === 'hail') {
        shift.hail = { booking_id: response.booking_id, until_ms: Date.now() + HAIL_MS };
        if (!stream.isLive) setTimeout(readShift, 1_000);
    } else if (name === 'accept' && response.booking_id === shift.hail?.booking_id) {
        delete shift.hail;
        await start(response);
    }
}

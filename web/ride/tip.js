// Tips. One during the ride is charged with the fare, and one after the ride is a payment of its own.

import { h } from '../dom.js';
import { money } from '../format.js';
import { isPending, send } from '../phone/commands.js';
import { button, icon, row, rows } from '../phone/parts.js';
import { closePanel, openPanel } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { cardName, rider } from './rider.js';

/** @import { Receipt, Trip } from '../dev/types' */

/** The tips to choose from, in percent of the price. */
const TIPS = [5, 10, 15, 20];
/** How long after a ride a tip can be added, in milliseconds. */
const TIPPABLE_MS = 86_400_000;

/**
 * A tip is a multiple of ten minor units, which all currencies can be charged in.
 * @param {number} price_minor
 */
const tipsFor = (price_minor) =>
    [...new Set(TIPS.map((percent) => 10 * Math.round((price_minor * percent) / 1_000)))].filter(Boolean);

/** @param {string} text @param {Parameters<typeof row>[0][]} options */
const openTips = (text, options) =>
    openPanel(t('Add a tip'), () => [h('p', { class: 'muted' }, text), rows(...options.map(row))]);

/** @param {Trip} trip under way */
export function askTip({ booking_id, estimated_fare_minor, fixed_minor, tip_minor, currency }) {
    const path = url('/v1/bookings/{id}', { id: booking_id });
    const options = [0, ...tipsFor(fixed_minor ?? estimated_fare_minor)].map((minor) => ({
        title: minor ? money(minor, currency) : t('No tip'),
        chosen: minor === (tip_minor ?? 0),
        onclick: () => send('tip', 'PATCH', path, { tip_minor: minor || null }).then(closePanel),
    }));
    openTips(t('All of it goes to your driver. You can change it until the ride ends.'), options);
}

/**
 * Returns the button for a tip after the ride, while that is possible.
 * @param {Trip | Receipt} ride
 * @param {number} ended_at_ms
 */
export function lateTipButton({ trip_id, payment_id, payment_method, fare, currency }, ended_at_ms) {
    const source = payment_method === 'WALLET' ? t('Wallet') : cardName();
    const isClosed = Date.now() - ended_at_ms > TIPPABLE_MS || rider.tip?.trip_id === trip_id;
    if (!fare || !payment_id || !source || isClosed) return null;
    const path = url('/v1/trips/{id}/tip', { id: trip_id });
    const options = tipsFor(fare.subtotal_minor + fare.tax_minor).map((amount_minor) => ({
        title: money(amount_minor, currency),
        end: source,
        onclick: () => send('late-tip', 'POST', path, { amount_minor }).then(closePanel),
    }));
    const open = () => openTips(t('All of it goes to your driver. It is charged at once.'), options);
    return button([icon('cash'), t('Add a tip')], open, '', { disabled: isPending('late-tip') });
}

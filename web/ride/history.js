// The rider's past bookings, and their receipts.

import { money } from '../format.js';
import { me } from '../phone/account.js';
import { patiently } from '../phone/network.js';
import { button, dotted, nameOf, row, rows, when } from '../phone/parts.js';
import { closePanel, openPages, openWhenRead } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { follow, isOpen } from './journey.js';
import { pay } from './rider.js';
import { lateTipButton } from './tip.js';

/** @import { Booking } from '../dev/types' */

/** @type {Record<string, string>} */
const STATES = {
    SCHEDULED: t('Scheduled'),
    PENDING: t('Finding a driver'),
    ASSIGNED: t('Under way'),
    CANCELLED: t('Cancelled'),
    REQUEST_EXPIRED: t('No driver found'),
};

/** @param {string} payment of a tip */
const payButton = (payment) => button(t('Pay the tip'), () => pay(payment).then(closePanel));

/** @param {string} trip */
export function openReceipt(trip) {
    const reading = patiently('GET', url('/v1/trips/{id}/receipt', { id: trip }));
    // Few visits need this module, so the page starts without it.
    openWhenRead(
        t('Receipt'),
        Promise.all([reading, import('../receipt.js')]),
        ([receipt, { receiptView }]) => [
            receiptView(receipt),
            !receipt.late_tip && lateTipButton(receipt, receipt.ended_at_ms),
            receipt.late_tip?.status === 'FAILED' && payButton(receipt.late_tip.payment_id),
            button(t('Print or save'), () => print()),
        ],
    );
}

/** A line that leads to the booking while it is open, and later to its receipt. @param {Booking} booking */
export function bookingRow(booking) {
    const { status, trip_id, total_minor, currency, pickup_at_ms } = booking;
    const resume = () => follow(booking).then(closePanel);
    return row({
        icon: booking.delivery ? 'box' : status === 'SCHEDULED' ? 'clock' : 'car',
        title: nameOf(booking.destination),
        detail: dotted(when(pickup_at_ms ?? booking.created_at_ms, booking.time_zone), STATES[status]),
        end: !!total_minor && money(total_minor, currency),
        onclick: isOpen(booking) ? resume : trip_id ? () => openReceipt(trip_id) : undefined,
    });
}

export function openHistory() {
    openPages(t('Your rides'), me.path.join('/bookings'), (pages) => {
        /** @type {Booking[]} */
        const bookings = pages.flatMap((page) => page.bookings);
        return [
            bookings.length
                ? rows(...bookings.filter((it) => !it.replaced_by).map(bookingRow))
                : t('You have no rides yet.'),
        ];
    });
}

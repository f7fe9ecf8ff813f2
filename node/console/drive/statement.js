// The driver's statement: what the firm owes them or they owe the firm, and each entry that led there.

import { h } from '../dom.js';
import { money } from '../format.js';
import { me } from '../phone/account.js';
import { dotted, METHODS, row, rows, when } from '../phone/parts.js';
import { openPages } from '../phone/shell.js';
import { url } from '../url.js';

/** @import { Statement } from '../dev/types' */

/** @type {Record<string, string>} */
const KINDS = {
    RIDE: 'Ride',
    CREDIT: 'Credit',
    DEBIT: 'Deduction',
    PAYOUT: 'Paid out to you',
    DEPOSIT: 'Paid in by you',
    RELEASE: 'Earnings released',
    WITHHOLD: 'Earnings withheld',
};

/** @param {Statement['balances'][number]} balance */
function balanceView({ balance_minor, held_minor, currency }) {
    const held = !!held_minor && `${money(held_minor, currency)} is held`;
    const detail = dotted(balance_minor < 0 ? 'You owe the firm' : 'The firm owes you', held);
    return h(
        'p',
        { class: 'total' },
        h('strong', money(Math.abs(balance_minor), currency)),
        h('span', { class: 'muted' }, detail),
    );
}

/** @param {Statement['entries'][number]} entry @param {string} zone */
function entryRow(
    { kind, at_ms, payment_method, total_minor, driver_minor, reason, change_minor, balance_minor, currency },
    zone,
) {
    const change = `${change_minor > 0 ? '+' : ''}${money(change_minor, currency)}`;
    return row({
        title: dotted(
            KINDS[kind] ?? kind,
            METHODS[payment_method ?? ''],
            !!total_minor && money(total_minor, currency),
        ),
        detail: dotted(
            when(at_ms, zone),
            !!driver_minor && `earned ${money(driver_minor, currency)}`,
            reason,
        ),
        end: h('span', h('strong', change), h('span', { class: 'muted' }, money(balance_minor, currency))),
    });
}

export function openStatement() {
    openPages('Statement', url`${me.path}/statement`, (/** @type {Statement[]} */ pages) => {
        const entries = pages.flatMap(({ entries, time_zone }) =>
            entries.map((entry) => entryRow(entry, time_zone)),
        );
        if (!entries.length) return [h('p', 'Your rides and payouts will be listed here.')];
        return [
            ...(pages[0]?.balances ?? []).map(balanceView),
            rows(...entries),
            h(
                'p',
                { class: 'muted' },
                "You keep the cash of a ride, so your balance falls by the firm's share of it.",
            ),
        ];
    });
}

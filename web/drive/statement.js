// The driver's statement: what the firm owes them or they owe the firm, and each entry that led there.

import { h } from '../dom.js';
import { money } from '../format.js';
import { me } from '../phone/account.js';
import { dotted, METHODS, row, rows, total, when } from '../phone/parts.js';
import { openPages } from '../phone/shell.js';
import { t } from '../texts.js';

/** @import { Statement } from '../dev/types' */

/** @type {Record<string, string>} */
const KINDS = {
    RIDE: t('Ride'),
    CREDIT: t('Credit'),
    DEBIT: t('Deduction'),
    PAYOUT: t('Paid out to you'),
    DEPOSIT: t('Paid in by you'),
    RELEASE: t('Earnings released'),
    WITHHOLD: t('Earnings withheld'),
    REDUCTION: t('Reduced by the office'),
    TIP: t('Tip after the ride'),
    RAISE: t('Added later'),
    LATE_RIDE: t('Ride after a cancellation'),
    CASH_KEPT: t('Cash that you have'),
    REVERSAL: t('Billed twice'),
};

/** @param {Statement['balances'][number]} balance */
function balanceView({ balance_minor, held_minor, currency }) {
    const held =
        !!held_minor &&
        t('{amount} is held until the fares are collected', { amount: money(held_minor, currency) });
    const detail = dotted(balance_minor < 0 ? t('You owe the firm') : t('The firm owes you'), held);
    return total(money(Math.abs(balance_minor), currency), detail);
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
            !!driver_minor && t('earned {amount}', { amount: money(driver_minor, currency) }),
            reason,
        ),
        end: h('span', h('strong', change), h('span', { class: 'muted' }, money(balance_minor, currency))),
    });
}

export function openStatement() {
    openPages(t('Statement'), me.path.join('/statement'), (/** @type {Statement[]} */ pages) => {
        const entries = pages.flatMap(({ entries, time_zone }) =>
            entries.map((entry) => entryRow(entry, time_zone)),
        );
        if (!entries.length) return [h('p', t('Your rides and payouts will be listed here.'))];
        return [
            ...(pages[0]?.balances ?? []).map(balanceView),
            rows(...entries),
            h(
                'p',
                { class: 'muted' },
                t("You keep the cash of a ride, so your balance falls by the firm's share of it."),
            ),
        ];
    });
}

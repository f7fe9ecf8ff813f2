// The driver's statement: what the firm owes them or they owe the firm, and each entry that led there.

import { h } from '../dom.js';
import { money } from '../format.js';
import { me } from '../phone/account.js';
import { patiently } from '../phone/network.js';
import { city, dotted, METHODS, row, rows, total, when } from '../phone/parts.js';
import { openPages, render } from '../phone/shell.js';
import { t } from '../texts.js';
import { DAY_MS, local } from '../zones.js';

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
    SPONSOR: t('Paid by a sponsor'),
    CASH_KEPT: t('Cash that you have'),
    REVERSAL: t('Billed twice'),
};

/** The entries that change what rides have earned, after their end. */
const EARNINGS = ['TIP', 'RAISE', 'LATE_RIDE', 'SPONSOR', 'REDUCTION', 'WITHHOLD'];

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
    {
        kind,
        is_fee,
        at_ms,
        payment_method,
        total_minor,
        driver_minor,
        reason,
        change_minor,
        balance_minor,
        currency,
    },
    zone,
) {
    const change = `${change_minor > 0 ? '+' : ''}${money(change_minor, currency)}`;
    return row({
        title: dotted(
            is_fee ? t('Cancellation fee') : KINDS[kind],
            METHODS[payment_method ?? ''],
            !!total_minor && money(total_minor, currency),
        ),
        detail: dotted(
            when(at_ms, zone),
            !!driver_minor && t('earned {amount}', { amount: money(driver_minor, currency) }),
            reason?.replace(/ of trp_\w+$/, ''),
        ),
        end: h('span', h('strong', change), h('span', { class: 'muted' }, money(balance_minor, currency))),
    });
}

/** Returns the rows with the rides and the earnings of today, and of the week since Monday. */
async function readEarnings() {
    const dayOf = (/** @type {number} */ ms) => local(ms, city.time_zone ?? 'UTC').slice(0, 10);
    const today = new Date(dayOf(Date.now()));
    const monday = new Date(today.getTime() - ((today.getUTCDay() + 6) % 7) * DAY_MS)
        .toISOString()
        .slice(0, 10);
    const path = me.path.join('/statement', { from: monday, limit: 50 });
    /** @type {Statement['entries']} */
    const week = [];
    for (let cursor = ''; ;) {
        /** @type {Statement} */
        const page = await patiently('GET', path.after(cursor));
        week.push(...page.entries);
        if (!(cursor = page.next_cursor ?? '')) break;
    }
    const sumRow = (/** @type {string} */ title, /** @type {Statement['entries']} */ all) => {
        const currency = week[0]?.currency ?? city.currency;
        const own = all.filter((entry) => entry.currency === currency);
        const count = own.filter(({ kind, is_fee }) => kind.endsWith('RIDE') && !is_fee).length;
        const minor = own.reduce(
            (sum, it) => sum + (it.driver_minor ?? (EARNINGS.includes(it.kind) ? it.change_minor : 0)),
            0,
        );
        const detail = count === 1 ? t('1 ride') : t('{count} rides', { count });
        return row({ title, detail, end: h('strong', money(minor, currency)) });
    };
    const ofToday = week.filter(({ at_ms }) => dayOf(at_ms) === dayOf(Date.now()));
    return () => rows(sumRow(t('Earned today'), ofToday), sumRow(t('Earned this week'), week));
}

export function openStatement() {
    /** @type {(() => HTMLElement) | undefined} */
    let earnings;
    // The list below says why, if nothing can be read.
    readEarnings()
        .then((view) => (earnings = view))
        .then(render, () => {});
    openPages(t('Statement'), me.path.join('/statement'), (/** @type {Statement[]} */ pages) => {
        const entries = pages.flatMap(({ entries, time_zone }) =>
            entries.map((entry) => entryRow(entry, time_zone)),
        );
        if (!entries.length) return [h('p', t('Your rides and payouts will be listed here.'))];
        return [
            h('div', { key: 'earnings' }, earnings?.()),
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

// The emergency button and its panel.

import { h } from '../dom.js';
import { duration } from '../format.js';
import { t } from '../texts.js';
import { emergency, Incident } from './incident.js';
import { button, city, field, icon, note, warning } from './parts.js';
import { bestFix, here } from './position.js';
import { ask, openPanel, render } from './shell.js';

/** @import { SosCaller } from '../dev/types' */

export const EMERGENCY = t('Emergency');

/**
 * The button for the bar. After a silent alert it looks as before, because the other person may see it.
 * @param {() => SosCaller} caller what the page knows of the person and their ride
 */
export const emergencyButton = (caller) =>
    button(
        [icon('shield'), emergency.open?.isLoud ? t('SOS is on') : t('SOS')],
        () => openEmergency(caller),
        emergency.open?.isLoud ? 'sos raised' : 'sos',
    );

/** @param {() => SosCaller} caller */
export function openEmergency(caller) {
    /** @param {boolean} silent true if support must not call */
    function raise(silent) {
        void (emergency.open ?? new Incident()).add({ raised: { ...bestFix(), silent, caller: caller() } });
        render();
    }
    async function write() {
        const fields = () => [field(t('What is happening?'), 'text', { required: true, maxlength: 500 })];
        const answer = await ask(t('Message to support'), fields, t('Send'));
        if (answer) void emergency.open?.add({ note: answer.text });
        openEmergency(caller);
    }
    openPanel(EMERGENCY, () => {
        const { open, settings } = emergency;
        const number = city.emergency_number || settings.dial;
        const dial = { class: 'btn main bad', href: `tel:${number}`, onclick: () => raise(false) };
        return [
            h(
                'div',
                { role: 'status' },
                open
                    ? statusOf(open)
                    : h('p', t('Both buttons alert our support team, and show them where you are.')),
            ),
            h('a', dial, icon('phone'), t('Call {number}', { number })),
            (!open || open.isSafe) && button(t('Alert silently'), () => raise(true)),
            open?.isCutOff && textLink(caller()),
            open && button(t('Write to support'), write),
            open && !open.isSafe && button(t('I am safe now'), () => open.add({ safe: true }).then(render)),
        ];
    });
}

/** @param {Incident} incident */
function statusOf({ receipt, isCutOff, isSafe }) {
    if (!receipt && !isCutOff) return note(t('Sending your alert…'));
    if (!receipt)
        return warning(
            h('strong', t('Your alert has not arrived yet.')),
            ' ',
            t('It is saved, and is sent as soon as there is a connection. Call if you can.'),
        );
    if (isSafe) return note(t('You have said that you are safe. Support will close the emergency.'));
    const state =
        receipt.state === 'ACKNOWLEDGED' ? t('An agent is helping you.') : t('Support has your alert.');
    const position =
        isCutOff || !here.now
            ? t('Your position is not being sent just now.')
            : t('Keep this page open, so that they see where you are.');
    return note(h('strong', state), ' ', position);
}

/** A text message needs no data connection. @param {SosCaller} caller */
function textLink({ plate, name }) {
    const { text } = emergency.settings;
    if (!text) return null;
    const fix = bestFix();
    /** @type {Record<string, string | null | undefined>} */
    const values = { lat: fix?.lat.toFixed(5), lng: fix?.lng.toFixed(5), plate, name };
    const message = text.template.replace(/\{(\w+)\}/g, (_, name) => values[name] ?? '?');
    const quality =
        fix &&
        t('Measured {duration} ago, accurate to {metres} m.', {
            duration: duration(Math.round(fix.fix_age_ms / 1_000)),
            metres: fix.accuracy_m,
        });
    const body = quality ? `${message}\n${quality}` : message;
    return h(
        'a',
        { class: 'btn', href: `sms:${text.to}?body=${encodeURIComponent(body)}` },
        t('Text {number}', { number: text.to }),
    );
}

// The banners above every page of the console, and the siren, for as long as nobody has taken an
// emergency over. Both follow from the last known list, so a reload or a failed poll ends neither.

/** @import { Incident } from './dev/types' */

import { request } from './api.js';
import { h, show } from './dom.js';
import { alarmingIncidents, callerOf, onIncidents, openIncidents, placeOf } from './incidents.js';
import { canSound, EMERGENCY, play } from './sound.js';
import { say } from './ui.js';
import { url } from './url.js';

const SIREN_INTERVAL_MS = 2_000;
/** Anybody can raise an unverified emergency. A constant siren would make staff mute the desk. */
const UNVERIFIED_SIREN_INTERVAL_MS = 60_000;
const REFRESH_INTERVAL_MS = 500;
/** Further verified emergencies share one banner, so that the page stays usable. */
const BANNERS_MAX = 3;

export const alarms = h('section', { class: 'alarms', 'aria-label': 'Alarms' });
let soundedAt = -Infinity;

export function startAlarms() {
    onIncidents(new AbortController().signal, refresh);
    setInterval(refresh, REFRESH_INTERVAL_MS);
}

function refresh() {
    const { failed } = openIncidents();
    const open = alarmingIncidents().filter(({ state }) => state === 'OPEN');
    const verified = open.filter(({ verified }) => verified);
    const needsSound = open.length > 0 || document.querySelector('.page-desk') !== null;
    show(
        alarms,
        ...verified.slice(0, BANNERS_MAX).map(banner),
        sharedBanner(verified.length - BANNERS_MAX, 'more'),
        sharedBanner(open.length - verified.length, 'unverified'),
        Boolean(failed) &&
            h('p', { key: 'failed' }, 'No node responds, so new emergencies do not show here.'),
        needsSound &&
            !canSound() &&
            h(
                'p',
                { key: 'muted', class: 'muted-hint' },
                'Press any key, so that emergencies and late jobs can sound.',
            ),
    );
    const interval_ms = verified.length ? SIREN_INTERVAL_MS : UNVERIFIED_SIREN_INTERVAL_MS;
    if (open.length && canSound() && performance.now() - soundedAt >= interval_ms) {
        soundedAt = performance.now();
        play(EMERGENCY);
    }
}

/** @param {Incident} incident */
function banner(incident) {
    const { incident_id: id, address } = incident;
    const href = `#/emergencies/${id}`;
    const onclick = () => {
        location.hash = href;
        request('POST', url('/v1/sos/{id}/acknowledge', { id }), { body: {} }).catch((error) =>
            say(error.message),
        );
    };
    return h(
        'div',
        { key: id, class: 'urgent' },
        h('strong', { role: 'alert' }, h('a', { href }, `Emergency: ${callerOf(incident)} needs help`)),
        h('span', address && placeOf(address)),
        h('button', { type: 'button', onclick }, 'Take over'),
    );
}

/** @param {number} count @param {'more' | 'unverified'} kind */
function sharedBanner(count, kind) {
    if (count <= 0) return null;
    const text = `${count} ${kind} ${count === 1 ? 'emergency waits' : 'emergencies wait'} for an agent`;
    return h(
        'div',
        { key: kind, class: kind === 'more' && 'urgent', role: 'status' },
        h('a', { href: '#/emergencies' }, text),
    );
}

// The areas where riders will probably find no car. A driver without a ride can show them on the map.

import { METRES_PER_DEGREE } from '../geo.js';
import { background, call } from '../phone/network.js';
import { row } from '../phone/parts.js';
import { here } from '../phone/position.js';
import { complain, render } from '../phone/shell.js';
import { t } from '../texts.js';
import { url } from '../url.js';
import { shift } from './shift.js';

/** @import { Hotspot } from '../dev/types' */

/**
 * How long the areas are shown before they are read again, in milliseconds. The cluster counts once a minute.
 */
const FRESH_MS = 60_000;
/** The radius of a circle as large as an H3 cell of resolution 7, in metres. */
const RADIUS_M = 1_300;

let isShown = false;
let readAt = 0;
/** @type {Hotspot[] | null} */
let hotspots = null;

const read = background(async () => {
    if (!here.last) return;
    const query = { lat: here.last.lat, lng: here.last.lng, vehicle_type: shift.driver?.vehicle.type };
    ({ hotspots } = await call('GET', url('/v1/hotspots', query)));
    render();
}, complain);

/** Returns the areas for the map, if the driver wants them. It renews old ones in the background. */
export function busyAreas() {
    if (!isShown) return [];
    if (Date.now() - readAt > FRESH_MS) {
        readAt = Date.now();
        read();
    }
    return (hotspots ?? []).map(({ lat, lng, surge }) => ({
        centre: { lat, lng },
        radius_m: RADIUS_M,
        extent: [-1, 1].map((side) => ({ lat: lat + (side * RADIUS_M) / METRES_PER_DEGREE, lng })),
        colour: 'wait',
        label: surge > 1 ? t('Prices ×{factor}', { factor: surge.toFixed(1) }) : t('Busy'),
    }));
}

function summary() {
    if (!isShown || !hotspots) return t('Where riders find no car');
    const count = hotspots.length;
    if (count === 0) return t('There are enough cars everywhere just now');
    return count === 1
        ? t('1 area is marked on the map')
        : t('{count} areas are marked on the map', { count });
}

/** The row that shows and hides them. */
export const busyAreasRow = () =>
    row({
        icon: 'people',
        title: isShown ? t('Hide busy areas') : t('Show busy areas'),
        detail: summary(),
        onclick() {
            [isShown, readAt, hotspots] = [!isShown, 0, null];
            render();
        },
    });

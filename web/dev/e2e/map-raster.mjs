// With `map.tiles`, the pictures of a tile server are the ground of the map.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { scenario } from '../stage.mjs';

const TILE = '<svg xmlns="http://www.w3.org/2000/svg" width="256" height="256" style="background:#cde"/>';
const referrers = new Set();
const server = createServer(({ headers }, response) => {
    referrers.add(headers.referer);
    response.writeHead(200, { 'Content-Type': 'image/svg+xml' }).end(TILE);
}).listen(0, '127.0.0.1');
await once(server, 'listening');
const origin = `http://127.0.0.1:${server.address().port}`;

const map = { tiles: `${origin}/{z}/{x}/{y}.svg`, credit: '© Example Maps' };
await scenario({ settings: { map } }, async (stage) => {
    const page = await stage.browser();
    page.allow(origin);
    await page.signIn('operator');
    await page.run(`const { drawImage } = CanvasRenderingContext2D.prototype;
        CanvasRenderingContext2D.prototype.drawImage = function (image, ...place) {
            if (image.src?.endsWith('/15/18654/9484.svg')) window.hasTile = true;
            drawImage.call(this, image, ...place);
        };
        location.hash = '#/map?at=60.17,24.945,2.4';`);
    await page.see(map.credit);
    await page.until('window.hasTile');
    assert.deepEqual(referrers, new Set([`${stage.url}/`]));

    // The listener for emergencies serves the map of its tracking page.
    const read = (path) => fetch(`http://${stage.nodes[0].sos}${path}`).then((response) => response.json());
    assert.equal((await read('/v1/map')).raster_url, map.tiles);
    assert.notEqual((await read('/v1/map/15/18654/9484')).shapes.length, 0);
});

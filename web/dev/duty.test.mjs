// The wake lock and the sound of the driver's page.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';
import { allowSound, canRing, ringIf } from '../drive/ringer.js';
import { holdScreen, isAwake } from '../drive/wake-lock.js';

Object.defineProperty(globalThis, 'navigator', { value: {} });

test('a refused wake lock is requested again after a touch, and never in a loop', async (t) => {
    const request = t.mock.fn(() => Promise.reject(new Error('not allowed')));
    navigator.wakeLock = { request };
    const hold = async (options) => {
        holdScreen(true, options);
        holdScreen(true, options);
        await settled();
        return [request.mock.callCount(), isAwake];
    };
    assert.deepEqual(await hold(), [1, false]);
    assert.deepEqual(await hold(), [1, false]);
    assert.deepEqual(await hold({ retry: true }), [2, false]);

    const lock = Object.assign(new EventTarget(), { release: t.mock.fn() });
    request.mock.mockImplementation(async () => lock);
    assert.deepEqual(await hold({ retry: true }), [3, true]);
    assert.deepEqual(await hold({ retry: true }), [3, true]);
    lock.dispatchEvent(new Event('release'));
    assert.deepEqual(await hold(), [4, true]);
    holdScreen(false);
    await settled();
    assert.equal(lock.release.mock.callCount(), 1);
});

test('only an offer overrides the silent switch and resumes interrupted sound', async () => {
    const audio = { resume: () => Promise.resolve().then(() => (audio.state = 'running')) };
    globalThis.AudioContext = function () {
        return audio;
    };
    navigator.audioSession = { type: 'auto' };
    allowSound();
    await settled();
    assert.equal(navigator.audioSession.type, 'auto');
    for (const isOffered of [true, false]) {
        audio.state = 'interrupted';
        ringIf(isOffered);
        await settled();
        assert.equal(navigator.audioSession.type, isOffered ? 'playback' : 'auto');
        assert.equal(canRing(), isOffered);
    }
});

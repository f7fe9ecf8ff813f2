// The sound of an offer.

/** @type {AudioContext | undefined} */
let audio;

/** Browsers allow sound only if this is called during a touch. */
export function allowSound() {
    (audio ??= new AudioContext()).resume().catch(() => {});
}

/** Returns true if an offer can ring. */
export const canRing = () => audio?.state === 'running';

/** Rings once for each call with `true`. @param {boolean} isOffered */
export function ringIf(isOffered) {
    if (!audio) return;
    // An iPhone's silent switch spares `playback`. That may pause music, so it ends with the offer.
    const { audioSession } = /** @type {{ audioSession?: { type: string } }} */ (navigator);
    if (audioSession) audioSession.type = isOffered ? 'playback' : 'auto';
    if (!isOffered) return;
    // A call or another app may have interrupted the sound.
    audio.resume().catch(() => {});
    if (canRing()) ring(audio);
}

/** Two rising notes, and a buzz. @param {AudioContext} audio */
function ring(audio) {
    navigator.vibrate?.(300);
    const now = audio.currentTime;
    const [note, volume] = [new OscillatorNode(audio, { frequency: 660 }), new GainNode(audio)];
    note.frequency.setValueAtTime(880, now + 0.18);
    volume.gain.setValueAtTime(0.5, now).exponentialRampToValueAtTime(0.01, now + 0.6);
    note.connect(volume).connect(audio.destination);
    note.start(now);
    note.stop(now + 0.6);
}

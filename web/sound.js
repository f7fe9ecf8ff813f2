// The console's tones.

/** @typedef {{ notes_hz: number[], note_s: number, type: OscillatorType }} Tone */

/** A soft chime. @type {Tone} */
export const LATE_JOB = { notes_hz: [880, 660], note_s: 0.22, type: 'sine' };
/** A siren, which nobody takes for the chime. @type {Tone} */
export const EMERGENCY = { notes_hz: [960, 720, 960, 720, 960, 720], note_s: 0.16, type: 'square' };

/** @type {AudioContext | undefined} */
let audio;

/** Returns false until the first key or click on the page, because browsers play nothing before. */
export const canSound = () => navigator.userActivation?.hasBeenActive ?? true;

/** @param {Tone} tone */
export function play({ notes_hz, note_s, type }) {
    if (!canSound()) return;
    audio ??= new AudioContext();
    void audio.resume();
    for (const [n, frequency] of notes_hz.entries()) {
        const at = audio.currentTime + n * note_s;
        const note = new OscillatorNode(audio, { frequency, type });
        const volume = new GainNode(audio);
        volume.gain.setValueAtTime(0.25, at).exponentialRampToValueAtTime(0.001, at + 2 * note_s);
        note.connect(volume).connect(audio.destination);
        note.start(at);
        note.stop(at + 2 * note_s);
    }
}

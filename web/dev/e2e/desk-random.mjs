// A dispatcher books and edits rides while calls, reloads, other pages, a colleague and a bad network
// interrupt them at random. Afterwards each ride exists once, has all that was typed, and is not cancelled.
//
// `HANSOM_SEEDS=10..59` chooses the seeds. The cluster's timing is not seeded.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { badNetwork, lose } from '../bad-network.mjs';
import { eventually, scenario } from '../stage.mjs';

const [first, last] = (process.env.HANSOM_SEEDS ?? '1..2').split('..').map(Number);

class Evening {
    #draws = 0;

    constructor(stage, desk, seed, rider) {
        Object.assign(this, { stage, desk, seed, rider });
    }

    #pick(...choices) {
        const [byte] = createHash('sha256').update(`${this.seed} ${this.#draws++}`).digest();
        return choices[byte % choices.length];
    }

    #call = () => this.desk.run(`location.hash = '#/desk?caller=%2B35840555${1_000 + this.#draws}'`);
    #field = (name) => `document.querySelector('form.booking [name=${name}]')`;
    #holds = (name, text) => this.desk.until(`${this.#field(name)}?.value.includes(${JSON.stringify(text)})`);

    async #visitDrivers() {
        await this.desk.click('Drivers');
        await this.desk.see('There is no driver');
        await this.desk.click('Desk');
    }

    /** Interrupts the work, and waits until the form is back. */
    async #interrupt() {
        await this.#pick(
            () => {},
            () => this.#call(),
            () => this.desk.reload(),
            () => this.#visitDrivers(),
        )();
        await this.desk.until(this.#field('caller'));
    }

    /** Types into a field of the form. The text must outlast an interruption. */
    async #type(name, text, shown = text) {
        await this.desk.until(
            `${this.#field(name)}?.matches(':enabled') && (${this.#field(name)}.select(), true)`,
        );
        await this.desk.keys(text, 'Tab');
        await this.#holds(name, shown);
        await this.#interrupt();
        await this.#holds(name, shown);
    }

    /** Sends the form through a bad network, and waits until nothing is unconfirmed. */
    async #send(reference) {
        await lose(this.desk, this.#pick('requests', 'responses', 'responses', null));
        await this.desk.keys('Control+Enter');
        await this.desk.until(`${this.#field('reference')}.value !== '${reference}'`);
        await this.#interrupt();
        // A dispatcher who is not sure presses the keys again.
        await this.desk.keys('Control+Enter');
        await lose(this.desk, null);
        await this.desk.gone('Not confirmed');
    }

    /** Returns the caller's ride, which must be the only one that is open. */
    async #ride() {
        const { bookings } = await this.stage.api(
            'GET',
            `/v1/riders/${this.rider.id}/bookings?scheduled=true`,
        );
        assert.equal(bookings.length, 1, `seed ${this.seed}: ${JSON.stringify(bookings)}`);
        return this.stage.api('GET', `/v1/bookings/${bookings[0].booking_id}`);
    }

    async #choose() {
        const { booking_id } = await this.#ride();
        await this.desk.run(`location.hash = '#/desk?job=${booking_id}'`);
        await this.desk.see('Edit ride');
        return booking_id;
    }

    async book() {
        await this.#type('caller', this.rider.phone);
        await this.#type('pickup', 'museum', 'Clock Museum');
        await this.#type('destination', 'hospital', 'Lakeside Hospital');
        await this.#type('when', '+180');
        await this.#type('reference', `room ${this.seed}`);
        await this.#send(`room ${this.seed}`);
    }

    /** A call comes while the dispatcher types a note. Its letters are also the keys of a job. */
    async note() {
        await this.#choose();
        await this.desk.click('[aria-keyshortcuts=E]');
        await this.desk.see('Note for the driver', 'dialog');
        await this.desk.keys('please ');
        await this.#call();
        await this.desk.keys('call on arrival', 'Enter');
        await eventually('the note is saved', async () => (await this.#ride()).note);
        await this.desk.until('!document.querySelector("dialog")');
    }

    /** The dispatcher moves the ride, while a colleague agrees on a price. */
    async move() {
        const id = await this.#choose();
        await this.desk.see('call on arrival');
        await this.desk.click('Edit ride');
        await this.#holds('reference', `room ${this.seed}`);
        await this.#type('when', '+240');
        await this.stage.api('PATCH', `/v1/bookings/${id}`, { agreed_minor: 1_700 });
        await this.desk.keys('Control+Enter');
        await this.desk.see('The form now has it: Agreed price.');
        await this.#interrupt();
        await this.#send(`room ${this.seed}`);
    }

    async check() {
        const { note, reference, agreed_minor, pickup_at_ms } = await this.#ride();
        assert.deepEqual(
            [note, reference, agreed_minor],
            ['please call on arrival', `room ${this.seed}`, 1_700],
        );
        assert(pickup_at_ms > Date.now() + 200 * 60_000, `seed ${this.seed}: the ride has not moved`);
    }
}

await scenario({}, async (stage) => {
    const desk = await stage.browser({ preload: badNetwork, watched: false });
    await desk.signIn('dispatcher');
    for (let seed = first; seed <= last; seed += 1) {
        const evening = new Evening(stage, desk, seed, await stage.rider());
        for (const part of ['book', 'note', 'move', 'check']) await evening[part]();
        console.log(`seed ${seed} passed`);
    }
});

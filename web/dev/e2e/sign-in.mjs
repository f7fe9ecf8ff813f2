// Sign-in by invitation: from an empty node to the first operator, and two browsers that race for one link.

import assert from 'node:assert/strict';
import { CITY, eventually, PLACES, scenario } from '../stage.mjs';

/** Returns the login that a page has stored. */
const loginOf = (page, name) => page.run(`return JSON.parse(localStorage['hansom.login.${name}'] ?? 'null')`);

const settings = (stage) => ({ public_url: stage.url, log: 'debug,tarpc=warn,chitchat=warn,openraft=error' });

await scenario({ city: false, sms: true, settings }, async (stage) => {
    const invite = ['invite', 'ada', '--role', 'operator', '--name', 'Ada Osei'];
    const first = stage.hansom(...invite, '--keys', stage.keys, '--node', stage.url).trim();
    const office = await stage.browser();
    await office.open(first);
    await office.see('You are invited');
    await office.audit('sign-in-console');
    assert.deepEqual(
        (await stage.api('GET', '/v1/logins/ada')).devices,
        [],
        'opening a link uses nothing up',
    );
    await office.click('Sign in');
    await office.see('Cluster', '.tabs');
    assert(!(await office.run('return location.href')).includes('invite'));
    const { secret: operatorSecret } = await loginOf(office, 'console');

    // The console follows the document: another role, and then none.
    await stage.document('staff', ({ members }) => ({ members: [{ ...members[0], role: 'accountant' }] }));
    await eventually(
        'the role changes',
        async () => (await loginOf(office, 'console')).role === 'accountant',
    );
    await office.see('Reports', '.tabs');
    await office.gone('Cluster', '.tabs');
    await stage.document('staff', () => ({ members: [] }));
    await office.reload();
    await office.see('Open the link of your invitation');

    await stage.document('city.1', () => CITY);
    const rider = await stage.rider();
    await stage.api(
        'POST',
        '/v1/invitations',
        { person: rider.id },
        { token: stage.token('dispatcher', 'pat') },
    );
    const [link] = /http\S+$/.exec(await stage.sms.to(rider.phone, /#invite=/));
    const phones = [office, await stage.browser()];
    for (const phone of phones) {
        await phone.resize(390, 844);
        await phone.open(link);
        await phone.see('You are invited');
    }
    await phones[1].audit('sign-in-phone');
    const pressAt =
        'setTimeout(() => document.querySelector(".session button").click(), arguments[0] - Date.now())';
    const moment = Date.now() + 1_000;
    await Promise.all(phones.map((phone) => phone.run(pressAt, moment)));
    const outcomeOf = (phone) =>
        eventually('the page has a response', async () => {
            if (await loginOf(phone, 'ride')) return 'won';
            return (await phone.text()).includes('used on another device') && 'lost';
        });
    const outcomes = await Promise.all(phones.map(outcomeOf));
    assert.deepEqual(outcomes.toSorted(), ['lost', 'won']);
    const devices = async () => (await stage.api('GET', `/v1/logins/${rider.id}`)).devices.length;
    assert.equal(await devices(), 1);
    const [winner, loser] = outcomes[0] === 'won' ? phones : phones.toReversed();
    await loser.audit('sign-in-used');

    // The winner returns by the link in their messages, and is not asked again.
    const { secret, code } = await loginOf(winner, 'ride');
    await winner.open('/track/');
    await winner.open(link);
    await winner.until('document.querySelector(".sheet") && !location.hash.includes("invite")');
    assert.equal(await winner.text('.session'), '');

    // The loser pastes a new link, and signs out again.
    const second = await stage.api('POST', '/v1/invitations', { person: rider.id, reveal: true });
    await loser.open('/ride/');
    await loser.fill('Or paste the link here', second.link);
    await loser.audit('sign-in-paste');
    await loser.click('Continue');
    await loser.see('You are invited');
    await loser.click('Sign in');
    await eventually(
        'both are signed in',
        async () => (await loginOf(loser, 'ride')) && (await devices()) === 2,
    );
    await loser.run(`fetch('config.json').then((it) => it.json())
        .then(({ build }) => import('/ride/' + build + '/session.js')).then(({ signOut }) => signOut())`);
    await loser.see('open the link of your invitation');
    assert.equal(await devices(), 1);

    // An operator locks the rider out, and is shown what to check.
    const [pickup, destination] = Object.values(PLACES).map(({ lat, lng }) => ({ lat, lng }));
    const later = { pickup, destination, pickup_at: new Date(Date.now() + 86_400_000).toISOString() };
    await stage.api('POST', '/v1/bookings', later, { headers: { 'x-user-id': rider.id } });
    await loser.open(`/console/#token=${stage.token('operator', 'root')}`);
    await loser.see('Cluster', '.tabs');
    await loser.open(`/console/#/settings/accounts?edit=${rider.id}`);
    await loser.click('Remove devices');
    await loser.see('Go back', 'dialog');
    await loser.click('Remove devices');
    await loser.see('Open booking');
    // The page learns of it at its next request, and can still raise an emergency in the rider's name.
    await winner.run(`fetch('config.json').then((it) => it.json())
        .then(({ build }) => import('/ride/' + build + '/phone/account.js')).then((it) => it.readContacts())`);
    await winner.see('open the link of your invitation');
    await winner.click('Emergency');
    await winner.click('Alert silently');
    await eventually('support knows the caller', async () =>
        JSON.stringify(await stage.api('GET', '/v1/sos')).includes(rider.id),
    );
    await winner.reload();
    await winner.see('open the link of your invitation');

    // No code or secret is in the log, in an event, or in the address of a request.
    await Promise.all(phones.map((phone) => phone.check()));
    const addresses = phones.flatMap(({ requests }) => requests.map(({ url }) => url.split('#')[0]));
    const events = JSON.stringify(await stage.api('GET', '/v1/events?wait_s=0'));
    assert(stage.nodes[0].log.includes('/v1/tokens'), 'the log has each request');
    for (const hidden of [
        operatorSecret,
        secret,
        code,
        ...[first, second.link].map((it) => it.split('.').at(-1)),
    ])
        assert(![stage.nodes[0].log, events, ...addresses].some((text) => text.includes(hidden)));
});

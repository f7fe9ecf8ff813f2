// Staff end a driver's duty, for today or for good.

/** @import { Child } from '../dom.js' */
/** @import { Url } from '../url.js' */
/** @import { Driver } from '../dev/types' */
/** @import { Question } from './bill-actions.js' */

import { request } from '../api.js';
import { h } from '../dom.js';
import { hasRole } from '../role.js';
import { change } from '../ui.js';
import { url } from '../url.js';

/**
 * @param {Url<'/v1/drivers/{id}'>} path
 * @param {Driver} driver
 * @param {() => void} again is called after a change
 * @returns {Child[]}
 */
export function dutyButtons(path, { driver_id, name, status, kyc_verified }, again) {
    const button = (/** @type {Question} */ question) => {
        const onclick = async () => {
            if (await change(question)) again();
        };
        return h('button', { type: 'button', key: question.button, onclick }, question.button);
    };
    /** @type {Question['run']} */
    const endDuty = (_, key) => request('POST', path.join('/offline'), { body: {}, key });
    const offDuty = button({
        title: `Take ${name} off duty?`,
        text: 'They get no offers until they go on duty again.',
        button: 'Take off duty',
        run: endDuty,
    });
    const retire = button({
        title: `Retire ${name}?`,
        text: 'They go off duty, are signed out, and lose their verification. Their rides and their balance stay.',
        button: 'Retire',
        danger: true,
        async run(values, key) {
            // This is refused while they have a job, and nothing has changed then.
            await endDuty(values, key);
            await request('DELETE', path.join('/kyc'));
            await request('DELETE', url('/v1/logins/{person}', { person: driver_id }));
        },
    });
    return [hasRole('dispatcher') && status === 'online' && offDuty, hasRole() && kyc_verified && retire];
}

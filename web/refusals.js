// The refusals of the API in the words of the office. The node words them for programmers, with the names of
// fields and the requests that would help.

import { sentence, words } from './format.js';

/** The office's words for fields that the API names otherwise. @type {Record<string, string>} */
const LABELS = {
    pickup_at: 'When',
    vehicle_type: 'Class',
    payment_method: 'Pays by',
    capabilities: 'Needs',
    call_sign: 'Car',
    lead_ms: 'Send ahead',
    agreed_minor: 'Agreed price',
};

/**
 * Splits a refusal such as `vehicle.seats: must be 1 to 64` into the name of its field and the rule.
 * @param {string} detail
 * @returns {[field: string | undefined, rule: string]}
 */
export function fieldAndRule(detail) {
    const [, field, rule = detail] = /^(?:\w+\.)*([a-z][a-z_0-9]*): (.*)/s.exec(detail) ?? [];
    // The bounds are in minor units, which nobody types.
    const isAmount = field?.endsWith('_minor') && /\d/.test(rule);
    return [field, plain(isAmount ? 'is too small or too large' : rule)];
}

/** Returns a refusal as a sentence. @param {string} detail */
export function explained(detail) {
    const [field, rule] = fieldAndRule(detail);
    if (!field) return sentence(rule);
    return `${LABELS[field] ?? sentence(words(field.replace(/_(minor|ms|s|bp|id)$/, '')))}: ${rule}`;
}

/**
 * Leaves out the clauses that name a request, and writes the names in the others as words.
 * @param {string} text
 */
function plain(text) {
    if (/^the role \w+ may not /i.test(text)) return 'your role may not do this.';
    if (/capabilities of the driver do not fit/.test(text))
        return 'the city, car, seats or equipment do not fit, or this driver and rider are kept apart.';
    const clauses = text.split(/(?<=[.;]) /).filter((clause) => !clause.includes('/v1/'));
    const kept = clauses.join(' ').replaceAll('`', '') || 'that is not possible just now';
    return kept.replace(/\b[a-z]+(_[a-z]+)+\b|\b[A-Z]+(_[A-Z]+)+\b/g, words).replace(/[;.]?(?<![!?])$/, '.');
}

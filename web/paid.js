import { t } from './texts.js';

/** How a ride was paid, by its method. @type {Record<string, string>} */
export const PAID = {
    CARD: t('Paid by card'),
    CASH: t('Paid in cash'),
    WALLET: t('Paid from the wallet'),
    ACCOUNT: t('Charged to the account'),
    TERMINAL: t('Paid by terminal'),
};

// The browser's Back button. Past the home screen, the page keeps one further history entry, so
// that Back stays on the site. The entry says nothing about the screen, so Forward repeats nothing.

import { closePanel, panelTitle, render } from '../phone/shell.js';
import { parseLink } from '../session.js';

/** @import { Screen } from '../phone/shell.js' */

const ENTRY = 'past-home';

/** @type {Screen['back']} */
let back;
/** True until the browser has made a move that this page asked for. */
let isMoving = false;
/** True from a press of Back that has closed something until the next screen is drawn. */
let hasGoneBack = false;

/** Adds or leaves the entry, as the screen that is being drawn needs it. @param {Screen} screen */
export function syncHistory(screen) {
    back = panelTitle() ? closePanel : screen.back;
    const isPastHome = !!back || screen.name !== 'home';
    if (!isMoving && isPastHome !== (history.state === ENTRY)) {
        // Chrome's Back skips a page that has added an entry without a touch, so the old one is
        // used again.
        isMoving = hasGoneBack || !isPastHome;
        if (isMoving) history.go(isPastHome ? 1 : -1);
        else history.pushState(ENTRY, '');
    }
    hasGoneBack = false;
}

addEventListener('popstate', () => {
    // A sign-in link also causes this event, and then reloads the page.
    if (parseLink(location.hash)) return;
    hasGoneBack = !!back && !isMoving && history.state !== ENTRY;
    isMoving = false;
    if (hasGoneBack) back?.();
    render();
});

// Starts the page. While nodes of two builds serve, a node may not have a module of the build that
// another node named. The page then loads again.

const TRIES_MAX = 5;
const WAIT_MS = 1_000;
const KEY = 'hansom.loads';

const tries = Number(sessionStorage.getItem(KEY) ?? 0);
import('./app.js').then(
    () => sessionStorage.removeItem(KEY),
    () => {
        if (tries >= TRIES_MAX) {
            sessionStorage.removeItem(KEY);
            document.body.append('The page could not be loaded. Load it again.');
            return;
        }
        sessionStorage.setItem(KEY, String(tries + 1));
        setTimeout(() => location.reload(), WAIT_MS);
    },
);

export {};

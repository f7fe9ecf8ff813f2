// What a phone keeps across reloads and crashes: tables of keys and values in IndexedDB. Each person
// has a database of their own.

const TABLES = /** @type {const} */ (['state', 'commands', 'copies', 'trail', 'emergency']);

let databaseName = '';
/** @type {Promise<IDBDatabase> | null} */
let connection = null;

/** Chooses the database of a rider or driver. Tables work afterwards. @param {string} person */
export function chooseStore(person) {
    databaseName = `hansom.${person}`;
}

/** @returns {Promise<IDBDatabase>} */
function connect() {
    return new Promise((resolve, reject) => {
        const opening = indexedDB.open(databaseName, 1);
        opening.onupgradeneeded = () => TABLES.forEach((name) => opening.result.createObjectStore(name));
        opening.onsuccess = () => resolve(opening.result);
        opening.onerror = () => reject(opening.error);
    });
}

/**
 * Opens the connection on use, and forgets it after a failure.
 * @param {(database: IDBDatabase) => Promise<unknown>} use
 */
async function withDatabase(use) {
    const own = (connection ??= connect());
    let database;
    try {
        database = await own;
        return await use(database);
    } catch (error) {
        if (connection === own) connection = null;
        database?.close();
        throw error;
    }
}

/** A table. A change is on the disk when its promise resolves, and rejects if the disk is full. */
export class Table {
    /** @param {(typeof TABLES)[number]} name */
    constructor(name) {
        this.name = name;
    }

    /**
     * @param {IDBTransactionMode} mode
     * @param {(store: IDBObjectStore) => IDBRequest} step
     * @returns {Promise<any>}
     */
    #run(mode, step) {
        const transact = (/** @type {IDBDatabase} */ database) =>
            new Promise((resolve, reject) => {
                const transaction = database.transaction(this.name, mode, { durability: 'strict' });
                const request = step(transaction.objectStore(this.name));
                transaction.oncomplete = () => resolve(request.result);
                transaction.onabort = () => reject(transaction.error);
            });
        // Safari may close the connection of a hidden page. The second try has a new one.
        return withDatabase(transact).catch(() => withDatabase(transact));
    }

    /** Returns `undefined` for an unknown key. @param {IDBValidKey} key */
    get = (key) => this.#run('readonly', (store) => store.get(key));
    /** @type {() => Promise<any[]>} */
    keys = () => this.#run('readonly', (store) => store.getAllKeys());
    /** Returns values in the order of their keys. @type {(range?: IDBKeyRange) => Promise<any[]>} */
    values = (range) => this.#run('readonly', (store) => store.getAll(range));
    /** @param {IDBValidKey} key @param {unknown} value */
    set = (key, value) => this.#run('readwrite', (store) => store.put(value, key));
    /** @param {IDBValidKey | IDBKeyRange} keys */
    delete = (keys) => this.#run('readwrite', (store) => store.delete(keys));
    clear = () => this.#run('readwrite', (store) => store.clear());
}

const state = new Table('state');

/** Keeps the last known state of something. The page works without it, so a failure is ignored. */
export const remember = (/** @type {string} */ name, /** @type {unknown} */ value) =>
    state.set(name, value).catch(() => {});
export const recall = state.get;
/** Deletes all that `remember` has kept. */
export const forget = state.clear;

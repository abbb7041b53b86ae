// The access lists of managed topics, in IndexedDB. The engine seals and merges them; an empty value is the same as none.

const STORE = 'records';

/** Runs one transaction on a value. Each call has a connection of its own, so none blocks a script that deletes the database. */
function transact<T>(name: string, mode: IDBTransactionMode, use: (value: Uint8Array, store: IDBObjectStore) => T): Promise<T> {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open('dtt-access');
    opening.onerror = () => reject(opening.error);
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onsuccess = () => {
      try {
        const transaction = opening.result.transaction(STORE, mode, { durability: 'strict' });
        const reading = transaction.objectStore(STORE).get(name);
        reading.onsuccess = () => {
          const result = use(reading.result ?? new Uint8Array(), transaction.objectStore(STORE));
          transaction.oncomplete = () => resolve(result);
        };
        transaction.onabort = () => reject(transaction.error);
      } catch (error) {
        reject(error);
      }
      opening.result.close();
    };
  });
}

export const read = (name: string): Promise<Uint8Array> => transact(name, 'readonly', (value) => value);

/** With `expected`, it writes only if no other tab has changed the value. Returns whether it has written. */
export const write = (name: string, value: Uint8Array, expected?: Uint8Array): Promise<boolean> =>
  transact(name, 'readwrite', (present, store) => {
    if (expected && (expected.length !== present.length || expected.some((byte, at) => byte !== present[at]))) return false;
    if (value.length > 0) store.put(value, name);
    else store.delete(name);
    return true;
  });

import { SecretKey } from './secrets.js';

/** The key that this origin keeps under a name in IndexedDB. The first call makes it. Any script of the origin can read it. */
export function storedKey(name = 'default'): Promise<SecretKey> {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open('dtt');
    opening.onerror = () => reject(opening.error);
    opening.onupgradeneeded = () => opening.result.createObjectStore('keys');
    opening.onsuccess = () => {
      const transaction = opening.result.transaction('keys', 'readwrite');
      const reading = transaction.objectStore('keys').get(name);
      reading.onsuccess = () => {
        const key = reading.result ? new SecretKey(reading.result) : SecretKey.generate();
        transaction.objectStore('keys').put(key.toBytes(), name);
        transaction.oncomplete = () => resolve(key);
      };
      transaction.onabort = () => reject(transaction.error);
      opening.result.close();
    };
  });
}

// Functions of the package that only some platforms have. These stand in on the others, so that code
// for a page can also be imported on a server.

export async function openStore() {
  throw new TypeError(
    'openStore needs files, which this runtime lacks: use a store of kvorum/cloudflare',
  );
}

export const restoreStore = openStore;

export async function deleteDirectory() {
  throw new TypeError('deleteDirectory is for browsers: close the client, and use rm of node:fs');
}

export const persistStorage = async () => false;

// Keeps the files of one build of the site: for when there is no network, and so that a page that was
// here before does not load them again. The page itself comes from the network while there is one,
// and says which build it is of: nobody sees an old page by accident.
//
//   page ──► network ──► of the kept build? ── yes ──► its files come from the cache
//                                │ no: its files come from the network, and are kept, each if it
//                                └── is as `build.json` says; only then the old cache is deleted

importScripts('offline-lessons.js?{{build}}');

const PREFIX = 'kvorum-site-';
// Hosts of files let browsers keep them for minutes: after an update new files would meet old ones.
const CHECKED = { cache: 'no-cache' };
const BUILD = /name="kvorum-build" content="([^"]*)"/;
// It may also say who serves the page.
const FRESH = /\/build\.json$/;

// `?member=2` is the same page.
const plain = ({ url }) => url.replace(/[?#].*/, '');

// The names of the caches, the newest first. The newest one lacks the page until its build is complete.
async function kept() {
  const names = await caches.keys();
  return names.filter((name) => name.startsWith(PREFIX)).reverse();
}

async function deleteAllBut(cacheName) {
  for (const name of await kept()) if (name !== cacheName) await caches.delete(name);
}

// Goes over to the build that this page is of. Its files are kept while the page loads.
async function follow(event, page) {
  const build = BUILD.exec(await page.clone().text())?.[1];
  if (!build) return;
  const cacheName = PREFIX + build;
  // The page is kept last: without it the rest is not whole.
  if (await caches.match('./', { cacheName })) return deleteAllBut(cacheName);
  event.waitUntil(keep(build, await caches.open(cacheName), page));
}

async function keep(build, cache, page) {
  const { build: newest, files } = await (await fetch('build.json', CHECKED)).json();
  // The site has just changed: the next page is of the newest build.
  if (newest !== build) return;
  const store = async ([file, integrity]) => cache.put(file, await load(file, build, integrity));
  await Promise.all([cache.add('build.json'), ...Object.entries(files).map(store)]);
  await cache.put('./', page);
  await deleteAllBut(PREFIX + build);
}

// Prefers what the page has downloaded, with or without the build in its address.
const load = (file, build, integrity) =>
  fetch(`${file}?${build}`, { integrity, cache: 'only-if-cached', mode: 'same-origin' })
    .catch(() => fetch(file, { integrity, cache: 'force-cache' }))
    .catch(() => fetch(file, { integrity, ...CHECKED }))
    .then((response) => (response.ok ? response : Promise.reject(new Error(`${file}: ${response.status}`))));

// Without a network, a page comes from the newest complete build, which then serves its files, too.
async function offlinePage(request) {
  for (const cacheName of await kept()) {
    const page = await caches.match('./', { cacheName });
    if (!page) continue;
    await deleteAllBut(cacheName);
    // The pages of the manual are stored under their own addresses.
    return await caches.match(plain(request), { cacheName }) ?? page;
  }
}

async function answer(event) {
  const { request } = event;
  const isPage = request.mode === 'navigate';
  const isFresh = isPage || FRESH.test(plain(request));
  const [cacheName] = await kept();
  const find = () => cacheName && caches.match(plain(request), { cacheName });
  const found = isFresh ? undefined : await find();
  if (found) return found;
  try {
    const response = await fetch(request, CHECKED);
    if (isPage && response.ok) await follow(event, response.clone());
    return response;
  } catch (error) {
    const old = await (isPage ? offlinePage(request) : find());
    if (old) return old;
    throw error;
  }
}

self.addEventListener('install', (event) => event.waitUntil(
  fetch('./', CHECKED).then((page) => follow(event, page)),
));
// The page that is open now is kept, too.
self.addEventListener('activate', (event) => event.waitUntil(self.clients.claim()));
self.addEventListener('fetch', (event) => {
  const { request } = event;
  const ours = request.url.startsWith(self.registration.scope);
  if (ours && request.method === 'GET') event.respondWith(answer(event));
});

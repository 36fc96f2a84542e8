// The part of the service worker that keeps the lessons. A teacher adds and changes them without a
// build, so they come from the network while there is one, and the last copy serves without it.

const LESSONS_CACHE = 'kvorum-lessons';
const LESSONS_URL = new URL('lessons/', location.href).href;
/** The time after which a kept lesson serves in place of a network that does not answer. */
const LESSON_TIMEOUT_MS = 4000;

/** @type {any} The scope of the service worker. */
const worker = globalThis;

/** Fetches a file of the lessons, and keeps it. @param {string} url */
async function loadLesson(url) {
  const cache = await caches.open(LESSONS_CACHE);
  const copy = await cache.match(url);
  try {
    const signal = copy && AbortSignal.timeout(LESSON_TIMEOUT_MS);
    const response = await fetch(url, { cache: 'no-cache', signal });
    // A full disk must not keep a lesson from being shown.
    if (response.ok) await cache.put(url, response.clone()).catch(() => {});
    if (response.status === 404) await cache.delete(url);
    return response.status >= 500 && copy ? copy : response;
  } catch (error) {
    if (copy) return copy;
    throw error;
  }
}

/** Keeps the listed lessons, and those that are open. */
async function keepLessons() {
  const list = await loadLesson(`${LESSONS_URL}list.txt`);
  const text = list.ok ? await list.text() : '';
  const listed = [...text.matchAll(/^[ \t]*([^#\s].*)\.(?:md|txt)\s*$/gm)].map(([, name]) => name);
  /** @type {{ url: string }[]} */
  const pages = await worker.clients.matchAll({ includeUncontrolled: true });
  const open = pages.map(({ url }) => new URL(url).searchParams.get('lesson'));
  const keep = async (/** @type {string | null} */ name) => {
    if (!name || (await loadLesson(`${LESSONS_URL}${name}.md`)).ok) return;
    await loadLesson(`${LESSONS_URL}${name}.txt`);
  };
  await Promise.allSettled([...new Set([...listed, ...open])].map(keep));
}

// A lesson that cannot be kept now is kept when it is next shown.
worker.addEventListener('install', (/** @type {any} */ event) =>
  event.waitUntil(keepLessons().catch(() => {})),
);
worker.addEventListener('fetch', (/** @type {any} */ event) => {
  const { url, method } = event.request;
  if (method === 'GET' && url.startsWith(LESSONS_URL)) event.respondWith(loadLesson(url));
});

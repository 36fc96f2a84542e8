// Gives the lesson in a <kvorum-cluster> a practice cluster that no other lesson uses.

/** The clusters of the elements that have asked for one. @type {Map<Element, string>} */
const clusters = new Map();

/** FNV-1a, in 32 bits. @param {string} text */
function hash(text) {
  const mix = (/** @type {number} */ sum, /** @type {number} */ byte) =>
    Math.imul(sum ^ byte, 16777619) >>> 0;
  return new TextEncoder().encode(text).reduce(mix, 2166136261).toString(16);
}

/**
 * Names the cluster in the address of an element's frame. The name follows from the page and the
 * lesson, so the learner finds the same keys after a reload.
 *
 * @param {Element} element
 * @param {URLSearchParams} query
 */
export function setLessonCluster(element, query) {
  for (const other of clusters.keys()) {
    if (other === element || !other.isConnected) clusters.delete(other);
  }
  const stem = `~practice-${hash(`${location.host}${location.pathname} ${query.get('lesson')}`)}`;
  const taken = new Set(clusters.values());
  let number = 1;
  while (taken.has(`${stem}-${number}`)) number += 1;
  clusters.set(element, `${stem}-${number}`);
  query.set('cluster', `${stem}-${number}`);
  // A lesson chooses its sections itself.
  query.delete('show');
}

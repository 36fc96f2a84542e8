// The election timeout of members in tests. With the product's default, a busy machine lets their
// requests time out, and their leader step down.

/** As in crates/kvorum/tests/common. */
const LONG_ELECTION_MS = 15_000;

/**
 * The flags for a server's election timeout. `shortTimeouts` leaves it at the default: for a test of
 * a failover, of a short lease or of default settings, and for a cluster that also has members in
 * wasm, such as guests.
 *
 * @param {{ shortTimeouts: boolean }} server
 * @returns {string[]}
 */
export function electionFlags({ shortTimeouts }) {
  return shortTimeouts ? [] : [`--election-timeout=${LONG_ELECTION_MS}`];
}

/**
 * Starts a hub whose page gives its members the long timeout. It is for a scene in which all members
 * start together in one page, and none of them stops, restarts or moves to another tab.
 *
 * @param {{ site: Function, hub: Function }} stage
 */
export async function hubWithLongTimeouts(stage) {
  const start = 'host = new Host(';
  const edit = (text) => text.replace(start, `options.electionMs = ${LONG_ELECTION_MS}; ${start}`);
  return stage.hub({ site: await stage.site({ 'browser.js': edit }) });
}

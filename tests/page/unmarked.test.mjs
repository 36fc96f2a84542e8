// A browser that ends after the cluster has admitted its member, but before the member's directory
// is marked with the cluster's id.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const RUNS_HERE = { role: /follower|leader/, place: /in this tab/ };

/** The number of markers in a member's directory. With `removes`, they are removed. */
function markers(tab, member, { removes = false } = {}) {
  return tab.page.evaluate(
    async ([path, removes]) => {
      let directory = await navigator.storage.getDirectory();
      for (const name of path) directory = await directory.getDirectoryHandle(name);
      const names = [];
      for await (const name of directory.keys()) if (name.startsWith('cluster-')) names.push(name);
      if (removes) for (const name of names) await directory.removeEntry(name);
      return names.length;
    },
    [['kvorum', 'default', member], removes],
  );
}

/** Leaves a member's directory as it is just before it is marked. */
async function unmark(tab, member) {
  await until(`the marker of member ${member}`, () => markers(tab, member, { removes: true }));
  assert.equal(await markers(tab, member), 0);
}

scene('a member that was killed just after its admission starts again', async (stage) => {
  const hub = await stage.hub();
  stage.nodes(hub, ['2', '3']);
  await until('a put', () => hub.etcdctl.run('put', 'k', 'v'));
  const browser = await stage.browser(hub);
  const killed = await browser.open('/?member=1');
  await killed.member('1', RUNS_HERE);
  await unmark(killed, '1');
  await browser.kill();

  await browser.start();
  const tab = await browser.open('/?member=1');
  await tab.member('1', RUNS_HERE);

  // It also starts in a page that names no member.
  await unmark(tab, '1');
  await tab.page.goto(hub.url);
  await tab.member('1', RUNS_HERE);
  await until('a new marker', () => markers(tab, '1'));
});

scene('a member that was added just before a reload starts again', async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const tab = await browser.open('/');
  await tab.leader();
  await tab.section('Health');
  await tab.page.getByRole('button', { name: 'Add a member' }).click();
  await tab.member('4', RUNS_HERE);
  await unmark(tab, '4');

  await tab.page.reload();
  await tab.member('4', RUNS_HERE);
  await until('a new marker', () => markers(tab, '4'));
});

scene('a directory that the cluster never admitted is tried, and left alone', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const early = await browser.open('/?member=1');
  await early.member('1', { note: /Waiting for member/ });
  await early.close();
  const [real] = stage.nodes(hub, ['1', '2', '3']);
  await real.serves();
  const tab = await browser.open('/?member=1');
  await tab.member('1', { role: /follower|leader/, place: /elsewhere/ });

  const before = tab.workersSeen;
  await real.kill();
  await until('another Worker', () => tab.workersSeen > before);
  // A refused member's card would offer to replace the real one.
  await tab.member('1', { reason: 'away' });
  real.start();
  await tab.member('1', { role: /follower|leader/, place: /elsewhere/ });
});

// Without a hub, no socket signals that a tab has closed. The other tabs detect it because the
// tab's Web Lock is released.

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';

scene('a page without a hub detects a closed tab', async (stage) => {
  const browser = await stage.browser(stage.ends(await FileServer.start(need('KVORUM_SITE'))));
  const first = await browser.open('/?member=1');
  await browser.open('/?member=2');
  const third = await browser.open('/?member=3');
  await first.leader();
  await first.member('3', { place: /another tab/ });
  await third.close();
  await first.member('3', { role: 'stopped' });
  await first.leader({ running: 2 });
});

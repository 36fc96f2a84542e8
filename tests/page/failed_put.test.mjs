// After an outage, the editor says what became of a write that got no answer.

import assert from 'node:assert/strict';

import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const MEMBERS = ['1', '2', '3'];
const IN_DOUBT = /It may have been done anyway/;

/** A member's frames are encrypted, so only their size shows which of them have this value. */
const LARGE = 'v'.repeat(4000);

scene('a put that found no member is shown as not done once there is a leader', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open();
  await tab.leader();
  await tab.put('before', 'v');
  await tab.row('before', 'v');
  for (const name of MEMBERS) await tab.press(name, 'Stop');
  for (const name of MEMBERS) await tab.member(name, { role: 'stopped' });
  await tab.caption(/No member is reachable/);
  await tab.put('k', 'lost');
  await tab.putSays(/, so nothing was sent: .* that holds it$/);

  for (const name of MEMBERS) await tab.press(name, 'Restart');
  await tab.putSays(/^Put “k”: failed while the cluster was unavailable\.$/);
  assert.equal(await hub.etcdctl.run('get', 'k'), '');
});

/** A tab with the only member, and another browser whose requests go through the hub. */
async function hostAndVisitor(stage) {
  const hub = await stage.hub();
  const host = await (await stage.browser(hub)).open('/?member=1&members=1');
  await host.leader({ running: 1 });
  const visitor = await (await stage.browser(hub)).open();
  return { hub, host, visitor };
}

/**
 * Runs in a member's Worker. Once the member has received a value of so many `bytes`, its socket
 * sends nothing more. `isApplied` is set when it tries to send the value to a watch.
 */
function dropAnswerTo(bytes) {
  const hasValue = (data) => data?.byteLength >= bytes;
  const { send } = WebSocket.prototype;
  const { get } = Object.getOwnPropertyDescriptor(MessageEvent.prototype, 'data');
  let isReceived = false;
  Object.defineProperty(MessageEvent.prototype, 'data', {
    get() {
      isReceived ||= hasValue(get.call(this));
      return get.call(this);
    },
  });
  WebSocket.prototype.send = function (data) {
    if (isReceived) self.isApplied ||= hasValue(data);
    else send.call(this, data);
  };
}

scene('a put whose member stopped before it answered is shown as done', async (stage) => {
  const { hub, host, visitor } = await hostAndVisitor(stage);
  const { page } = visitor;
  await visitor.put('before', 'v');
  await visitor.says('[data-field=put-answer]', /saved/);

  const worker = await host.worker('1');
  await worker.evaluate(dropAnswerTo, LARGE.length);
  await page.locator('#ttl').fill('600');
  await visitor.put('k', LARGE);
  await until('the put to be applied', () => worker.evaluate(() => self.isApplied));
  await host.press('1', 'Stop');
  await visitor.putSays(IN_DOUBT);

  // A failed retry must not hide the result, and the result must not clear a newer TTL.
  await page.getByRole('button', { name: 'Put', exact: true }).click();
  await visitor.putSays(/lack of a lease/);
  await page.locator('#ttl').fill('60');
  await host.press('1', 'Restart');
  await visitor.says('.foot .said', /^Put “k”: it was done at revision 3, although no answer/);
  assert.equal(await page.inputValue('#ttl'), '60');
  assert.ok((await hub.etcdctl.run('get', 'k')).includes(LARGE));
});

/** Runs in a page. Its sockets hold back what they send, until `releaseFrames` is called. */
function holdFrames() {
  const { send } = WebSocket.prototype;
  self.heldFrames = [];
  WebSocket.prototype.send = function (data) {
    self.heldFrames.push([this, data.slice()]);
  };
  self.releaseFrames = () => {
    WebSocket.prototype.send = send;
    for (const [socket, data] of self.heldFrames) socket.send(data);
  };
}

scene('other writes during an outage are shown as not done afterwards', async (stage) => {
  const { hub, host, visitor } = await hostAndVisitor(stage);
  const { page } = visitor;
  const button = (name) => page.getByRole('button', { name, exact: true });
  async function pressDuringOutage(control, outcome, meanwhile) {
    // The member goes while the write is on its way, so the page cannot know that it has not arrived.
    await page.evaluate(holdFrames);
    await control.click();
    await page.waitForFunction(() => self.heldFrames.length > 0);
    await host.press('1', 'Stop');
    await visitor.putSays(IN_DOUBT);
    await page.evaluate(() => self.releaseFrames());
    await meanwhile?.();
    await host.press('1', 'Restart');
    await visitor.putSays(outcome);
  }
  const NOT_DONE = /As of revision \d, it was not done so far\.$/;
  for (const key of ['one', 'two']) await hub.etcdctl.run('put', key, 'old');
  await visitor.section('Keys');

  await visitor.edit('one');
  await pressDuringOutage(button('Delete'), NOT_DONE);
  assert.equal(await page.locator('#undo').count(), 0);

  await button('New key').click();
  await page.locator('#key').fill('two');
  await page.locator('#value').fill('new');
  await pressDuringOutage(button('Put'), /^Put “two”: not done, because the key exists/, () =>
    page.locator('#value').fill('typed later'),
  );
  assert.equal(await button('Use theirs').count(), 0, 'a choice would discard the later text');

  await pressDuringOutage(button('Put'), /exists already/, () => page.locator('#ttl').fill('60'));
  await button('Overwrite theirs').click();
  await visitor.says('[data-field=put-answer]', /saved, without your later edit/);
  assert.equal(await page.inputValue('#ttl'), '60');
  await page.locator('#ttl').fill('');

  await filter(visitor, 'prefix', 'tw');
  await button('Delete 1 key…').click();
  await page.locator('.doomed .danger').waitFor();
  await pressDuringOutage(page.locator('.doomed .danger'), NOT_DONE);
});

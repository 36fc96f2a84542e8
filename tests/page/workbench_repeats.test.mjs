// An action of Keys or Access that is repeated, or meets another, is neither lost nor misreported.

import assert from 'node:assert/strict';
import { cp, rename, rm } from 'node:fs/promises';

import { HUB_GONE, scene } from '../lib/scene.mjs';
import { downloads, press, serverWithPage } from './lib/page.mjs';

const CONFLICT = '[data-field=conflict]';
const ANSWER = '[data-field=put-answer]';

async function run(etcdctl, ...lines) {
  for (const line of lines) await etcdctl.run(...line.split(' '));
}

/** Closes the page's connection right after it has sent a message with this text. */
function loseAnswer(text) {
  const send = WebSocket.prototype.send;
  WebSocket.prototype.send = function (data) {
    send.call(this, data);
    if (!new TextDecoder().decode(data).includes(text)) return;
    WebSocket.prototype.send = send;
    this.close();
  };
}

/** Delays the page's messages until `self.release` is called. */
function delayRequests() {
  const [send, delayed] = [WebSocket.prototype.send, []];
  WebSocket.prototype.send = function (data) {
    delayed.push([this, data.slice()]);
  };
  self.release = () => {
    WebSocket.prototype.send = send;
    for (const [socket, data] of delayed) socket.send(data);
  };
}

scene('a copy loses no update after its first put, or if it is from History', async (stage) => {
  const fill = (etcdctl) => run(etcdctl, 'put a one', 'put b other');
  const { etcdctl, tab } = await serverWithPage(stage, fill);
  const { page } = tab;
  await downloads(tab);
  const ways = {
    put: async () => {
      await press(tab, 'Download');
      await page.fill('#value', 'first try');
      await press(tab, 'Put');
      await tab.says(ANSWER, /saved/);
    },
    history: async () => {
      await press(tab, 'History');
      await page.dispatchEvent('.history .difference', 'copy');
    },
    link: async () => {
      await page.getByTitle('Link to this version').click();
      await tab.says('[data-field=past]', /has not changed since/);
      await press(tab, 'Download');
    },
  };
  await tab.edit('a');
  for (const [name, takeAlong] of Object.entries(ways)) {
    await takeAlong();
    await tab.edit('b');
    await etcdctl.run('put', 'a', `theirs, after the ${name}`);
    await tab.edit('a');
    await page.fill('#value', name);
    await press(tab, 'Put');
    await tab.says(CONFLICT, new RegExp(`copied it.*theirs, after the ${name}`));
    await press(tab, 'Overwrite theirs');
    await tab.says(ANSWER, /saved/);
  }
});

scene('a download loses no update after Load it, or after a later cut', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, (it) => it.run('put', 'a', 'one'));
  const { page } = tab;
  await downloads(tab);
  await tab.edit('a');
  await press(tab, 'Download');
  await etcdctl.run('put', 'a', 'theirs');
  await press(tab, 'Load it');
  await page.dispatchEvent('#value', 'cut');
  await page.fill('#value', 'one, edited');
  await press(tab, 'Put');
  await tab.says(CONFLICT, /copied it.*theirs/);
  assert.equal(await etcdctl.value('a'), 'theirs');
});

scene('the undo of a folder goes on where it has stopped', async (stage) => {
  stage.expects(...HUB_GONE, /WebSocket is already in CLOSING/);
  const fill = async (etcdctl) => {
    for (const hundreds of [1, 2, 3]) {
      const put = (_, n) => `put x/${hundreds * 100 + n} value-${hundreds * 100 + n}\n`;
      await etcdctl.feed(`\n${Array.from({ length: 100 }, put).join('')}\n\n`, 'txn');
    }
  };
  const { etcdctl, tab } = await serverWithPage(stage, fill, '/#/keys&prefix=x/');
  await press(tab, 'Delete 300 keys…');
  await press(tab, 'Delete 300 keys');
  await tab.says(ANSWER, /deleted 300 keys/);
  await tab.page.evaluate(loseAnswer, 'value-300');
  await tab.page.click('#undo-many');
  await tab.says('[data-outcome=unknown]', /has stopped/);
  const stopped = await tab.page.textContent('#put-error');

  assert.equal(await etcdctl.run('del', 'x/100'), '1\n');
  await tab.caption(/live/);
  await tab.page.click('#undo-many');
  await tab.says(ANSWER, /^300 keys restored\.$/);
  assert.equal(await etcdctl.run('get', 'x/100'), '');
  assert.equal(await etcdctl.value('x/399'), 'value-399');
  assert.match(stopped, /has stopped after 128 keys/);
});

scene('Deleted keys are read anew after a rollback', async (stage) => {
  stage.expects(...HUB_GONE);
  const { server, etcdctl, tab } = await serverWithPage(stage, (it) => it.run('put', 'a', 'one'));
  const copy = `${server.dir}-copy`;
  await tab.row('a', 'one');
  await server.kill();
  await cp(server.dir, copy, { recursive: true });
  await server.start();
  await etcdctl.run('del', 'a');
  await tab.rowOf('a').waitFor({ state: 'detached' });
  await press(tab, 'Deleted keys');
  await tab.says('[data-field=deletions]', /^1 key found/);

  await server.kill();
  await rm(server.dir, { recursive: true });
  await rename(copy, server.dir);
  await server.start();
  await tab.says('[data-field=deletions]', /^No key found/);
});

scene('another action does not pass for a put that was not sent', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, (it) => it.run('put', 'a', 'one'));
  const { page } = tab;
  await tab.edit('a');
  await page.fill('#value', 'mine');
  await page.fill('#ttl', '600');
  await page.evaluate(delayRequests);
  await press(tab, 'Set expiry');
  await press(tab, 'Put');
  await page.evaluate(() => self.release());
  await tab.says(ANSWER, /^Change the expiry.*saved/);
  assert.equal(await etcdctl.value('a'), 'one');
  await page.getByText('Your edit is not stored yet.').waitFor();

  await press(tab, 'Put');
  await tab.says(ANSWER, /^Put.*saved/);
  await tab.says('[data-field=unstored]', /^$/);
});

scene('Access says that a change was not sent while another was waiting', async (stage) => {
  const users = (etcdctl) => run(etcdctl, 'user add ann:old', 'role add team');
  const { tab } = await serverWithPage(stage, users, '/#/access');
  const fill = (label, text) => tab.page.getByLabel(label, { exact: true }).fill(text);
  await press(tab, 'Change password of ann');
  for (const label of ['New password', 'New password again']) await fill(label, 'new');
  await fill('Give the user', 'ann');
  await fill('the role', 'team');
  await tab.page.evaluate(delayRequests);
  await press(tab, 'Grant');
  await press(tab, 'Change the password');
  await tab.page.evaluate(() => self.release());
  await tab.says('.access .said', /The role is granted/);
  await tab.says('.access [role=alert]', /was not sent/);
  await press(tab, 'Delete the role team');
  await tab.says('.access [role=alert]', /^$/);
});

scene('Permit asks before it takes a right away', async (stage) => {
  const roles = (it) => run(it, 'role add team', 'role grant-permission team read app/ --prefix');
  const { etcdctl, tab } = await serverWithPage(stage, roles, '/#/access');
  const permit = async (label) => {
    await tab.page.getByLabel('May', { exact: true }).selectOption({ label });
    await press(tab, 'Permit');
  };
  await tab.says('[data-access-role=team] li', /^read /);
  await tab.page.getByLabel('Name of the role').fill('team');
  await tab.page.getByLabel('Prefix or key').fill('app/');
  await permit('write');
  await tab.says('.access .question', /team may read .*app\/.* only write/);
  assert.match(await etcdctl.run('role', 'get', 'team'), /KV Read:\n.*app\//);
  await press(tab, 'Replace the permission');
  await tab.says('[data-access-role=team] li', /^write /);
  await permit('read and write');
  await tab.says('[data-access-role=team] li', /^read and write /);
});

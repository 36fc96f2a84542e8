// Invitations: a link makes a member of another browser.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

// A cluster takes nobody in before its members have been connected for five seconds.
const HEALTHY_MS = 20_000;

scene('whoever opens the link of an invitation is a member', async (stage) => {
  const hub = await stage.hub();
  const home = await stage.browser(hub);
  const tab = await home.open('/');
  await tab.leader();
  const link = await invite(tab, 'Ann & Bo');
  const codes = await tab.page.getByRole('img', { name: 'The link as a QR code' }).count();
  assert.equal(codes, 0, 'no phone reaches 127.0.0.1');

  const away = await stage.browser(hub);
  const guest = await away.open(link.slice(hub.url.length));
  const name = await until('the guest to have a name', () =>
    new URL(guest.page.url()).searchParams.get('member'));
  await tab.member(name, { role: 'follower', place: /elsewhere/ }, HEALTHY_MS);
  await guest.member(name, { role: 'follower', place: /in this tab/ });
  await guest.member('1', { place: /elsewhere/ });
  await guest.says('[data-field=welcome]', /^Ann & Bo invites you to the cluster “default” at 127/);
  await guest.put('from', 'far away');
  await tab.row('from', 'far away');
  const members = await ctl(hub, 'member', 'list');
  assert.match(members, new RegExp(`guest, ${name}, .*, false`));

  // Its browser knows it from now on, also without the link.
  await guest.close();
  await tab.member(name, { role: 'stopped', place: /runs nowhere/ });
  const again = await away.open('/');
  await again.member(name, { role: 'follower', place: /in this tab/ });

  // The link was for one. Who comes too late is told so.
  const late = await stage.browser(hub);
  const refused = await late.open(`${link.slice(hub.url.length)}&member=late`);
  await until('words for who is late', async () =>
    /was revoked, is used up/.test((await refused.card('late'))?.note));

  // Who has gone for good is let go.
  await again.close();
  await tab.member(name, { role: 'stopped', place: /runs nowhere/ });
  await tab.press(name, 'Remove');
  await tab.press(name, 'Remove it permanently?');
  await until('its card to be gone', async () => !(await tab.card(name)));
});

scene('an invitation to servers is followed at any of them', async (stage) => {
  const servers = await stage.servers(['a', 'b', 'c'], { shortTimeouts: true });
  const console = await (await stage.browser(servers[0])).open('/');
  const links = [await invite(console), await ctl(servers[1], 'member', 'invite')];
  // At most one of the two leads: the other one's relay is the way to it.
  const guests = await Promise.all(links.map(async (link) => {
    const { origin, pathname, search, hash } = new URL(link.trim());
    const browser = await stage.browser({ url: origin });
    const page = await browser.open(`${pathname}${search}${hash}`);
    const name = await until('the guest to have a name', () =>
      new URL(page.page.url()).searchParams.get('member'));
    return { name, page, browser };
  }));
  for (const { name, page } of guests) {
    await page.member(name, { role: 'follower', place: /in this tab/ }, HEALTHY_MS);
  }
  // One is at the relay of another server, and its leader knows of it.
  await guests[0].page.member(guests[1].name, { role: 'follower', place: /elsewhere/ });
  await servers[0].etcdctl.run('put', 'from', 'a server');
  for (const { page } of guests) await page.row('from', 'a server');
  await guests[1].page.put('from', 'a guest');
  await guests[0].page.row('from', 'a guest');

  const [{ name, page, browser }] = guests;
  // It comes back without the link.
  await page.close();
  const again = await browser.open('/');
  await again.member(name, { role: 'follower', place: /in this tab/ });
});

scene('guests come and go, and a lone server goes on', async (stage) => {
  const [server] = await stage.servers(['solo'], { shortTimeouts: true });
  const link = (await ctl(server, 'member', 'invite', '--uses', '9', '--vote')).trim();
  const { pathname, search, hash } = new URL(link);
  const browser = await stage.browser(server);
  const tab = await browser.open(`${pathname}${search}${hash}`);
  const name = await until('the guest to have a name', () =>
    new URL(tab.page.url()).searchParams.get('member'));
  await tab.member(name, { role: 'follower', place: /in this tab/ }, HEALTHY_MS);
  const guests = stage.nodes(server, ['n1', 'n2', 'n3', 'n4'], { join: link });
  for (const guest of guests) await guest.serves();
  await tab.put('from', 'a guest');
  const put = (value) => server.etcdctl.run('put', 'from', value);
  await put('the server');
  await tab.row('from', 'the server');
  await guests[0].kill();
  await put('one was killed');
  process.kill(guests[1].child.pid, 'SIGSTOP');
  await put('one is frozen');
  await guests[2].stop();
  await put('one has left');
  await tab.close();
  await put('the tab is closed');
  process.kill(guests[1].child.pid, 'SIGCONT');
  await guests[1].serves();
  for (const guest of [guests[1], guests[3]]) await guest.kill();
  await put('nobody is left');
  const members = await server.etcdctl.run('endpoint', 'status', '--write-out=json');
  assert.equal(JSON.parse(members)[0].Status.errors ?? null, null);
});

scene('a member whose data is gone is replaced on its card', async (stage) => {
  stage.expects(...HUB_GONE);
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  await tab.put('kept', 'by the others');
  await tab.row('kept', 'by the others');
  await tab.press('3', 'Stop');
  await tab.member('3', { role: 'stopped' });
  await until('its data to be gone', () => tab.page.evaluate(async () => {
    const top = await navigator.storage.getDirectory();
    const home = await (await top.getDirectoryHandle('kvorum')).getDirectoryHandle('default');
    await home.removeEntry('3', { recursive: true });
    return true;
  }));
  await tab.press('3', 'Restart');
  await tab.member('3', { reason: 'refused' });
  await tab.press('3', 'Replace');
  await tab.press('3', 'Replace it with an empty one?');
  await tab.member('3', { role: 'follower', place: /in this tab/ }, HEALTHY_MS);
  const { revision } = await tab.card('1');
  await tab.member('3', { revision });
});

/** Makes a link on the page, and answers it. */
async function invite(tab, from = '') {
  await tab.show();
  await tab.section('Cluster');
  await tab.page.getByRole('button', { name: 'Invite', exact: true }).click();
  await tab.page.getByLabel('From').fill(from);
  await tab.page.getByRole('button', { name: 'Make a link' }).click();
  return until('a link', () => tab.page.evaluate(() =>
    document.querySelector('[data-field=invitation]')?.value));
}

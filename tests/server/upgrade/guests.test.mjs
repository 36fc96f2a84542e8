// Guests of the last release's npm package in today's clusters. `--long upgrade` builds that package.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { ctl } from '../../lib/etcdctl.mjs';
import { Machine, instanceOf, unpack } from '../../lib/machines.mjs';
import { Peers } from '../../lib/peers.mjs';
import { scene } from '../../lib/scene.mjs';
import { startSlowLine } from '../../lib/slow_line.mjs';
import { sleep, until } from '../../lib/until.mjs';

const BOOTS = 1030;

scene(
  'a released guest rests beside a current one, at an object and at a server',
  async (stage) => {
    const file = await unpack(stage, 'KVORUM_RELEASED_PACKAGE');
    const { open } = await import(file('joined/node/index.js'));
    const peers = await Peers.start(stage, { MEMBERS: 1 });
    const [server] = await stage.servers(['a'], { shortTimeouts: true });
    const play = async (place, url, invite) => {
      const line = await startSlowLine(stage, 10_000_000, new URL(url).port, 0);
      const link = async () => (await invite()).trim().replace(url, line.url);
      const released = await open({
        dir: join(stage.dir, `released-${place}`),
        join: await link(),
      });
      stage.others.unshift({ end: () => released.close() });
      const current = await peers.guest(`current-${place}`, { join: await link() });
      await sleep(30_000);
      for (const [writer, reader] of [
        [released, current],
        [current, released],
      ]) {
        const { revision } = await writer.put('k', '');
        const read = () => reader.get('k', { serializable: true });
        await until('the put', async () => (await read()).revision === revision);
      }
    };
    await Promise.all([
      play('object', peers.url, peers.invitation),
      play('server', server.url, () => ctl(server, 'member', 'invite')),
    ]);
  },
);

for (const [voters, guests] of [
  ['KVORUM_PACKAGE', 'KVORUM_RELEASED_PACKAGE'],
  ['KVORUM_RELEASED_PACKAGE', 'KVORUM_PACKAGE'],
]) {
  scene(`a guest of ${guests} returns after ${BOOTS} boots of the other's voter`, async (stage) => {
    const voter = new Machine(await instanceOf(await unpack(stage, voters), 'kvorum_worker'), {
      member: '1',
      members: ['1'],
    });
    const machines = [voter];
    let now = 1;
    let link;
    function run(ms) {
      for (const end = now + ms; now < end; now += 1) {
        for (const [index, machine] of machines.entries()) {
          machine.step(now);
          const frames = machine.frames.splice(0).filter(() => link);
          for (const frame of frames) machines[1 - index].member.frame(now, link, frame);
        }
      }
    }
    function call(machine, path, body) {
      machine.member.ask(now, 1, now, `/v3/${path}`, JSON.stringify(body));
      run(500);
      const { code, text } = machine.answers.pop();
      assert.equal(code, 0, text);
      return JSON.parse(text);
    }
    function connect(number) {
      link = number;
      for (const { member } of machines) member.linkUp(now, link, true, false);
      run(2000);
      for (const machine of machines) call(machine, 'kv/put', { key: btoa('k') });
    }
    voter.boot(now);
    run(100);
    const { key } = call(voter, 'cluster/member/add', { invitation: { uses: 1 } }).invitation;
    const invitation = Buffer.from(key, 'base64').toString('hex');
    const options = { member: 'guest', members: ['guest'], invitation };
    const guest = new Machine(
      await instanceOf(await unpack(stage, guests), 'kvorum_worker'),
      options,
    );
    guest.boot(now);
    machines.push(guest);
    run(50);
    connect(1);
    guest.member.linkDown(now, link);
    link = undefined;
    for (let count = 0; count < BOOTS; count += 1) {
      voter.boot(now);
      run(5);
    }
    connect(2);
  });
}

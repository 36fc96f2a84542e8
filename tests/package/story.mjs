// A test with many faults beside busy clients, which runs on every platform. It returns all that the
// clients have seen, with the times of the clock.

export async function story({ Clock, cluster }, seed) {
  const clock = new Clock();
  const etcd = await cluster({ seed, clock });
  const seen = [];
  const note = (...words) => seen.push([clock.now(), ...words].join(' '));
  const lease = await etcd.client.lease(5);
  lease.signal.onabort = () => note('lease lost');
  note('lease', lease.id);
  const reading = etcd.members
    .map(async ({ name, client }) => {
      for await (const { value, modRevision } of client.watch('key'))
        note(name, 'hears', value, modRevision);
    })
    .map((watching) => watching.catch((error) => note(error.message)));
  const faults = [
    () => etcd.crash('leader'),
    () => etcd.recover(),
    () => etcd.isolate('leader'),
    () => etcd.slow(30),
    () => etcd.heal(),
    () => etcd.freeze('follower'),
    () => etcd.dropConnections(),
    () => etcd.loseAnswer('key'),
    () => etcd.loseMajority(),
    () => etcd.recover(),
    () => etcd.restart('leader'),
    () => etcd.compact(),
  ];
  for (const [step, fault] of faults.entries()) {
    const writes = etcd.members.map(({ name, client }) =>
      client.put('key', `${step} at ${name}`).then(
        ({ revision }) => note(name, 'wrote', revision),
        (error) => note(name, error.message),
      ),
    );
    note('fault', step, await fault());
    await clock.advanceUntil(Promise.race(writes));
    await clock.advance(step === 8 ? 8000 : 300);
  }
  // The watch of the restarted member may still be in its pause before it reconnects.
  await clock.advanceUntil(Promise.all(reading));
  note('term', (await etcd.client.status()).raftTerm);
  await etcd.close();
  return seen.join('\n');
}

// What a tab does in a life: see lives.mjs. It runs in browsers and in the simulation.

/** Returns the function that begins an operation. `report` gets its outcome, and all events. */
export function application(open, report) {
  const clients = new Map();
  const failure = ({ code, message, unsent }) => ({ code, message, unsent });

  async function watch(client, etcd) {
    try {
      for await (const { key, modRevision } of etcd.watch('k', { prefix: true, revision: 1 }))
        report({ client, event: { key, modRevision } });
    } catch (error) {
      report({ client, watchError: failure(error) });
    }
  }

  const operations = {
    open: (etcd, { client }) => void watch(client, etcd),
    close: (etcd) => etcd.close(),
    put: async (etcd, { id }) => (await etcd.put(`k${id}`, '')).revision,
    get: async (etcd) => (await etcd.get('k', { prefix: true })).kvs.map(({ key }) => key),
  };

  return (operation) => {
    const { id, type, client, dir } = operation;
    if (type === 'open') clients.set(client, open(dir));
    clients
      .get(client)
      .then((etcd) => operations[type](etcd, operation))
      .then(
        (result) => report({ id, result }),
        (error) => report({ id, error: failure(error) }),
      );
  };
}

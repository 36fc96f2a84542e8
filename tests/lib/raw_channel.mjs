// A page's socket to a store, on which each request goes in a message of its own. The Worker
// serves it below `/socket`.

import { once } from 'node:events';

import { CHANNEL } from '../../worker/package/client/protocol.js';
import { WebSocket } from './stores.mjs';

export async function rawChannel(stage, stores, name, { route = 'socket' } = {}) {
  const url = `${stores.url.replace('http', 'ws')}/${route}${CHANNEL}?acknowledges`;
  const socket = new WebSocket(url, ['Bearer', await stores.token(name)]);
  stage.others.unshift({ end: () => socket.terminate() });
  await once(socket, 'open');
  socket.send('{"session":"1","pieces":true}');
  await new Promise((resolve) => socket.on('message', (data) => /session/.test(data) && resolve()));
  let id = 0;
  return {
    request(path, body) {
      id += 1;
      const request = { id, path, body: JSON.stringify(body), until: 2 ** 50, acked: 1 };
      socket.send(JSON.stringify([request]));
    },
    close: () => socket.close(),
  };
}

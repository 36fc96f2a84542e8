// A TCP proxy whose connections can be closed, or blackholed without either end noticing.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** Runs a proxy for the server at this URL until the test ends. */
export async function startLink(stage, url) {
  const open = new Set();
  const requesting = new Set();
  const server = createServer((client) => {
    requesting.add(client);
    client.on('close', () => requesting.delete(client));
    client.on('data', (data) => data.includes('Upgrade: websocket') && requesting.delete(client));
    const pair = [client, connect(new URL(url).port, '127.0.0.1')];
    pair.forEach((socket, n) => {
      open.add(socket.setNoDelay().on('error', () => {}));
      socket.pipe(pair[1 - n]);
      socket.on('close', () => open.delete(socket) && !socket.isSilenced && pair[1 - n].end());
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return stage.ends({
    url: `http://127.0.0.1:${server.address().port}`,
    /** Closes the connections that are no WebSockets, which a browser keeps for later requests. */
    closeIdle: () => requesting.forEach((socket) => socket.destroy()),
    cut: () => open.forEach((socket) => socket.destroy()),
    /** The open connections drop all bytes from now on. New ones work. */
    silence: () =>
      open.forEach((socket) => {
        socket.unpipe().resume().isSilenced = true;
      }),
    end() {
      server.close();
      this.cut();
    },
  });
}

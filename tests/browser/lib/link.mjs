// A TCP proxy whose connections can be cut, or can die without a word to either end.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** Starts a proxy for the server at this URL, until the end of the test. */
export async function startLink(stage, url) {
  const open = new Set();
  const server = createServer((client) => {
    const ends = [client, connect(new URL(url).port, '127.0.0.1')];
    ends.forEach((end, n) => {
      open.add(end.setNoDelay().on('error', () => {}));
      end.pipe(ends[1 - n]);
      end.on('close', () => open.delete(end) && !end.isSilenced && ends[1 - n].end());
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return stage.ends({
    url: `http://127.0.0.1:${server.address().port}`,
    cut: () => open.forEach((end) => end.destroy()),
    /** The open connections drop all bytes from now on. New ones work. */
    silence: () => open.forEach((end) => { end.unpipe().resume().isSilenced = true; }),
    end() {
      server.close();
      this.cut();
    },
  });
}

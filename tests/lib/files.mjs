// A plain file server, as any static host is one.

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join, normalize } from 'node:path';

export const TYPES = {
  '.html': 'text/html', '.js': 'text/javascript', '.mjs': 'text/javascript', '.css': 'text/css',
  '.wasm': 'application/wasm', '.json': 'application/json', '.svg': 'image/svg+xml',
};

export class FileServer {
  /** Serves a directory on a free port of this machine. */
  static async start(dir) {
    const asked = [];
    const server = createServer(async ({ url }, response) => {
      const { pathname } = new URL(url, 'http://localhost');
      asked.push(pathname);
      const path = join(dir, normalize(decodeURIComponent(pathname)), pathname.endsWith('/') ? 'index.html' : '');
      try {
        const body = await readFile(path);
        response.writeHead(200, {
          'Content-Type': TYPES[extname(path)] ?? 'text/plain',
          // As GitHub Pages has browsers keep all files.
          'Cache-Control': 'max-age=600',
        });
        response.end(body);
      } catch {
        response.writeHead(404).end();
      }
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address();
    return {
      /** The paths that it was asked for, in this order. */
      asked,
      url: `http://127.0.0.1:${port}`,
      end() {
        server.close();
        server.closeAllConnections();
      },
    };
  }
}

// The web UI's files for `cargo xtask edge`. On Cloudflare the platform serves them, as assets.

const TYPES = {
  css: 'text/css',
  html: 'text/html; charset=utf-8',
  js: 'text/javascript',
  json: 'application/json',
  md: 'text/plain; charset=utf-8',
  png: 'image/png',
  svg: 'image/svg+xml',
  txt: 'text/plain; charset=utf-8',
  wasm: 'application/wasm',
};

export default {
  async fetch(request, env) {
    const { pathname } = new URL(request.url);
    const path = pathname.endsWith('/') ? `${pathname}index.html` : pathname;
    const file = await env.FILES.fetch(`http://files${path}`);
    if (!file.ok) return new Response('Not Found\n', { status: 404 });
    const type = TYPES[path.split('.').pop()] ?? 'application/octet-stream';
    return new Response(file.body, { headers: { 'Content-Type': type } });
  },
};

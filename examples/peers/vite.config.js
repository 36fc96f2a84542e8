// @ts-ignore The plugin is not installed in Kvorum's repository.
import { VitePWA } from 'vite-plugin-pwa';

// A service worker keeps the page's files, so that the page reloads without the network.
const workbox = {
  globPatterns: ['*.html', 'assets/*'],
  maximumFileSizeToCacheInBytes: 5e6,
  navigateFallback: null,
};

export default {
  plugins: [VitePWA({ registerType: 'autoUpdate', manifest: false, workbox })],
  server: {
    proxy: { '^/(invitation|relay)': { target: 'http://localhost:8787', ws: true } },
    // Vite serves the project's files, which include the secrets and the cluster's data.
    fs: { deny: ['.*', '*.{crt,key,pem}', '**/.git/**', '**/.wrangler/**'] },
  },
};

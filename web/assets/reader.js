// A Worker that formats YAML with the module terminal/, and posts the result, or why it failed.

import { loadModule } from '../scripts/wasm.js';

self.onmessage = async ({ data }) => {
  try {
    const { formatYaml } = await loadModule('terminal');
    self.postMessage({ read: formatYaml(data) });
  } catch (error) {
    self.postMessage({ why: error.message });
  }
};

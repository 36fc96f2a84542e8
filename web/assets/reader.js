// A Worker that formats YAML with the module terminal/, and posts the result, or why it failed.

import init, { formatYaml } from '../terminal/kvorum_terminal.js';

self.onmessage = async ({ data }) => {
  try {
    await init({ module_or_path: new URL('../terminal/kvorum_terminal_bg.wasm', import.meta.url) });
    self.postMessage({ read: formatYaml(data) });
  } catch (error) {
    self.postMessage({ why: error.message });
  }
};

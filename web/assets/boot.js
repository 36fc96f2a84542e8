// Loads the page's module, or that of the Lab. A file of its own, because the page allows no inline
// scripts.

// In a frame of another page: what is shown, and in which colours. See embed.js.
const asked = new URLSearchParams(location.search);
const root = document.documentElement;
if (asked.has("show")) {
  root.dataset.show = asked.get("show");
}
const theme = (asked.get("theme") ?? "").matchAll(/([a-z-]+):([\w#%.,() '"/-]+)/g);
for (const [, name, value] of theme) {
  // A style must not load anything.
  if (!/url|image/i.test(value)) {
    root.style.setProperty(`--${name}`, value);
  }
}

if (asked.has("lab")) {
  const link = '<link rel="stylesheet" href="assets/lab.css?{{build}}">';
  document.head.insertAdjacentHTML("beforeend", link);
}

const path = asked.has("lab") ? "../lab/kvorum_lab" : "../kvorum_web";
// Both come at once: the script does not wait for the module, nor the module for the script.
const module = fetch(new URL(`${path}_bg.wasm?{{build}}`, import.meta.url));
const start = ({ default: init }) => init({ module_or_path: module });
import(`${path}.js?{{build}}`).then(start).catch((error) => {
  const box = document.getElementById("loading");
  if (box) {
    box.textContent = `The web UI could not be started: ${error?.message ?? error}`;
  }
}).then(() => dispatchEvent(new Event("kvorum-started"))); // for early-workers.js

// <kvorum-cluster>: a live cluster within any web page, such as documentation or a blog.
//
//   <script type="module" src="https://HOST/kvorum/assets/embed.js"></script>
//   <kvorum-cluster show="keys" cluster="docs"></kvorum-cluster>
//
// It is a frame with the page from a host of files, or from a hub that lets itself be framed. `src`
// names that host where this script comes from another one. All other attributes are words of the
// page's address. CSS variables `--kvorum-NAME` become those of the page: see the top of its
// style.css.

import { setLessonCluster } from './embed-lesson.js';

const THEME = [
  'ground', 'panel', 'sunk', 'line', 'text', 'soft', 'accent', 'accent-text', 'accent-sunk',
  'flash', 'radius', 'gap', 'sans', 'mono',
];
// These are about the frame, and not about what is in it.
const OWN = new Set(['src', 'id', 'class', 'style', 'title', 'slot', 'hidden']);

// In Node, where a site may be rendered beforehand, there are no elements.
const Base = globalThis.HTMLElement ?? class {};

export class KvorumCluster extends Base {
  #frame;

  connectedCallback() {
    const root = this.shadowRoot ?? this.attachShadow({ mode: 'open' });
    root.innerHTML = `<style>
      :host { display: block; height: 512px; }
      :host([lesson]) { height: 760px; }
      :host([hidden]) { display: none; }
      iframe { width: 100%; height: 100%; border: 0; border-radius: inherit; }
    </style>`;
    this.#frame = document.createElement('iframe');
    this.#frame.title = this.title || 'An etcd cluster that runs in this page';
    this.#frame.loading = 'lazy';
    // For a hub on this machine, which browsers ask their user about.
    const local = this.hasAttribute('hub') ? '; loopback-network' : '';
    this.#frame.allow = `clipboard-write${local}`;
    this.#frame.src = this.address;
    root.append(this.#frame);
  }

  /** The address of the framed page. */
  get address() {
    const beside = new URL('..', import.meta.url);
    const address = new URL(this.getAttribute('src') ?? beside, document.baseURI);
    const query = address.searchParams;
    for (const { name, value } of this.attributes) if (!OWN.has(name)) query.set(name, value);
    if (query.has('lesson')) setLessonCluster(this, query);
    else if (!query.has('show')) query.set('show', 'members keys');
    const style = getComputedStyle(this);
    const theme = THEME.map((name) => [name, style.getPropertyValue(`--kvorum-${name}`).trim()]);
    const set = theme.filter(([, value]) => value).map(([name, value]) => `${name}:${value}`);
    if (set.length > 0) query.set('theme', set.join(';'));
    return address.href;
  }
}

globalThis.customElements?.define('kvorum-cluster', KvorumCluster);

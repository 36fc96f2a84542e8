import type { open } from './index.js';

/** Makes the function `open` of a platform; open.js describes what that offers. */
export function opener(platform: object): typeof open;

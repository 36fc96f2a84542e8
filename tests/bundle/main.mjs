// Bundles and minifies a product of `cargo xtask` with esbuild: `node main.mjs site|worker|package`.
//
// Reads the product's scripts and styles from the standard input, as a JSON object of texts by
// their paths, and prints those that are shipped in the same form.

import { json } from 'node:stream/consumers';

import { bundlePackage } from './package.mjs';
import { bundleSite } from './site.mjs';
import { bundleWorker } from './worker.mjs';

const PRODUCTS = { package: bundlePackage, site: bundleSite, worker: bundleWorker };

const files = await json(process.stdin);
process.stdout.write(JSON.stringify(await PRODUCTS[process.argv[2]](files)));

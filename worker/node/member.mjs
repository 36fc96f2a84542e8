#!/usr/bin/env node
// A member's host in Node: its data in a directory, linked to a hub. It says what happens to it,
// a line of JSON each.

import { readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { fileURLToPath, pathToFileURL } from 'node:url';

import { fail, runMember } from '../package/node/program.mjs';

const HERE = dirname(fileURLToPath(import.meta.url));

const USAGE = `A member of a Kvorum cluster in Node.

  node member.mjs --dir DIR --relay URLS [--member NAME] [--members NAMES] [--cluster NAME]
  node member.mjs --dir DIR --join LINK --member NAME

  --dir DIR        where it keeps its data; made when missing
  --relay URLS     a hub's or a server's, such as ws://127.0.0.1:2379/relay; several with commas
                   between them, and any that is up will do
  --join LINK      an invitation: it becomes a member of a cluster that runs
  --member NAME    its name [1]
  --members NAMES  the names of all initial members, with commas between them [1,2,3]
  --cluster NAME   the cluster [default]
  --token TEXT     tells clusters of the same name apart [etcd-cluster, as in tabs and servers]
  --site DIR       the built site, which holds the module [target/site]

Node 20 has a WebSocket only with --experimental-websocket, before member.mjs.
`;

const OPTIONS = {
  dir: { type: 'string' },
  relay: { type: 'string' },
  join: { type: 'string' },
  member: { type: 'string', default: '1' },
  members: { type: 'string', default: '1,2,3' },
  cluster: { type: 'string', default: 'default' },
  token: { type: 'string' },
  site: { type: 'string', default: resolve(HERE, '../../target/site') },
  help: { type: 'boolean', default: false },
};

function args() {
  try {
    const { values } = parseArgs({ options: OPTIONS });
    if (values.help) {
      process.stdout.write(USAGE);
      process.exit(0);
    }
    if (!values.dir || !(values.relay || values.join)) {
      throw new Error('--dir is needed, and --relay or --join');
    }
    return values;
  } catch (error) {
    return fail(`${error.message}\n\n${USAGE}`);
  }
}

const given = args();
if (typeof WebSocket === 'undefined') fail('this Node has no WebSocket; see --help');

const load = (name) => import(pathToFileURL(join(given.site, name)));
const [wasm, { Host, invited }] = await Promise.all([load('kvorum_worker.js'), load('host.js')])
  .catch((error) => fail(`the module is not there; build it with cargo xtask build: ${error.message}`));
await wasm.default({ module_or_path: readFileSync(join(given.site, 'kvorum_worker_bg.wasm')) });

async function converted(files) {
  const module = readFileSync(join(given.site, 'convert/kvorum_convert_bg.wasm'));
  return (await load('convert.js')).converted(files, module);
}

await runMember({ wasm, Host, invited, converted }, given);

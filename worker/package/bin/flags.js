// The flags of `npx kvorum` for the sidecar, which follows another cluster or writes an archive.
// They match the flags of `kvorum server`.

/// <reference types="node" />

import { readFileSync } from 'node:fs';

export const SIDECAR_USAGE = `
Both can follow another cluster, and archive their changes:

  --follow URLS             be a read replica of this etcd; KVORUM_FOLLOW_USER may be NAME:PASSWORD
  --follow-prefix PREFIX    follow only the keys that begin with this
  --follow-cacert FILE, --follow-cert FILE, --follow-key FILE
  --archive URL             s3://BUCKET/PREFIX, with the variables AWS_…, or a directory
  --archive-interval TIME   how often changes are written [5s]
  --archive-keep RULES      what to keep, such as 48h,14d,8w [everything]
  --archive-key-file FILE   encrypt the archive with the key in this file
  --archive-restore         without data, begin with the newest moment of the archive
  --archive-restore-at WHEN or with this revision, or time in UTC
  --archive-restore-users WHOSE  newest, or moment for the users and passwords of that time [newest]
`;

const WITH_VALUE = [
  'follow',
  'follow-prefix',
  'follow-user',
  'follow-cacert',
  'follow-cert',
  'follow-key',
  'archive',
  'archive-interval',
  'archive-keep',
  'archive-key-file',
  'archive-restore-at',
  'archive-restore-users',
];

export const SIDECAR_FLAGS = {
  ...Object.fromEntries(WITH_VALUE.map((name) => [name, { type: 'string' }])),
  'archive-restore': { type: 'boolean' },
};

/**
 * Throws if a flag is empty whose absence would start another cluster, or one without an archive.
 *
 * @param {Record<string, unknown>} values
 */
export function checkNotEmpty(values) {
  const empty = ['archive', 'data-dir', 'follow', 'join', 'relay'].find((it) => values[it] === '');
  if (empty) throw emptyError(`--${empty}`);
}

/** @param {string} name */
const emptyError = (name) =>
  new Error(
    `${name} is empty, as a variable is that was not set: give it a value, or leave it out`,
  );

/** @param {string} flag */
const variableOf = (flag) => `KVORUM_${flag.toUpperCase().replaceAll('-', '_')}`;

/**
 * The options `follow` and `archive` of `open`, from flags or environment variables.
 *
 * @param {Record<string, string | undefined>} values
 */
export function sidecarOptions(values) {
  /** @param {string} name */
  const flag = (name) => values[name] ?? process.env[variableOf(name)];
  /** @param {string} name */
  const file = (name) => {
    const path = flag(name);
    return path && readFileSync(path);
  };
  for (const name of ['archive', 'archive-key-file', 'archive-restore-at', 'follow'])
    if (flag(name) === '') throw emptyError(values[name] === '' ? `--${name}` : variableOf(name));
  for (const name of Object.keys(SIDECAR_FLAGS)) {
    const [main] = name.split('-');
    if (values[name] && !flag(main)) throw new Error(`--${name} needs --${main}`);
  }
  const [user, password] = flag('follow-user')?.split(/:(.*)/s) ?? [];
  return {
    follow: flag('follow') && {
      url: flag('follow'),
      prefix: flag('follow-prefix'),
      user,
      password,
      ca: file('follow-cacert'),
      cert: file('follow-cert'),
      key: file('follow-key'),
    },
    archive: flag('archive') && {
      url: flag('archive'),
      interval: flag('archive-interval'),
      keep: flag('archive-keep'),
      ...(flag('archive-key-file') !== undefined && { key: file('archive-key-file') }),
      restore: flag('archive-restore-at') ?? flag('archive-restore'),
      restoreUsers: flag('archive-restore-users'),
    },
  };
}

/** What `--version` prints. */
export function version() {
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
  return `kvorum ${JSON.parse(manifest).version}\n`;
}

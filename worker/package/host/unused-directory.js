// `open({ dir })` keeps each member in a folder of `dir`, and records their number in a file
// `members-N`. A directory without that file must not have data that a new cluster would ignore.

/**
 * The beginning of the files by which `restoreStore` keeps a directory from opening as an empty
 * store.
 */
export const RESTORING = 'restoring';
export const isMark = (/** @type {string} */ name) => /^restoring-[\da-f-]{36}$/.test(name);
/** The files of `kvorum server`, of a restore, and of etcd. */
const OF_A_SERVER = /^((log|store)-\d{8}|owns-member|member)$/;
const MEMBER_FOLDER = /^[1-9]$/;

/**
 * Throws if a single member, which keeps its files in `dir` itself, would begin beside the data of
 * etcd, of a restore, or of `open`.
 *
 * @param {string} dir
 * @param {string[]} names what the directory has
 */
export function checkNoOtherData(dir, names) {
  const found = names.find((name) => /^(member|members-\d+)$/.test(name));
  if (!found || names.some((name) => /^log-\d{8}$/.test(name))) return;
  const program = found === 'member' ? '`kvorum server`' : '`npx kvorum` without --relay';
  throw new Error(
    `${dir} has data in \`${found}\`, which this member would ignore: start ${program} on it, ` +
      'or choose another directory',
  );
}

/**
 * Throws if a cluster of `count` members must not begin in a directory.
 *
 * @param {string} dir
 * @param {string[]} names what the directory has
 * @param {number} count
 */
export function checkUnused(dir, names, count) {
  if (names.some(isMark)) {
    throw new Error(
      `the restore into ${dir} has not finished: wait for it, repeat it, or delete the directory`,
    );
  }
  const found = names.find((name) => OF_A_SERVER.test(name));
  if (found) {
    throw new Error(
      `${dir} has \`${found}\`, so it is the directory of a server or a restored backup: ` +
        'start `kvorum server` on it, or choose another directory',
    );
  }
  const folders = names.filter((name) => MEMBER_FOLDER.test(name)).length;
  if (names.includes('1') && folders > 1 && folders !== count) {
    throw new Error(
      `${dir} has the folders of ${folders} members, but has lost its file ` +
        `members-${folders}: open it once with ${folders} members`,
    );
  }
}

// Plants violations in a saved history, to show that the checker finds them.

import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Makes a linearizable read return what its client had read at an earlier revision. */
export function makeReadStale(dir) {
  return editFirst(dir, 'operations.json', (operations) => {
    const reads = operations.filter(
      ({ Input, Output }) => Input.Range?.Revision === 0 && !Output.Error,
    );
    for (const [n, read] of reads.entries()) {
      const isOlder = ({ Input, Output }) =>
        JSON.stringify(Input) === JSON.stringify(read.Input) &&
        // Its client has seen a newer revision before the read began.
        Output.Revision < reads[n - 1].Output.Revision;
      const older = reads.slice(0, n).find(isOlder);
      if (older) return Object.assign(read, { Output: older.Output });
    }
    return undefined;
  });
}

/** Drops the events of a response from the middle of a watch. */
export function dropEvent(dir) {
  return editFirst(dir, 'watch.json', (watches) => {
    const withEvents = ({ Responses = [] }) => Responses.filter(({ Events }) => Events);
    const watch = watches.find((each) => withEvents(each).length >= 3);
    watch?.Responses.splice(watch.Responses.indexOf(withEvents(watch)[1]), 1);
    return watch;
  });
}

/**
 * Changes the file of the first client for which `edit` returns a record that it has changed. The
 * other records keep their text, because JavaScript would round the ids of leases.
 */
async function editFirst(dir, name, edit) {
  for (const client of await readdir(dir)) {
    const file = join(dir, client, name);
    const texts = (await readFile(file, 'utf8').catch(() => '')).match(/^\{$.*?^\}$/gms) ?? [];
    const records = texts.map((text) => JSON.parse(text));
    const changed = edit(records);
    if (!changed) continue;
    texts[records.indexOf(changed)] = JSON.stringify(changed);
    return writeFile(file, texts.join('\n'));
  }
  throw new Error(`no ${name} in ${dir} has a record to change`);
}

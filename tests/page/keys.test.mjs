// The keys on show: always those that are there, always called what they are.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** Operations of one transaction; etcd takes 128. */
const AT_ONCE = 100;

scene('very many keys are there at once, and scroll', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  const { page } = tab;
  const names = (folder, count) => Array.from({ length: count }, (_, n) =>
    `${folder}/${String(n).padStart(5, '0')}`);
  for (const folder of ['a', 'b', 'c', 'd']) await putAll(etcdctl, names(folder, 2500));
  await tab.count('10,000 keys');
  // Only the rows in sight are in the page, however many there are.
  assert.ok(Object.keys(await tab.rows()).length < 60);
  await page.getByLabel('Search').fill('C/01234');
  await tab.row('c/01234', 'v');
  await tab.count('1 of 10,000 keys');
  await page.getByLabel('Search').fill('');

  // Folders open by the keyboard, and the end is a key press away.
  await page.locator('#rows').focus();
  for (const key of ['Home', 'ArrowRight', 'End']) await page.keyboard.press(key);
  await page.keyboard.press('ArrowRight');
  await page.keyboard.press('End');
  await tab.row('d/02499', 'v');

  // What is deleted is gone from the count, whether it was in sight or not.
  await etcdctl.run('del', 'a/', '--prefix');
  await tab.count('7500 keys');
  await tab.put('a/again', 'new');
  await tab.count('7501 keys');

  // A slash searches, in values as well.
  await page.locator('#rows').focus();
  await page.keyboard.press('/');
  await page.keyboard.type('NEW');
  await tab.count('0 of 7501 keys');
  await page.getByLabel('Values, too').check();
  await tab.count('1 of 7501 keys');
});

scene('values that no link carries all at once are read one by one', async (stage) => {
  const { hub, etcdctl } = await formed(stage);
  const value = 'x'.repeat(1024 * 1024);
  for (let n = 10; n < 24; n += 1) await etcdctl.feed(value, 'put', `large/${n}`);
  // In another browser, so that all of it comes through the hub.
  const guest = await (await stage.browser(hub)).open('/');
  await guest.count('14 keys');
  await until('a value', async () => (await guest.rows())['large/10']?.value.startsWith('xxxx'));
  await guest.readingSays(/^$/);
});

scene('the rows are always called what they are', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  for (const value of ['one', 'two', 'three']) await etcdctl.run('put', 'k', value);
  await tab.row('k', 'three');
  await tab.caption(/^All keys, live since revision \d+\. Answered by member [123]/);

  const at = tab.page.getByLabel('Read at revision');
  await at.fill('2');
  await tab.caption(/^All keys as they were at revision 2\. They do not change\./);
  await tab.row('k', 'one');
  for (const [wrong, words] of [
    ['99999', /required revision is a future revision/],
    ['2', /^$/],
    ['abc', /“abc” is not a revision/],
    ['-5', /“-5” is not a revision/],
    ['0', /“0” is not a revision/],
  ]) {
    await at.fill(wrong);
    await tab.readingSays(words);
    if (wrong === '2') continue;
    assert.deepEqual(await tab.rows(), {}, wrong);
    await tab.caption(/^$/);
  }
  await at.fill('2');
  await tab.page.getByRole('button', { name: 'Back to now' }).click();
  assert.equal(await tab.page.evaluate(() => document.activeElement.id), 'revision');
  await tab.caption(/^All keys, live/);
});

scene('without a majority the page says what waits and for what', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  await etcdctl.run('put', 'a', '1');
  await tab.row('a', '1');
  for (const name of ['2', '3']) {
    await tab.press(name, 'Stop');
    await tab.member(name, { role: 'stopped', reason: null });
  }
  await tab.caption(/^All keys as of revision \d+\. There is no leader/);

  // Rows of the prefix before say so while another one is waited for, and are gone after that.
  await tab.section('Keys');
  await tab.page.getByLabel('Prefix').fill('pro');
  const waits = /^Read keys that start with “pro”: waiting for a majority \(members 2 and 3 do not/;
  await tab.says('.above .waits', waits);
  await tab.caption(/^All keys as of/);
  await tab.put('lonely', 'v');
  await tab.says('.entry .waits', /^Put “lonely”: waiting for a majority .* \d s so far\./);
  await tab.says('[data-field=put-answer]', /^$/);
  await tab.readingSays(/request timed out|no leader/);
  assert.deepEqual(await tab.rows(), {});
  await tab.caption(/^$/);
  await tab.putSays(/^Put “lonely”: etcdserver: request timed out.*may have been done/);

  // One member's own copy needs nobody else, and says whose it is.
  await tab.page.getByLabel('Prefix').fill('');
  await tab.page.getByLabel('Serializable').check();
  await tab.row('a', '1');
  await tab.caption(/^All keys in member 1’s own copy as of revision/);
  await tab.page.getByLabel('Serializable').uncheck();

  // What was wrong is not wrong any more when the cluster is well.
  await tab.put('late', 'v');
  await tab.press('2', 'Restart');
  await tab.leader({ running: 2 });
  await tab.caption(/^All keys, live/);
  await tab.says('.entry .outcome', /^(Ctrl.Enter puts|Put “late”: answered)/);
  await tab.readingSays(/^$/);
});

scene('bytes come back as they were', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  const held = async (key) => {
    const { kvs } = JSON.parse(await etcdctl.run('get', key, '-w', 'json'));
    return [Buffer.from(kvs[0].value, 'base64').toString('latin1'), kvs[0].version];
  };
  const put = () => tab.page.getByRole('button', { name: 'Put', exact: true }).click();
  const escapes = tab.page.getByLabel('Bytes as \\xff');

  const binary = Buffer.from([0, 0xff, 0xfe, 1, 0x5c, 0x0d, 0x0a]);
  await etcdctl.feed(binary, 'put', 'bin');
  await tab.row('bin', String.raw`\x00\xff\xfe\x01\\\r\n`);
  await tab.edit('bin');
  assert.ok(await escapes.isChecked());
  await put();
  await until('the put', async () => (await held('bin'))[1] === 2);
  assert.equal((await held('bin'))[0], binary.toString('latin1'));
  await escapes.click();
  await tab.putSays(/not text/);
  assert.ok(await escapes.isChecked());

  // By etcdctl no such key can be typed; by the form it can.
  await tab.put(String.raw`k\xff\xfe`, String.raw`\x07`);
  await tab.row(String.raw`k\xff\xfe`, String.raw`\x07`);
  await tab.put('k\\xf', 'v');
  await tab.putSays(/not an escape/);
  assert.equal(await tab.page.evaluate(() => document.activeElement.id), 'key');

  // Text is text, also with backslashes in it.
  const json = String.raw`{"path": "C:\\x", "line": "\n"}`;
  await etcdctl.run('put', 'json', json);
  await etcdctl.run('put', ' ', 'a key of one space');
  await etcdctl.run('put', 'two\nlines', '');
  await tab.row('json', json);
  await tab.edit('json');
  assert.ok(!await escapes.isChecked());
  await put();
  await until('the put', async () => (await held('json'))[1] === 2);
  assert.equal((await held('json'))[0], json);
  await escapes.check();
  await put();
  await until('the put', async () => (await held('json'))[1] === 3);
  assert.equal((await held('json'))[0], json);
  await tab.edit(String.raw`two\nlines`);
  await tab.page.getByLabel('Value', { exact: true }).fill('not empty');
  await put();
  await until('the put', async () => (await held('two\nlines'))[0] === 'not empty');
  assert.equal(await tab.rowOf(' ').locator('.blank').count(), 1);

  // A row shows the beginning of a long value, the editor all of it.
  const long = 'many words '.repeat(200);
  await etcdctl.run('put', 'long', long);
  await tab.edit('long');
  assert.equal(await tab.page.locator('#value').inputValue(), long);
});

scene('JSON and YAML are checked, and made readable', async (stage) => {
  const { tab } = await formed(stage);
  const value = tab.page.getByLabel('Value', { exact: true });
  const format = (name) => tab.page.getByRole('button', { name: `Format ${name}` }).click();
  await tab.show();
  await value.fill('{"a": 1,}');
  await tab.says('.json:not(.none)', /^Invalid JSON: .* line 1/);
  await value.fill('{"a":[1.10]}');
  await format('JSON');
  assert.equal(await value.inputValue(), '{\n  "a": [\n    1.10\n  ]\n}');
  await value.fill('kind: Pod # mine\nspec:\n      mode: 0644\n');
  await format('YAML');
  await tab.says('.json:not(.none)', /^Valid YAML/);
  assert.equal(await value.inputValue(), 'kind: Pod # mine\nspec:\n  mode: 0644\n');
  await value.fill('kind: Pod\nspec: [1,\n');
  await format('YAML');
  await tab.says('.json:not(.none)', /^Invalid YAML: .* line \d/);
});

scene('nobody overwrites what he has not seen', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  const { page } = tab;
  await etcdctl.run('put', 'k', 'one');
  await tab.row('k', 'one');
  await tab.edit('k');
  // What nobody has touched follows the key.
  await etcdctl.run('put', 'k', 'two');
  await until('the editor to follow', async () => (await page.locator('#value').inputValue()) === 'two');
  await page.locator('#value').fill('mine');
  await etcdctl.run('put', 'k', 'theirs');
  await tab.says('[data-field=conflict]', /was changed at revision 4.*theirs.*mine/s);
  await page.getByRole('button', { name: 'Put', exact: true }).click();
  await tab.putSays(/not done, because the key has changed/);
  assert.equal(await etcdctl.value('k'), 'theirs');
  await page.getByRole('button', { name: 'Overwrite theirs' }).click();
  await until('the put', async () => (await etcdctl.value('k')) === 'mine');

  // All of that is in its history, and can be had again.
  await page.getByRole('button', { name: 'History' }).click();
  await page.getByRole('button', { name: /^r3/ }).click();
  await tab.says('.difference', /two.*mine/s);
  await page.getByRole('button', { name: 'Restore this version' }).click();
  await until('the old value', async () => (await etcdctl.value('k')) === 'two');
});

scene('many things at once: events, leases, transactions and deletions', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  const { page } = tab;
  const opens = (name) => page.getByRole('tab', { name, exact: true }).click();
  await opens('Events');
  await page.keyboard.press('ArrowRight');
  await page.getByRole('tab', { name: 'Leases', selected: true }).waitFor();
  await page.getByRole('button', { name: 'Grant' }).click();
  await tab.says('.leases', /\d+ of 60 s/);
  const [lease] = /[0-9a-f]{8,}/.exec(await etcdctl.run('lease', 'list'));
  await etcdctl.run('put', 'held', 'by a lease', `--lease=${lease}`);
  await tab.says('.feed', /put.*held.*by a lease/s);
  await tab.says('.leases', /held/);
  await page.getByRole('button', { name: 'Revoke' }).click();
  await page.getByRole('button', { name: 'Revoke it, and delete 1 key?' }).click();
  await tab.says('.feed', /delete.*held/s);

  await opens('Transaction');
  await page.getByLabel('If: key').fill('once');
  await page.getByLabel('Then: key').fill('once');
  await page.getByLabel('Then: value').fill('only');
  for (const branch of [/“then” was done/, /“else” was done/]) {
    await page.getByRole('button', { name: 'Run it' }).click();
    await tab.says('.told', branch);
  }
  await tab.says('.same', /etcdctl .*txn/);

  for (const name of ['x/1', 'x/2', 'y']) await etcdctl.run('put', name, 'v');
  await opens('Delete many');
  await page.locator('#many-prefix').fill('x/');
  await page.getByRole('button', { name: 'Preview' }).click();
  await tab.says('.doomed', /x\/1.*x\/2/s);
  await page.getByRole('button', { name: 'Delete 2 keys' }).click();
  await until('both to be gone', async () => (await etcdctl.value('x/2')) === undefined);
  assert.equal(await etcdctl.value('y'), 'v');

  // They come back, except for what was put since.
  await etcdctl.run('put', 'x/1', 'newer');
  await page.getByRole('button', { name: 'Undo deleting keys that start with' }).click();
  await until('one to be back', async () => (await etcdctl.value('x/2')) === 'v');
  await tab.says('[role=tabpanel] [role=status]', /1 key restored\. 1 key skipped/);
  assert.equal(await etcdctl.value('x/1'), 'newer');
});

scene('a deletion can be taken back', async (stage) => {
  const { tab, etcdctl } = await formed(stage);
  for (const key of ['a', 'b', 'c']) await etcdctl.run('put', key, `value of ${key}`);
  for (const key of ['a', 'b', 'c']) {
    await tab.row(key, `value of ${key}`);
    await tab.delete(key);
    await tab.row(key, undefined);
  }
  const undo = tab.page.locator('#undo');
  await tab.says('[data-field=deleted]', /^Deleted “c”: answered by member [123]/);
  await undo.click();
  await tab.row('c', 'value of c');
  await tab.says('[data-field=deleted]', /^Restore “c”.*Undo deleting “b”/);

  // What was put since stays.
  await etcdctl.run('put', 'b', 'newer');
  await tab.row('b', 'newer');
  await undo.click();
  await tab.says('[data-field=deleted]', /^“b” was not restored: it exists again/);
  assert.equal(await etcdctl.value('b'), 'newer');
  await undo.click();
  await tab.row('a', 'value of a');
  assert.equal(await undo.count(), 0);
  await tab.page.getByRole('button', { name: 'Dismiss' }).click();
  await tab.says('[data-field=deleted]', /^$/);
});

async function formed(stage) {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/#/keys');
  await tab.leader();
  return { hub, tab, etcdctl: hub.etcdctl };
}

/** Puts many keys, some in each transaction. */
async function putAll(etcdctl, keys) {
  for (let n = 0; n < keys.length; n += AT_ONCE) {
    const puts = keys.slice(n, n + AT_ONCE).map((key) => `put ${key} v\n`).join('');
    await etcdctl.feed(`\n${puts}\n\n`, 'txn');
  }
}

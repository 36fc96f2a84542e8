// `connect` refuses invalid options with an error.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect, connector } from '../../worker/package/client/connect.js';
import { checkOptions } from '../../worker/package/client/options.js';
import { secured } from '../../worker/package/node/https.js';

const URL1 = 'http://127.0.0.1:2379';

const refused = (url, options, message, tlsFetch) =>
  assert.throws(() => connector(tlsFetch)(url, options), { name: 'TypeError', message });

test('an error names a misspelt option and the most similar one', () => {
  refused(URL1, { pasword: 'x' }, 'connect has no option pasword; the nearest one is password');
  refused(URL1, { username: 'x' }, 'connect has no option username; the nearest one is user');
  refused(URL1, { header: {} }, 'connect has no option header; the nearest one is headers');
  refused(
    URL1,
    'http://127.0.0.1:2380',
    'the options of connect must be an object, not the string "http://127.0.0.1:2380"',
  );
  assert.throws(() => checkOptions('live', { byte: true }), /one is bytes$/);
});

test('a user needs a name and a password', () => {
  refused(URL1, { user: 'ann' }, 'the password of user ann is missing');
  refused(URL1, { password: 'pw' }, 'a password was given without a user');
  refused('http://ann@127.0.0.1:2379', {}, 'the password of user ann is missing');
  refused(
    ['http://ann:pw@127.0.0.1:2379', 'http://bob:pw@127.0.0.1:2380'],
    {},
    'the addresses and options contain conflicting credentials',
  );
  refused(
    URL1,
    { token: 'x', headers: { authorization: 'y' } },
    'give either a token or an Authorization header, not both',
  );
});

test('certificates need their key, https, and a platform that supports them', () => {
  const https = 'https://127.0.0.1:2379';
  refused(https, { ca: 'x' }, 'ca, cert and key are not supported in browsers');
  refused(URL1, { ca: 'x' }, 'ca, cert and key require https:// addresses', secured);
  refused(https, { cert: 'x' }, 'cert and key must be given together', secured);
  refused(
    https,
    { ca: 'ca.crt' },
    'ca must be PEM data, not a path: use readFileSync("ca.crt")',
    secured,
  );
});

test('connect can be the callback of map, which passes an index as second argument', () => {
  assert.equal([URL1, 'http://127.0.0.1:2380'].map(connect).length, 2);
});

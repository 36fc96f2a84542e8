// The Worker of the tests of rules and reactions. A store's name chooses which of them it has.

import { ownStore, serveApi, store } from 'kvorum/cloudflare';

import worker, { Store as Base } from 'sessions-worker.js';
import { actions } from 'store-worker.js';

/** The writes that rules have seen, and the reactions that were called, also those that failed. */
const [checked, calls] = [[], []];
let afterCheck = () => {};

const RULES = {
  /** Each user writes short notes of their own, and deletes none that says "keep". */
  notes({ key, value = '', previous, claims }) {
    if (key.endsWith('/throw')) throw new Error('the password is hunter2');
    if (key.endsWith('/async')) return Promise.resolve(true);
    if (key.endsWith('/truthy')) return 1;
    if (value.length > 10) return 'a note has at most 10 characters';
    return key.startsWith(`notes/${claims.user}/`) && previous !== 'keep' && value !== 'bad';
  },
  /** A number only ever grows by one. */
  steps: ({ value, previous = '0' }) => Number(value) === Number(previous) + 1,
  lasting: ({ type }) => type === 'put',
  all: () => true,
};

class Options {
  #prefix = 'open/';

  allow({ key }) {
    return key.startsWith(this.#prefix);
  }
}

export class Store extends Base {
  constructor(ctx, env) {
    super(ctx, env);
    ctx.storage.sql.exec('CREATE TABLE IF NOT EXISTS handled (change TEXT)');
  }

  /** A name is `RULE`, or `on` and further options in JSON. */
  options(name) {
    if (name in RULES) {
      return {
        allow(write) {
          checked.push({ ...write, bytes: undefined });
          afterCheck();
          return RULES[name](write);
        },
      };
    }
    if (name === 'instance') return new Options();
    if (name === 'misspelt') return { allow: this.noSuchMethod };
    if (!name.startsWith('on')) return super.options(name);
    const on = { 'jobs/': (change) => this.#react(change), 'online/': (it) => this.#note(it) };
    return { ...JSON.parse(name.slice(2) || '{}'), ...(!this.env.NO_REACTIONS && { on }) };
  }

  async #react(change) {
    calls.push({ key: change.key, at: Date.now() });
    const etcd = ownStore(this);
    const [mode] = (await etcd.get('mode')).kvs.map(({ value }) => value);
    if (mode === 'fail') throw new Error('the mail server is down');
    if (mode === 'odd') throw Object.assign(new Error(), { message: { from: 'an API' } });
    if (mode === 'hang') await new Promise(() => {});
    if (mode === 'kill') this.crash();
    if (mode === 'destroy') await etcd.destroy();
    if (mode === 'slow') await new Promise((resolve) => setTimeout(resolve, 500));
    if (mode === 'slow' || mode === 'destroy') {
      const copied = await etcd.put('copy', change.value).catch((error) => error);
      return void calls.push({ copied: copied.code ?? 0 });
    }
    this.#note(change);
    if (change.value === 'again') await etcd.put(change.key, 'again');
  }

  #note({ type, key, value, previous }) {
    const line = [type, key, value, previous && `was ${previous}`].filter(Boolean).join(' ');
    this.ctx.storage.sql.exec('INSERT INTO handled VALUES (?)', line);
  }

  /** Reads the application's table, which does not start the store. */
  handled() {
    return this.ctx.storage.sql.exec('SELECT change FROM handled').map(({ change }) => change);
  }

  /** Puts a value many times at once, as a page. Returns how many puts were allowed. */
  async race(key, value, count) {
    const answers = await Promise.all(
      Array.from({ length: count }, () => this.#putAsPage(key, value)),
    );
    return answers.filter(({ code }) => code === 0).length;
  }

  /** Lets a key expire while the rule allows its next value. Returns the put's code, and what the rule saw. */
  async expireDuringCheck() {
    await ownStore(this).put('brief', '1', { ttl: 60 });
    const { now } = Date;
    checked.length = 0;
    afterCheck = () => {
      Date.now = () => now() + 61_000;
    };
    const { code } = await this.#putAsPage('brief', '2');
    return [code, ...checked.map(({ previous = 'no value' }) => previous)];
  }

  #putAsPage(key, value) {
    const caller = { store: 'steps', access: 'write', prefix: '', claims: {} };
    return this.kvorumCall(
      caller,
      '/v3/kv/put',
      JSON.stringify({ key: btoa(key), value: btoa(value) }),
    );
  }

  /** Begins writes at once, and returns the revision of each. */
  async burst(writes) {
    const etcd = ownStore(this);
    const answers = await Promise.all(writes.map(([method, ...args]) => etcd[method](...args)));
    return answers.map(({ revision }) => revision);
  }
}

Object.assign(actions, {
  checked: () => checked.splice(0),
  calls: () => calls,
  async burst(env, name, writes) {
    const etcd = store(env.STORES, name).namespace('app/');
    const answers = await Promise.all(writes.map(([method, ...args]) => etcd[method](...args)));
    return answers.map(({ revision }) => revision);
  },
  /** Calls an object for a token, but passes no claims. */
  withoutClaims: (env, name, ...call) =>
    env.STORES.getByName(name).kvorumCall({ store: name, access: 'write', prefix: '' }, ...call),
});

export default {
  fetch(request, env) {
    const [, route, user] = new URL(request.url).pathname.split('/');
    if (route !== 'as') return worker.fetch(request, env);
    const caller = { access: 'write', prefix: 'notes/', readPrefix: '', claims: { user } };
    return serveApi(request, env.STORES, { store: 'notes', ...caller });
  },
};

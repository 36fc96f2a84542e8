// Makes ordinary calls with gRPC for Node, and prints what they answer.
//
//     PROTO_PATH=crates/etcd/grpc/proto node calls.mjs PREFIX TARGET [CA_FILE]

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';

import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const [prefix, target, ca] = process.argv.slice(2);
const [key, leased] = ['key', 'leased'].map((name) => Buffer.from(prefix + name));
const [one, two] = ['one', 'two'].map((value) => Buffer.from(value));

const files = ['kv', 'watch', 'lease'].map((name) => `etcd/${name}.proto`);
const options = { includeDirs: [process.env.PROTO_PATH], longs: String, defaults: true };
const { KV, Watch, Lease } = grpc.loadPackageDefinition(loadSync(files, options)).etcdserverpb;
const { createInsecure, createSsl } = grpc.credentials;
const credentials = ca ? createSsl(readFileSync(ca)) : createInsecure();
const clients = [KV, Watch, Lease].map((Service) => new Service(target, credentials));
const [store, watches, leases] = clients;
const call = (client, method, request) => promisify(client[method]).call(client, request);

const { header } = await call(store, 'Put', { key, value: one });
console.log(`get ${(await call(store, 'Range', { key })).kvs[0].value}`);

const watch = watches.Watch();
const answers = watch[Symbol.asyncIterator]();
watch.write({ createRequest: { key, startRevision: Number(header.revision) + 1 } });
console.log(`created ${(await answers.next()).value.created}`);
const txn = await call(store, 'Txn', {
  compare: [{ key, target: 'VALUE', value: one }],
  success: [{ requestPut: { key, value: two } }],
});
console.log(`txn ${txn.succeeded}`);
console.log(`event ${(await answers.next()).value.events[0].kv.value}`);
watch.cancel();

const { ID } = await call(leases, 'LeaseGrant', { TTL: 600 });
await call(store, 'Put', { key: leased, lease: ID });
const [renewed] = await once(leases.LeaseKeepAlive().end({ ID }), 'data');
console.log(`renewed ${renewed.TTL}`);
console.log(`leased ${(await call(store, 'Range', { key: leased })).count}`);
await call(leases, 'LeaseRevoke', { ID });
console.log(`revoked ${(await call(store, 'Range', { key: leased })).count}`);
for (const client of clients) client.close();

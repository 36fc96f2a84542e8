"""Makes ordinary calls with gRPC for Python, and prints what they answer.

    PYTHONPATH=crates/etcd/grpc/proto python3 calls.py PREFIX TARGET [CA_FILE]
"""

import queue
import sys
from pathlib import Path

import grpc

TIMEOUT = 30

prefix, target, *ca = sys.argv[1:]
key, leased = f"{prefix}key".encode(), f"{prefix}leased".encode()
if ca:
    channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(Path(ca[0]).read_bytes()))
else:
    channel = grpc.insecure_channel(target)


def service(file, name):
    messages, stubs = grpc.protos_and_services(f"etcd/{file}.proto")
    return messages, getattr(stubs, f"{name}Stub")(channel)


kv, store = service("kv", "KV")
watch, watches = service("watch", "Watch")
lease, leases = service("lease", "Lease")

put = store.Put(kv.PutRequest(key=key, value=b"one"), TIMEOUT)
print("get", store.Range(kv.RangeRequest(key=key), TIMEOUT).kvs[0].value.decode())

requests = queue.Queue()
create = {"key": key, "start_revision": put.header.revision + 1}
requests.put(watch.WatchRequest(create_request=create))
events = watches.Watch(iter(requests.get, None), TIMEOUT)
print("created", str(next(events).created).lower())
txn = kv.TxnRequest(
    compare=[{"key": key, "target": "VALUE", "value": b"one"}],
    success=[{"request_put": {"key": key, "value": b"two"}}],
)
print("txn", str(store.Txn(txn, TIMEOUT).succeeded).lower())
print("event", next(events).events[0].kv.value.decode())
events.cancel()
requests.put(None)

granted = leases.LeaseGrant(lease.LeaseGrantRequest(TTL=600), TIMEOUT).ID
store.Put(kv.PutRequest(key=leased, lease=granted), TIMEOUT)
[renewed] = leases.LeaseKeepAlive(iter([lease.LeaseKeepAliveRequest(ID=granted)]), TIMEOUT)
print("renewed", renewed.TTL)
print("leased", store.Range(kv.RangeRequest(key=leased), TIMEOUT).count)
leases.LeaseRevoke(lease.LeaseRevokeRequest(ID=granted), TIMEOUT)
print("revoked", store.Range(kv.RangeRequest(key=leased), TIMEOUT).count)
channel.close()

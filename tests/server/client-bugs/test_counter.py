"""A counter that retries blindly. The first test fails, and the second passes:

    kvorum test -- python3 server/client-bugs/test_counter.py
"""

import json
import os
import unittest
import uuid
from base64 import b64decode, b64encode
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

# The cluster is on this machine, so no proxy of the environment applies.
post = build_opener(ProxyHandler({})).open


def fault(words):
    return post(os.environ["KVORUM_FAULTS"], words.encode()).read().decode()


def call(path, request):
    endpoint = os.environ["ETCD_ENDPOINTS"].split(",")[0]
    return json.load(post(f"{endpoint}/v3/kv/{path}", json.dumps(request).encode()))


def encode(value):
    return b64encode(str(value).encode()).decode()


def read(key):
    """The number in a key, and the revision of its last change. Both are 0 without the key."""
    pairs = call("range", {"key": encode(key)}).get("kvs")
    return (int(b64decode(pairs[0]["value"])), pairs[0]["mod_revision"]) if pairs else (0, 0)


def swap(key, revision, numbers):
    """Writes numbers to their keys, unless `key` has changed since `revision`."""
    compare = [{"key": encode(key), "target": "MOD", "mod_revision": revision}]
    puts = [{"request_put": {"key": encode(k), "value": encode(n)}} for k, n in numbers.items()]
    try:
        return call("txn", {"compare": compare, "success": puts}).get("succeeded", False)
    except HTTPError as error:
        if error.code != 503:
            raise
        return False


def wrong(key):
    while True:
        count, revision = read(key)
        if swap(key, revision, {key: count + 1}):
            return


def right(key):
    receipt = f"{key}/done/{uuid.uuid4()}"
    while True:
        count, revision = read(key)
        if read(receipt)[0] or swap(key, revision, {key: count + 1, receipt: 1}):
            return


class Test(unittest.TestCase):
    def test_wrong(self):
        self.increment_once(wrong)

    def test_right(self):
        self.increment_once(right)

    def increment_once(self, increment):
        key = increment.__name__
        fault(f"lose-answer {key}")
        increment(key)
        self.assertEqual(read(key)[0], 1)


if __name__ == "__main__":
    unittest.main()

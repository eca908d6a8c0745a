"""Keeps the leader key with Patroni's etcd3 backend, as its main loop does, but without PostgreSQL.

The e2e test clients::credentials describes the arguments and the output.
"""

import json
import sys

from patroni.dcs import get_dcs
from patroni.exceptions import DCSError

settings = dict(zip(["host", "cacert", "cert", "key", "username", "password"], sys.argv[1:]))
settings["protocol"], settings["host"] = settings["host"].split("://")
store = get_dcs({
    "scope": "app", "name": "node", "ttl": 20, "loop_wait": 1, "retry_timeout": 9,
    "etcd3": settings,
})
assert store.attempt_to_acquire_leader()
lease = store.get_cluster().leader.session
while True:
    try:
        # This reads a cache, which the watch fills.
        cluster = store.get_cluster()
        assert cluster.leader.session == lease, "lost the lease"
        if cluster.config:
            print("saw", json.dumps(cluster.config.data), flush=True)
        if store.update_leader(cluster, None):
            print("renewed", flush=True)
    except DCSError as error:
        print(error, flush=True)
    store.watch(None, 1)
    store.event.clear()

"""Calls through gRPC's C core with all three addresses as one target, as C++ clients make them.

The library puts the whole list into the header `:authority`.
"""

import grpc
from etcd3 import etcdrpc

from harness import TIMEOUT, ask, members, retry, run


def store(policy: str) -> etcdrpc.KVStub:
    target = "ipv4:" + ",".join(f"{host}:{port}" for host, port in members())
    return etcdrpc.KVStub(grpc.insecure_channel(target, [("grpc.lb_policy_name", policy)]))


def put_and_get(keys: etcdrpc.KVStub, value: bytes) -> None:
    keys.Put(etcdrpc.PutRequest(key=b"k", value=value), timeout=TIMEOUT, wait_for_ready=True)
    assert keys.Range(etcdrpc.RangeRequest(key=b"k"), timeout=TIMEOUT).kvs[0].value == value


def either_policy_reaches_a_member() -> None:
    for policy in ("pick_first", "round_robin"):
        put_and_get(store(policy), policy.encode())


def calls_move_to_another_member() -> None:
    keys = store("pick_first")
    put_and_get(keys, b"before")
    ask("kill 0")
    retry(grpc.RpcError, lambda: put_and_get(keys, b"after"))


if __name__ == "__main__":
    run([either_policy_reaches_a_member, calls_move_to_another_member])

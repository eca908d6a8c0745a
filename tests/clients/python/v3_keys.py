"""Keys, watches, leases, locks and auth through etcd3, a client library for gRPC."""

import queue
import time
from collections.abc import Callable, Iterable, Iterator

import etcd3
import grpc
from etcd3 import etcdrpc
from etcd3.events import Event

from harness import TIMEOUT, ask, eventually, fails, members, run


def client(number: int = 0, **login: str) -> etcd3.Etcd3Client:
    """A client of one member; the library does not go on to another by itself."""
    host, port = members()[number]
    # Else gRPC remembers over all clients that a member was down, and waits before it tries again.
    alone = [("grpc.use_local_subchannel_pool", 1)]
    return etcd3.client(host=host, port=port, timeout=TIMEOUT, grpc_options=alone, **login)


def catch_up() -> None:
    """Waits until each member has applied all writes so far. Watches and questions about leases are
    served from what a member has, even if it is behind."""
    for number in range(3):
        client(number).get("/any")


def code_of(
    call: Callable[..., object], *arguments: object, **named: object
) -> tuple[grpc.StatusCode, str]:
    """The gRPC code and text of a refusal that the library passes on as it is."""
    try:
        result = call(*arguments, **named)
    except grpc.RpcError as error:
        return error.code(), error.details()
    raise AssertionError("expected a refusal, got %r" % (result,))


def values(found: Iterable[tuple[bytes, object]]) -> list[bytes]:
    return [value for value, _ in found]


def events_of(watch: Iterator[Event], count: int) -> list[Event]:
    """The next events of an iterator."""
    return [next(watch) for _ in range(count)]


def shown(event: Event) -> tuple[str, bytes, bytes]:
    return type(event).__name__, event.key, event.value


def pairs_are_written_and_read() -> None:
    one = client()
    first = one.put("/kv/a", "1")
    value, about = client(1).get("/kv/a")
    assert value == b"1" and about.key == b"/kv/a" and about.version == 1
    assert about.create_revision == about.mod_revision == first.header.revision
    assert one.put("/kv/a", "2", prev_kv=True).prev_kv.value == b"1"
    assert one.get("/kv/absent") == (None, None)
    for key, value in [("/kv/b", "9"), ("/kv/c", "5"), ("/kv/d", "7")]:
        one.put(key, value)
    assert values(one.get_prefix("/kv/")) == [b"2", b"9", b"5", b"7"]
    assert values(one.get_range("/kv/b", "/kv/d")) == [b"9", b"5"]
    by_value = one.get_prefix("/kv/", sort_order="descend", sort_target="value")
    assert values(by_value) == [b"9", b"7", b"5", b"2"]
    assert set(values(one.get_prefix("/kv/", keys_only=True))) == {b""}
    assert len(list(one.get_all())) == 4
    removed = one.delete("/kv/d", prev_kv=True, return_response=True)
    assert removed.deleted == 1 and removed.prev_kvs[0].value == b"7"
    assert not one.delete("/kv/d")
    assert one.delete_prefix("/kv/").deleted == 3
    assert code_of(one.put, "", "x") == (
        grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: key is not provided")


def transactions_choose() -> None:
    one = client()
    assert one.put_if_not_exists("/txn/a", "1") and not one.put_if_not_exists("/txn/a", "2")
    assert one.replace("/txn/a", "1", "3") and not one.replace("/txn/a", "1", "4")
    of = one.transactions
    succeeded, responses = one.transaction(
        compare=[of.value("/txn/a") == "3", of.version("/txn/a") > 1, of.version("/txn/b") == 0],
        success=[of.put("/txn/b", "x"), of.get("/txn/a"), of.delete("/txn/a")],
        failure=[of.put("/txn/never", "x")])
    assert succeeded and len(responses) == 3 and responses[1][0][0] == b"3"
    nested = of.txn(compare=[of.version("/txn/b") == 0], success=[of.put("/txn/c", "then")],
                    failure=[of.put("/txn/c", "else")])
    succeeded, _ = one.transaction(compare=[of.mod("/txn/b") < 1], success=[], failure=[nested])
    assert not succeeded and one.get("/txn/c")[0] == b"else"
    twice = dict(compare=[], success=[of.put("/txn/d", "1"), of.put("/txn/d", "2")], failure=[])
    assert code_of(one.transaction, **twice) == (
        grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")


def watches_see_each_change() -> None:
    one = client()
    live, cancel = one.watch_prefix("/watch/", prev_kv=True)
    first = client(1).put("/watch/a", "1").header.revision
    client(2).put("/watch/b", "2")
    one.delete("/watch/a")
    expected = [("PutEvent", b"/watch/a", b"1"), ("PutEvent", b"/watch/b", b"2"),
                ("DeleteEvent", b"/watch/a", b"")]
    seen = events_of(live, 3)
    assert [shown(event) for event in seen] == expected
    assert seen[2].prev_value == b"1"
    cancel()
    past, cancel = client(2).watch_prefix("/watch/", start_revision=first)
    assert [shown(event) for event in events_of(past, 3)] == expected
    cancel()
    fails(etcd3.exceptions.WatchTimedOut, one.watch_once, "/watch/silent", timeout=0.3)
    calls: queue.Queue[etcd3.watch.WatchResponse] = queue.Queue()
    watch_id = one.add_watch_callback("/watch/c", calls.put)
    one.put("/watch/c", "3")
    assert calls.get(timeout=TIMEOUT).events[0].value == b"3"
    one.cancel_watch(watch_id)


def compaction_takes_the_past() -> None:
    one = client()
    first = one.put("/compact", "1").header.revision
    last = one.put("/compact", "2").header.revision
    one.compact(last, physical=True)
    assert code_of(one.compact, last) == (
        grpc.StatusCode.OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")
    watch, _ = one.watch("/compact", start_revision=first)
    error = fails(etcd3.exceptions.RevisionCompactedError, next, watch)
    assert error.compacted_revision == last


def leases_end_with_their_keys() -> None:
    one = client()
    kept, short = one.lease(100), one.lease(2)
    assert (kept.granted_ttl, short.ttl) == (100, 2)
    one.put("/lease/kept", "1", lease=kept)
    began = time.monotonic()
    for name in ("a", "b"):
        one.put("/lease/" + name, "1", lease=short)
    catch_up()
    assert sorted(short.keys) == [b"/lease/a", b"/lease/b"]
    watch, cancel = client(1).watch_prefix("/lease/")
    for _ in range(5):
        # Through each member, of which two have to ask the leader.
        for number in range(3):
            assert [response.TTL for response in client(number).refresh_lease(short.id)] == [2]
        time.sleep(0.5)
    assert one.get("/lease/a")[0] == b"1" and time.monotonic() - began > 2
    gone = [shown(event) for event in events_of(watch, 2)]
    assert gone == [("DeleteEvent", b"/lease/a", b""), ("DeleteEvent", b"/lease/b", b"")]
    catch_up()
    assert short.remaining_ttl == -1 and list(one.refresh_lease(short.id))[0].TTL == 0
    kept.revoke()
    assert shown(next(watch)) == ("DeleteEvent", b"/lease/kept", b"")
    cancel()
    assert code_of(kept.revoke) == (
        grpc.StatusCode.NOT_FOUND, "etcdserver: requested lease not found")


def locks_exclude() -> None:
    first, second = client(0), client(1)
    lock, other = first.lock("guard", ttl=60), second.lock("guard", ttl=60)
    assert lock.acquire(timeout=TIMEOUT) and lock.is_acquired()
    assert not other.acquire(timeout=0)
    assert lock.refresh()[0].TTL == 60
    assert lock.release() and not lock.is_acquired()
    assert other.acquire(timeout=TIMEOUT)
    other.release()
    # Who does not come back loses the lock with its lease.
    assert first.lock("lost", ttl=2).acquire(timeout=TIMEOUT)
    late = second.lock("lost", ttl=60)
    assert late.acquire(timeout=TIMEOUT) and late.release()


def a_watch_is_resumed_on_another_member() -> None:
    """Ends the member that serves a watch, and the leader; the watch goes on elsewhere behind what
    it has seen, and sees each write once."""
    writer, seen = client(1), []
    start = writer.put("/resume/first", "x").header.revision + 1
    watcher, number = 0, 0

    def write(value: str) -> None:
        def try_it() -> bool | None:
            try:
                # After an error the outcome is open: a value that has arrived is not written again.
                if writer.get("/resume/key")[0] != value.encode():
                    writer.put("/resume/key", value)
                return True
            except (etcd3.exceptions.Etcd3Exception, grpc.RpcError):
                return None

        eventually("a write after the end of a member", try_it)

    while number < 60:
        one = client(watcher)
        events, _ = one.watch("/resume/key", start_revision=start)
        for _ in range(20):
            write(str(number))
            event = next(events)
            assert event.value == str(number).encode(), (event.value, number)
            seen.append(event.mod_revision)
            start, number = event.mod_revision + 1, number + 1
        ask("kill %d" % watcher)
        fails(etcd3.exceptions.ConnectionFailedError, lambda: next(events))
        # Its thread would go on trying, without a pause.
        one.close()
        write(str(number))
        ask("start %d" % watcher)
        # The next round is served by another member; the writer's own is never ended.
        watcher = 2 - watcher
    assert seen == sorted(set(seen)) and len(seen) == 60


def log_in(user: str) -> etcd3.Etcd3Client:
    one = client(1, user=user, password="secret")
    # The library passes its token as metadata and also as call credentials. Without TLS, grpcio
    # refuses to send a call that has the latter.
    one.call_credentials = one.watcher._credentials = None
    return one


def users_log_in_again() -> None:
    """The library logs in once per client. For managing users it has only the generated stubs."""
    anonymous = client(1)
    auth = etcdrpc.AuthStub(anonymous.channel)
    for name in ("root", "guest"):
        auth.UserAdd(etcdrpc.AuthUserAddRequest(name=name, password="secret"))
    auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user="root", role="root"))
    auth.AuthEnable(etcdrpc.AuthEnableRequest())
    assert code_of(anonymous.get, "/auth") == (
        grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
    assert code_of(log_in("guest").get, "/auth") == (
        grpc.StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")
    root = log_in("root")
    same = etcdrpc.AuthUserChangePasswordRequest(name="root", password="secret")
    auth.UserChangePassword(same, metadata=root.metadata)
    assert code_of(root.get, "/auth") == (
        grpc.StatusCode.UNAUTHENTICATED, "etcdserver: invalid auth token")
    root = log_in("root")
    watch, _ = root.watch("/auth")
    with root.lock("auth", ttl=600) as lock:
        assert lock.is_acquired() and lock.refresh()[0].TTL == 600
        root.put("/auth", "1")
    assert shown(next(watch)) == ("PutEvent", b"/auth", b"1")


run([
    pairs_are_written_and_read,
    transactions_choose,
    watches_see_each_change,
    compaction_takes_the_past,
    leases_end_with_their_keys,
    locks_exclude,
    a_watch_is_resumed_on_another_member,
    users_log_in_again,
])

"""The JSON gateway through etcd3gw, the client library of OpenStack."""

import base64
import json
from collections.abc import Callable, Iterator

from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception
from etcd3gw.lease import Lease
from etcd3gw.types import Event

from harness import TIMEOUT, ask, fails, members, retry, run


def client(number: int = 1) -> Etcd3Client:
    host, port = members()[number]
    return Etcd3Client(host, port, timeout=TIMEOUT)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def refusal(call: Callable[..., object], *arguments: object) -> str:
    """The message in the body of an error."""
    return str(json.loads(fails(Etcd3Exception, call, *arguments).detail_text or "")["message"])


def changes(events: Iterator[Event], count: int) -> list[object]:
    """The next events: the new value of a put, or "DELETE"."""
    taken = [next(events) for _ in range(count)]
    return [event.get("type") or event["kv"]["value"] for event in taken]


def pairs_are_written_and_read() -> None:
    one = client()
    for key, value in [("/kv/a", b"2"), ("/kv/b", b"\xff\x00"), ("/kv/c", b"")]:
        one.put(key, value)
    [(value, about)] = client(2).get("/kv/a", metadata=True)
    assert (value, about["key"], int(about["version"])) == (b"2", b"/kv/a", 1)
    by_value = one.get_prefix("/kv/", sort_order="descend", sort_target="value")
    assert [value for value, _ in by_value] == [b"\xff\x00", b"2", b""]
    assert one.get("/kv/b", revision=int(about["mod_revision"])) == []
    assert one.delete("/kv/a") and not one.delete("/kv/a")
    assert one.delete_prefix("/kv/") and one.get_all() == []
    assert refusal(one.put, "", "x") == "etcdserver: key is not provided"
    assert one.status()["leader"] in [member["ID"] for member in one.members()]


def transactions_choose() -> None:
    one = client()
    assert one.create("/txn", "1") and not one.create("/txn", "2")
    assert one.replace("/txn", "1", "3") and not one.replace("/txn", "1", "4")
    assert one.get("/txn") == [b"3"]


def leases_end_with_their_keys() -> None:
    one = client()
    lease = one.lease(600)
    one.put("/lease", "1", lease=lease)
    for number in range(3):
        assert Lease(lease.id, client(number)).refresh() == 600
    assert 0 < lease.ttl() <= 600 and lease.keys() == [b"/lease"]
    lease.revoke()
    assert one.get("/lease") == []
    assert refusal(lease.revoke) == "etcdserver: requested lease not found"
    assert Lease(4711, one).refresh() == -1


def locks_exclude() -> None:
    lock, other = client(0).lock("guard", ttl=600), client(2).lock("guard", ttl=600)
    assert lock.acquire() and lock.is_acquired() and lock.refresh() == 600
    assert not other.acquire() and not other.release()
    assert lock.release() and other.acquire()


def a_watch_is_resumed_on_another_member() -> None:
    writer = client()
    events, cancel = client(0).watch_prefix("/resume/")
    writer.put("/resume/a", "1")
    seen = int(next(events)["kv"]["mod_revision"])
    ask("kill 0")
    cancel()
    retry(Etcd3Exception, lambda: writer.get("/has-a-leader"))
    writer.put("/resume/a", "2")
    writer.delete("/resume/a")
    events, cancel = client(2).watch_prefix("/resume/", start_revision=seen + 1)
    assert changes(events, 2) == [b"2", "DELETE"]
    ask("start 0")
    writer.put("/resume/b", "3")
    assert changes(events, 1) == [b"3"]
    cancel()


def log_in(one: Etcd3Client, name: str, password: str = "secret") -> None:
    """The library knows nothing of auth, so applications put the token into its session."""
    one.session.headers.pop("Authorization", None)
    response = one.post(one.get_url("/auth/authenticate"), json={"name": name, "password": password})
    one.session.headers["Authorization"] = response["token"]


def users_log_in_again() -> None:
    root, app = client(), client()

    def manage(path: str, **body: object) -> None:
        root.post(root.get_url("/auth/" + path), json=body)

    for name in ("root", "app"):
        manage("user/add", name=name, password="secret")
        manage("role/add", name=name)
        manage("user/grant", user=name, role=name)
    manage("role/grant", name="app", perm={"permType": "READWRITE", "key": encoded("/app")})
    manage("enable")
    assert refusal(app.get, "/app") == "etcdserver: user name is empty"
    assert "authentication failed" in refusal(log_in, app, "app", "wrong")
    log_in(root, "root")
    log_in(app, "app")
    assert refusal(app.put, "/other", "x") == "etcdserver: permission denied"
    manage("user/changepw", name="app", password="secret")
    assert refusal(app.get, "/app") == "etcdserver: invalid auth token"
    log_in(app, "app")
    events, cancel = app.watch("/app")
    app.put("/app", "1", lease=app.lease(600))
    assert changes(events, 1) == [b"1"]
    cancel()


run([
    pairs_are_written_and_read,
    transactions_choose,
    leases_end_with_their_keys,
    locks_exclude,
    a_watch_is_resumed_on_another_member,
    users_log_in_again,
])

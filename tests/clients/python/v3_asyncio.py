"""Keys, watches, leases, locks and auth through aetcd, the client library for asyncio."""

import asyncio
import contextlib
from collections.abc import Awaitable

import aetcd
from aetcd import rpc
from aetcd.exceptions import ClientError

from harness import TIMEOUT, ask, members, run


def client(number: int = 1, **login: str) -> aetcd.Client:
    host, port = members()[number]
    return aetcd.Client(host, port, timeout=TIMEOUT, **login)


async def refusal(call: Awaitable[object]) -> str:
    try:
        result = await call
    except ClientError as error:
        return str(error)
    raise AssertionError(f"expected a refusal, got {result!r}")


async def pairs_are_written_and_read() -> None:
    async with client() as one, client(2) as other:
        await one.put(b"/kv/a", b"1")
        assert (await one.put(b"/kv/a", b"2", prev_kv=True)).prev_kv.value == b"1"
        await one.put(b"/kv/b", b"9")
        assert (await other.get(b"/kv/a")).version == 2
        by_value = await one.get_prefix(b"/kv/", sort_order="descend", sort_target="value")
        assert [pair.value for pair in by_value] == [b"9", b"2"]
        assert (await one.delete_prefix(b"/kv/")).deleted == 2
        assert await other.get(b"/kv/a") is None
        assert await refusal(one.put(b"", b"x")) == "etcdserver: key is not provided"


async def transactions_choose() -> None:
    async with client() as one:
        of = one.transactions
        create = [of.version(b"/txn") == 0], [of.put(b"/txn", b"1")], [of.get(b"/txn")]
        assert (await one.transaction(*create))[0]
        assert await one.replace(b"/txn", b"1", b"2") and not await one.replace(b"/txn", b"1", b"3")
        succeeded, [[(value, _)]] = await one.transaction(*create)
        assert not succeeded and value == b"2"


async def leases_end_with_their_keys() -> None:
    async with client() as one, client(2) as other:
        lease = await one.lease(600)
        await one.put(b"/lease", b"1", lease=lease)
        assert (await other.refresh_lease(lease.id)).TTL == 600
        assert await lease.granted_ttl() == 600 and await lease.keys() == [b"/lease"]
        await lease.revoke()
        assert await other.get(b"/lease") is None


async def locks_exclude() -> None:
    async with client() as one, client(2) as other:
        held, wanted = one.lock(b"/guard", ttl=600), other.lock(b"/guard", ttl=600)
        assert await held.acquire() and not await wanted.acquire(timeout=0)
        assert all(await asyncio.gather(wanted.acquire(timeout=None), held.release()))
        assert await wanted.is_acquired() and not await held.is_acquired()


async def a_member_is_maintained() -> None:
    async with client() as one:
        assert (await one.status()).leader.id in [member.id async for member in one.members()]
        assert [alarm async for alarm in one.list_alarms()] == []
        await one.compact((await one.put(b"/compact", b"1")).header.revision, physical=True)
        await one.defragment()
        assert await one.hash() != 0


async def a_watch_is_resumed_on_another_member() -> None:
    async with client(0) as lost, client() as writer, client(2) as other:
        events = aiter(await lost.watch(b"/resume"))
        await writer.put(b"/resume", b"1")
        seen = (await anext(events)).kv.mod_revision
        ask("kill 0")
        await refusal(anext(events))
        async with asyncio.timeout(TIMEOUT):
            while True:
                with contextlib.suppress(ClientError):
                    await writer.get(b"/has-a-leader")
                    break
        await writer.put(b"/resume", b"2")
        events = aiter(await other.watch(b"/resume", start_revision=seen + 1))
        assert (await anext(events)).kv.value == b"2"
        ask("start 0")
        await writer.delete(b"/resume")
        assert (await anext(events)).kind == aetcd.EventKind.DELETE


async def users_log_in_again() -> None:
    """The library logs in when it connects. For managing users it has only the generated stubs."""
    async with client() as anonymous:
        auth = rpc.AuthStub(anonymous.channel)
        for name in ("root", "guest"):
            await auth.UserAdd(rpc.AuthUserAddRequest(name=name, password="secret"))
        await auth.UserGrantRole(rpc.AuthUserGrantRoleRequest(user="root", role="root"))
        await auth.AuthEnable(rpc.AuthEnableRequest())
        assert await refusal(anonymous.get(b"/auth")) == "etcdserver: user name is empty"
    async with client(username="guest", password="secret") as guest:
        assert "etcdserver: permission denied" in await refusal(guest.get(b"/auth"))
    root = client(username="root", password="secret")
    async with root:
        same = rpc.AuthUserChangePasswordRequest(name="root", password="secret")
        await root.auth_stub.UserChangePassword(same, metadata=root.metadata)
        assert await refusal(root.get(b"/auth")) == "etcdserver: invalid auth token"
    async with root:
        events = aiter(await root.watch(b"/auth"))
        await root.put(b"/auth", b"1", lease=await root.lease(600))
        assert (await anext(events)).kv.value == b"1"


run([
    pairs_are_written_and_read,
    transactions_choose,
    leases_end_with_their_keys,
    locks_exclude,
    a_member_is_maintained,
    a_watch_is_resumed_on_another_member,
    users_log_in_again,
])

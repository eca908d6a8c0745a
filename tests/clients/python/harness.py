"""What the programs of this directory share: how they are started, and how they request faults.

Each program is started by a test of `crates/testing/e2e` with the client addresses of three members as its
last arguments. On its standard output it may say `kill N`, `kill leader` or `start N`; on its
standard input comes `done`, with the number of the member, when that has happened. Any other line
tells what it is doing. It ends with 0 when everything was as it should be.
"""

import asyncio
import os
import sys
import time
import traceback
from collections.abc import Callable
from typing import NoReturn, TypeVar

# Patroni's programs run on Debian's Python 3.11, which has no syntax for type parameters.
Found = TypeVar("Found")
Error = TypeVar("Error", bound=BaseException)

# How long a response or an event may take on a loaded machine, in seconds.
TIMEOUT = 30


def members() -> list[tuple[str, int]]:
    """Addresses of the members as (host, port)."""
    addresses = [argument.rsplit(":", 1) for argument in sys.argv[1:][-3:]]
    assert len(addresses) == 3, "three addresses are expected, as HOST:PORT"
    return [(host, int(port)) for host, port in addresses]


def ask(what: str) -> int:
    """Asks for `what` to happen and waits until it has; the number of the member."""
    print(what, flush=True)
    response = sys.stdin.readline().split()
    assert response[:1] == ["done"], response
    return int(response[1])


def eventually(
    what: str, probe: Callable[[], Found | None], timeout: float = TIMEOUT, pause: float = 0.02
) -> Found:
    """The first thing that is not None; fails when that takes too long."""
    deadline = time.monotonic() + timeout
    while True:
        found = probe()
        if found is not None:
            return found
        assert time.monotonic() < deadline, "waited in vain for " + what
        time.sleep(pause)


def retry(kind: type[Exception], call: Callable[[], object]) -> None:
    """Repeats a call until it no longer raises this kind of error."""
    def probe() -> bool | None:
        try:
            call()
        except kind:
            return None
        return True

    eventually("a call without " + kind.__name__, probe)


def fails(
    kind: type[Error], call: Callable[..., object], *arguments: object, **named: object
) -> Error:
    """The call raises an error of exactly this kind, which is returned."""
    try:
        result = call(*arguments, **named)
    except kind as error:
        assert type(error) is kind, repr(error)
        return error
    raise AssertionError("expected %s, got %r" % (kind.__name__, result))


def run(cases: list[Callable[[], object]]) -> NoReturn:
    """Runs each case and says so; ends the process."""
    loop = asyncio.new_event_loop()
    for case in cases:
        print("case", case.__name__, flush=True)
        try:
            if asyncio.iscoroutine(started := case()):
                loop.run_until_complete(started)
        except BaseException:
            traceback.print_exc()
            print("failed:", case.__name__, file=sys.stderr, flush=True)
            # Threads of a library may still be waiting.
            os._exit(1)
    os._exit(0)

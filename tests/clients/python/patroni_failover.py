"""Patroni elects a PostgreSQL primary, fails over and back, while etcd's leader is killed.

Before the addresses come three arguments: Patroni's name for the API ("etcd" is v2, "etcd3" is v3),
the directory with Patroni's libraries, and the directory with PostgreSQL's programs.
"""

import contextlib
import json
import os
import pwd
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import ask, eventually, members, run

API, LIBRARIES, POSTGRES = sys.argv[1:4]
PASSWORD = secrets.token_hex()
# PostgreSQL refuses to run as root.
USER = pwd.getpwnam("nobody") if os.getuid() == 0 else pwd.getpwuid(os.getuid())
# A failover waits for the leader key to expire, and Patroni accepts no TTL below 20 seconds.
TIMING = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}
STEP_TIMEOUT = 150


def free_ports(host: str) -> tuple[int, int]:
    """They stay free, because the test has reserved the whole address."""
    with socket.create_server((host, 0)) as one, socket.create_server((host, 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


class Node:
    """A Patroni process and its PostgreSQL, on the address of one of the members."""

    def __init__(self, directory: Path, number: int) -> None:
        self.name = f"node{number}"
        self.host = members()[number][0]
        self.port, self.api_port = free_ports(self.host)
        self.data = directory / self.name
        self.log = self.data.with_suffix(".log")
        self.start()

    def configuration(self) -> dict[str, object]:
        database, api = f"{self.host}:{self.port}", f"{self.host}:{self.api_port}"
        return {
            "scope": "failover",
            "name": self.name,
            API: {"hosts": [f"{host}:{port}" for host, port in members()]},
            "restapi": {"listen": api, "connect_address": api},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {**TIMING, "maximum_lag_on_failover": 1 << 30},
                "initdb": ["no-sync", "no-locale", {"wal-segsize": "1"}],
            },
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "bin_dir": POSTGRES,
                "data_dir": str(self.data),
                "pgpass": str(self.data.with_suffix(".pgpass")),
                "authentication": {
                    role: {"username": role, "password": PASSWORD}
                    for role in ("superuser", "replication")
                },
                "pg_hba": ["host all,replication all 127.0.0.0/8 md5"],
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "", "fsync": "off"},
            },
        }

    def start(self) -> None:
        path = self.data.with_suffix(".yml")
        path.write_text(json.dumps(self.configuration()))
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "patroni", path],
                cwd=path.parent, env={"PYTHONPATH": str(path.with_name("libraries"))},
                user=USER.pw_uid, group=USER.pw_gid, start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def crash(self) -> None:
        """Ends the node without a word to etcd, and loses its data."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        # PostgreSQL has a session of its own. The command fails if it has stopped already.
        subprocess.run(
            [f"{POSTGRES}/pg_ctl", "stop", "--mode=immediate", "--pgdata", self.data],
            cwd=self.data.parent, user=USER.pw_uid, capture_output=True, check=False)
        shutil.rmtree(self.data, ignore_errors=True)

    def wait_for(self, statement: str, expected: str) -> None:
        """Repeats a statement until it gives this result."""
        url = f"postgresql://superuser@{self.host}:{self.port}/postgres?connect_timeout=10"

        def probe() -> bool | None:
            assert self.process.poll() is None, f"{self.name} has ended"
            response = subprocess.run(
                [f"{POSTGRES}/psql", "-XAtq", "--command", statement, url],
                env={"PGPASSWORD": PASSWORD}, capture_output=True, text=True, check=False)
            return response.stdout.strip() == expected or None

        eventually(f"{statement} on {self.name}", probe, STEP_TIMEOUT, pause=0.25)

    def write_as_primary(self, row: int) -> None:
        self.wait_for(
            "CREATE TABLE IF NOT EXISTS steps (n int PRIMARY KEY);"
            f"INSERT INTO steps VALUES ({row}) ON CONFLICT DO NOTHING;"
            "SELECT count(*) FROM steps", str(row))

    def read_as_replica(self, rows: int) -> None:
        self.wait_for("SELECT count(*) FROM steps WHERE pg_is_in_recovery()", str(rows))

    def wait_for_renewals(self) -> None:
        """Waits for two renewals of the leader key, since the first may have begun earlier."""
        def count() -> int:
            return self.log.read_text().count("the leader with the lock")

        wanted = count() + 2
        eventually("renewals of the leader key", lambda: count() >= wanted or None, STEP_TIMEOUT)

    def close(self) -> None:
        self.crash()
        print(f"--- log of {self.name}:\n{self.log.read_text()}", file=sys.stderr, flush=True)


def the_primary_fails_over_and_back() -> None:
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        os.chown(directory, USER.pw_uid, USER.pw_gid)
        # The other user may have no access to the directory in which they were installed.
        shutil.copytree(LIBRARIES, directory / "libraries")

        first = stack.enter_context(contextlib.closing(Node(directory, 0)))
        first.wait_for_renewals()
        first.write_as_primary(1)
        second = stack.enter_context(contextlib.closing(Node(directory, 1)))
        second.read_as_replica(1)

        # The leader key has to expire under a new leader of etcd.
        first.crash()
        killed = ask("kill leader")
        second.write_as_primary(2)
        ask(f"start {killed}")

        # The primary has to renew its key under yet another leader.
        killed = ask("kill leader")
        second.wait_for_renewals()
        ask(f"start {killed}")

        # A primary that is stopped deletes the leader key.
        first.start()
        first.read_as_replica(2)
        second.process.terminate()
        first.write_as_primary(3)


# The other user has to read the files that this program writes.
os.umask(0o022)
# A test that gives up sends SIGTERM. As an exception, it also stops the nodes.
signal.signal(signal.SIGTERM, signal.default_int_handler)
run([the_primary_fails_over_and_back])

"""Proves recovered data: Patroni must make it a primary, and each database must open."""

import json
import os
import socket
import subprocess
from pathlib import Path

import member
from member import Failure

KEYS = f"/trial/{member.ENSEMBLE}/"  # as in patroni.sh
PATIENCE = 600  # seconds, for the start and for the stop
DROPPED, CLOSED = -2, 0  # values of datconnlimit

# A subscription would take changes away from the real database. Without preloaded libraries, no jobs run either.
PARAMETERS = {"max_logical_replication_workers": "0", "autovacuum": "off", "synchronous_commit": "local"}


def prove(data: Path) -> list[str]:
    """Returns lines for the report. The data is shut down cleanly afterwards."""
    # At the ports of the member, its probes and its clients would find this server.
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        sql, api = str(one.getsockname()[1]), str(other.getsockname()[1])
    env = os.environ | {
        "TRIAL": str(data), "ARCHIVE": "false", "PARAMETERS": json.dumps(PARAMETERS),
        "LISTEN": "127.0.0.1", "INSTAR_PORT_SQL": sql, "INSTAR_PORT_API": api,
    }

    member.with_etcd(forget_election)
    patroni = subprocess.Popen(["sh", "patroni.sh", "patroni"], env=env)
    try:
        server = f"127.0.0.1 port={sql} target_session_attrs=primary"
        is_over = member.wait_until(lambda: has_ended(patroni) or member.answers(server), PATIENCE)
        if not is_over or has_ended(patroni):
            raise Failure("Patroni has not made the recovered database a primary, as its lines in the log say")
        lines = open_databases(server)
    finally:
        patroni.terminate()
        member.wait_until(lambda: has_ended(patroni), PATIENCE)

    if member.control_data(data)["Database cluster state"] != "shut down":
        raise Failure("Patroni has not shut the recovered database down")
    return lines


def forget_election() -> None:
    member.ask_etcd("POST", "/v3/kv/deleterange", json.dumps(member.encoded(key=KEYS, range_end=KEYS + "~")))
    if os.environ["ETCD_API"] == "2":
        member.ask_etcd("DELETE", f"/v2/keys{KEYS}?recursive=true")


def has_ended(patroni: subprocess.Popen[bytes]) -> bool:
    """Also collects orphans. The first process of a container inherits PostgreSQL, and Patroni waits until that is gone."""
    if patroni.poll() is not None:
        return True
    pid, _ = os.waitpid(-1, os.WNOHANG)
    return pid == patroni.pid


def open_databases(server: str) -> list[str]:
    listed = member.query(server, "select json_object_agg(datname, datconnlimit) from pg_database where datallowconn")
    limits: dict[str, int] = json.loads(listed)
    if limits.get("app") == DROPPED:
        raise Failure("`drop database app` had begun at that time; choose an earlier one")

    opened, warnings = [], []
    for name, limit in sorted(limits.items()):
        if limit == DROPPED:
            warnings.append(f"warning: database {name} is unusable, because its drop had begun at that time")
            continue
        if limit == CLOSED:
            warnings.append(f"warning: database {name} was closed to clients at that time")

        quoted = name.replace("\\", "\\\\").replace("'", "\\'")
        try:
            member.query(f"{server} dbname='{quoted}'", "select count(*) from pg_catalog.pg_class")
        except Failure:
            raise Failure(f"the recovered database {name} does not open, as the log says") from None
        opened.append(name)

    if "app" not in limits:
        warnings.append("warning: there was no database app at that time")
    return ["Patroni has started it, and these databases open: " + ", ".join(opened), *warnings]

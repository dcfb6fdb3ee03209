"""What the programs of a member share: its places, PostgreSQL, and the keys in etcd."""

import base64
import http.client
import json
import os
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).absolute().parent
KEY = str(HERE / "key.pem")
VOLUME = (HERE / "data").resolve()  # the same path in the member and in its tasks
DATA = VOLUME / "pg"
LAST_RESTORE = VOLUME / "last-restore"  # exists if the data is from a restore of the volume
ENSEMBLE = os.environ.get("ENSEMBLE") or os.environ["INSTAR_SERVICE"].rpartition("-")[0]  # in db: the one that it serves
NUMBER = os.environ["INSTAR_SERVICE"].rpartition("-")[2]
HOST = f"pg-{NUMBER}"
PRIMARY = "pg-1,pg-2,pg-3 target_session_attrs=primary"
VERSION = os.environ.get("POSTGRES", "")
BIN = Path("/usr/lib/postgresql", VERSION, "bin")
IS_ARCHIVING = os.environ.get("ARCHIVE") == "true" and "INSTAR_DRILL" not in os.environ

PATRONI_KEYS = f"/service/{ENSEMBLE}/"
OWN_KEYS = f"/instar/{ENSEMBLE}/"
CURRENT = OWN_KEYS + "archive"  # the name of the archive that the ensemble writes
BASED = OWN_KEYS + "based"  # the same, as soon as that archive has a base backup
RESTORES = OWN_KEYS + "restores/"  # a key for each restore of the members' volumes


class Failure(Exception):
    """An error that an operator can act on."""


class NoEtcd(Failure):
    """No member of etcd has given an answer."""


def main(work: Callable[[], None]) -> None:
    """Runs a program, whose last line says why it has failed."""
    # The clean-up must run, and the first process of a container would ignore the signal.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped by a signal"))
    try:
        work()
    except Failure as failure:
        sys.exit(f"error: {failure}")


def dispatch(commands: dict[str, Callable[[], None]]) -> None:
    """Is main for a program whose argument names a command."""
    if len(sys.argv) != 2 or sys.argv[1] not in commands:
        sys.exit(f"usage: python3 {sys.argv[0]} {' | '.join(commands)}")
    main(commands[sys.argv[1]])


def wait_until(is_done: Callable[[], bool], seconds: float) -> bool:
    """Reports whether a condition has become true in time."""
    began = time.monotonic()
    while not is_done():
        waited = time.monotonic() - began
        if waited > seconds:
            return False
        time.sleep(0.2 if waited < 10 else 0.5)  # most waits are short, but some take hours
    return True


def run(*command: str | Path, env: dict[str, str] | None = None, text: str = "") -> str:
    """Returns the output of a command, whose input is text."""
    try:
        done = subprocess.run(command, input=text, stdout=subprocess.PIPE, errors="replace", env=env, check=False)
    except FileNotFoundError:
        raise Failure(f"{command[0]} is not installed") from None
    if done.returncode != 0:
        raise Failure(f"{command[0]} has ended with status {done.returncode} {done.stdout.strip()}")
    return done.stdout.strip()


def query(host: str, statement: str) -> str:
    return run("psql", "-XAtq", f"host={host} connect_timeout=10", "-c", statement)


def answers(host: str) -> bool:
    return subprocess.call(["psql", "-X", f"host={host} connect_timeout=2", "-c", ""], stderr=subprocess.DEVNULL) == 0


def control_data(data: Path) -> dict[str, str]:
    return parse_control_data(run(BIN / "pg_controldata", data, env={"LC_ALL": "C"}))


def parse_control_data(text: str) -> dict[str, str]:
    return {name: value.strip() for name, _, value in (line.partition(":") for line in text.splitlines())}


def with_etcd(work: Callable[[], None]) -> None:
    """Repeats some work until etcd has answered all its requests."""
    while True:
        try:
            return work()
        except NoEtcd as failure:
            print(f"waiting, because {failure}")
            time.sleep(1)


def ask_etcd(method: str, path: str, body: str | None = None) -> Any:
    """Returns the first answer of a member of etcd; None: the path does not exist."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.load_verify_locations(KEY)
    tls.load_cert_chain(KEY)

    causes = []
    for host in ("etcd-1", "etcd-2", "etcd-3"):
        connection = http.client.HTTPSConnection(host, 2379, timeout=3, context=tls)
        try:
            connection.request(method, path, body)
            answer = connection.getresponse()
            if answer.status == 404:
                return None
            if answer.status < 300:
                return json.load(answer)
            causes.append(f"{host}: status {answer.status}")
        except (OSError, http.client.HTTPException) as error:
            causes.append(f"{host}: {error}")
        finally:
            connection.close()
    raise NoEtcd("etcd does not answer: " + "; ".join(causes))


def encoded(**fields: str) -> dict[str, str]:
    return {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}


def get(key: str) -> str | None:
    found = ask_etcd("POST", "/v3/kv/range", json.dumps(encoded(key=key))).get("kvs")
    return base64.b64decode(found[0].get("value", "")).decode() if found else None


def put(key: str, value: str) -> None:
    ask_etcd("POST", "/v3/kv/put", json.dumps(encoded(key=key, value=value)))


def keys(prefix: str) -> list[str]:
    found = ask_etcd("POST", "/v3/kv/range", json.dumps(encoded(key=prefix, range_end=prefix + "~")))
    return [base64.b64decode(pair["key"]).decode() for pair in found.get("kvs", [])]


def write_unless(key: str, values: dict[str, str], delete: tuple[str, ...] = ()) -> None:
    """Writes values, and deletes the keys with some prefixes, all at once. It does nothing if a key exists."""
    steps = [{"request_delete_range": encoded(key=prefix, range_end=prefix + "~")} for prefix in delete]
    steps += [{"request_put": encoded(key=name, value=value)} for name, value in values.items()]
    is_absent = {**encoded(key=key), "target": "CREATE", "create_revision": "0"}
    ask_etcd("POST", "/v3/kv/txn", json.dumps({"compare": [is_absent], "success": steps}))


def known_ensembles() -> set[str]:
    """Returns the ensembles that have ever had a database, with either API of etcd."""
    found = keys("/service/")
    if older := ask_etcd("GET", "/v2/keys/service?recursive=true&quorum=true"):
        found += [node["key"] for scope in older["node"].get("nodes", []) for node in scope.get("nodes", [])]
    return {key.split("/")[2] for key in found if key.endswith("/initialize")}


def is_archive_pending() -> bool:
    """Reports whether the members still have to begin the archive, or to make its first base backup."""
    if not IS_ARCHIVING:
        return False
    name = get(CURRENT)
    return get(BASED) != name if name else not keys(RESTORES)

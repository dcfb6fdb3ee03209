"""What the programs of a member share: its places, PostgreSQL, and the keys in etcd."""

import base64
import http.client
import json
import os
import ssl
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).absolute().parent
KEY = str(HERE / "key.pem")
VOLUME = (HERE / "data").resolve()  # the same path in the member and in its tasks
DATA = VOLUME / "pg"
ENSEMBLE, _, NUMBER = os.environ["INSTAR_SERVICE"].rpartition("-")
VERSION = os.environ["POSTGRES"]
BIN = Path("/usr/lib/postgresql", VERSION, "bin")

PATRONI_KEYS = f"/service/{ENSEMBLE}/"
OWN_KEYS = f"/instar/{ENSEMBLE}/"


class Failure(Exception):
    """An error that an operator can act on."""


class NoEtcd(Failure):
    """No member of etcd has given an answer."""


def main(work: Callable[[], None]) -> None:
    """Runs a program, whose last line says why it has failed."""
    try:
        work()
    except Failure as failure:
        sys.exit(f"error: {failure}")


def run(*command: str | Path, env: dict[str, str] | None = None) -> str:
    """Returns the output of a command."""
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, errors="replace", env=env, check=False)
    except FileNotFoundError:
        raise Failure(f"{command[0]} is not installed") from None
    if done.returncode != 0:
        raise Failure(f"{command[0]} has ended with status {done.returncode} {done.stdout.strip()}")
    return done.stdout.strip()


def query(host: str, statement: str) -> str:
    return run("psql", "-XAtq", f"host={host} connect_timeout=10", "-c", statement)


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


def write_unless(key: str, values: dict[str, str], delete: tuple[str, ...] = ()) -> None:
    """Writes values, and deletes the keys with some prefixes, all at once. It does nothing if a key exists."""
    steps = [{"request_delete_range": encoded(key=prefix, range_end=prefix + "~")} for prefix in delete]
    steps += [{"request_put": encoded(key=name, value=value)} for name, value in values.items()]
    is_absent = {**encoded(key=key), "target": "CREATE", "create_revision": "0"}
    ask_etcd("POST", "/v3/kv/txn", json.dumps({"compare": [is_absent], "success": steps}))

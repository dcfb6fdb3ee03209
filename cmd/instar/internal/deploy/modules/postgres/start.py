"""Checks a member, prepares its data after a restore or for a recovery, and becomes Patroni."""

import json
import os
import shutil
import subprocess
import time
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path

import config
import member
import origin
import recovery
import repository
from member import DATA, ENSEMBLE, KEY, PATRONI_KEYS, VERSION, Failure

API = os.environ["ETCD_API"]
SYSTEM_ID = PATRONI_KEYS + "initialize"
ELECTION = [PATRONI_KEYS + key for key in ("failover", "failsafe", "history", "leader", "members", "optime", "status", "sync")]


def check_packages() -> None:
    """Without some of these, Patroni or the probes would wait for ever."""
    modules = ["etcd"]
    if find_spec("OpenSSL"):  # the client of etcd then checks certificates with it
        modules.append("idna")

    missing = [program for program in ("curl", "patroni", "pgbackrest") if not shutil.which(program)]
    missing += [f"python3-{module}" for module in modules if not find_spec(module)]
    if missing:
        raise Failure(f"the node or the image lacks packages. Run: apt install {' '.join(missing)}")


def check_versions() -> None:
    if API == "3" and int(version("patroni").split(".")[0]) < 4:
        raise Failure(
            f"Patroni {version('patroni')} can lose writes. Use Debian 13 or containers; "
            f"to accept its faults, set etcd_api = 2 in the entry of {ENSEMBLE}"
        )

    stored = (DATA / "PG_VERSION").read_text().strip() if (DATA / "PG_VERSION").exists() else VERSION
    if stored != VERSION:
        raise Failure(f"the data is of PostgreSQL {stored}: set postgres = {stored} in the entry of {ENSEMBLE}")
    if not (member.BIN / "postgres").exists():
        raise Failure(f"PostgreSQL {VERSION} is not installed; postgres in the entry of {ENSEMBLE} chooses the version")


def check_api() -> None:
    """The two APIs of etcd have separate keys, so members that differ would elect two primaries."""
    if API == "3":
        other, found = 2, member.ask_etcd("GET", f"/v2/keys{SYSTEM_ID}?quorum=true")
    else:
        other, found = 3, member.get(SYSTEM_ID)
    if found is not None:
        raise Failure(f"{ENSEMBLE} uses API {other} of etcd: set etcd_api = {other} in the entry of {ENSEMBLE}")


def announce(event: str, data: Path) -> None:
    """Lets etcd forget the database that some data replaces. Of the members with one event, only the first does so."""
    system = member.control_data(data)["Database system identifier"]

    values = {event: system}
    if API == "3":
        values[SYSTEM_ID] = system
    else:
        member.ask_etcd("PUT", f"/v2/keys{SYSTEM_ID}?value={system}")
    member.write_unless(event, values, delete=(*ELECTION, member.CURRENT))


def await_announcement(event: str) -> None:
    """Keeps an empty member from creating a new database."""
    while member.get(event) is None:
        time.sleep(0.5)


def follow_restore(name: str) -> None:
    event, followed = member.RESTORES + name, member.LAST_RESTORE
    if followed.exists() and followed.read_text() == name:
        return

    if (DATA / "global/pg_control").exists():
        announce(event, DATA)
    else:
        await_announcement(event)
    followed.write_text(name)


def prepare() -> None:
    check_api()
    config.add_new_entries()
    if "INSTAR_RESTORE" in os.environ:
        follow_restore(os.environ["INSTAR_RESTORE"])
    elif not (DATA / "PG_VERSION").exists():
        origin.prepare_empty_member()


def serve_backups() -> None:
    """Begins the archive, and lets those with the key make a base backup while this member is the primary."""
    script = 'python3 archive.py begin & while :; do pgbackrest server "$@"; sleep 5; done'
    subprocess.Popen([
        "sh", "-c", script, "sh", "--tls-server-auth=postgres=*",
        f"--tls-server-address={os.environ['LISTEN']}", f"--tls-server-port={os.environ['INSTAR_PORT_BACKUP']}",
        *(f"--tls-server-{kind}-file={KEY}" for kind in ("ca", "cert", "key")),
    ], env=repository.ENV)


def start() -> None:
    check_packages()
    check_versions()
    config.check_parameters(json.loads(os.environ["PARAMETERS"]))
    shutil.rmtree(recovery.SCRATCH, ignore_errors=True)

    member.with_etcd(prepare)
    serve_backups()
    os.execvp("sh", ["sh", "patroni.sh", "patroni"])


if __name__ == "__main__":
    member.main(start)

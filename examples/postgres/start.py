"""Checks a member, prepares its data after a restore or for a recovery, and becomes Patroni."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from importlib.metadata import version
from pathlib import Path

import archive
import member
import recovery
from member import DATA, ENSEMBLE, KEY, OWN_KEYS, PATRONI_KEYS, VERSION, VOLUME, Failure

API = os.environ["ETCD_API"]
SYSTEM_ID = PATRONI_KEYS + "initialize"
ELECTION = tuple(PATRONI_KEYS + key for key in "failover failsafe history leader members optime status sync".split())


def check_programs() -> None:
    if API not in ("2", "3"):
        raise Failure(f"ETCD_API must be 2 or 3, not {API!r}")
    if API == "3" and int(version("patroni").split(".")[0]) < 4:
        raise Failure(
            f"Patroni {version('patroni')} can lose writes. Use Debian 13 or containers; "
            f"to accept its faults, set ETCD_API = 2 in {ENSEMBLE}.hcl"
        )

    stored = (DATA / "PG_VERSION").read_text().strip() if (DATA / "PG_VERSION").exists() else VERSION
    if stored != VERSION:
        raise Failure(f"the data is of PostgreSQL {stored}: set POSTGRES = {stored} in {ENSEMBLE}.hcl")
    if not (member.BIN / "postgres").exists():
        raise Failure(f"PostgreSQL {VERSION} is not installed; POSTGRES in {ENSEMBLE}.hcl chooses the version")
    if not shutil.which("pgbackrest"):
        raise Failure("pgbackrest is not installed")


def check_api() -> None:
    """The two APIs of etcd have separate keys, so members that differ would elect two primaries."""
    if API == "3":
        other, found = 2, member.ask_etcd("GET", f"/v2/keys{SYSTEM_ID}?quorum=true")
    else:
        other, found = 3, member.get(SYSTEM_ID)
    if found is not None:
        raise Failure(f"{ENSEMBLE} uses API {other} of etcd: set ETCD_API = {other} in {ENSEMBLE}.hcl")


def announce(event: str, data: Path) -> None:
    """Lets etcd forget the database that some data replaces. Of the members with one event, only the first does so."""
    control = member.run(member.BIN / "pg_controldata", data, env={"LC_ALL": "C"})
    system = re.findall(r"system identifier: +(\d+)", control)[0]

    values = {event: system}
    if API == "3":
        values[SYSTEM_ID] = system
    else:
        member.ask_etcd("PUT", f"/v2/keys{SYSTEM_ID}?value={system}")
    member.write_unless(event, values, delete=(*ELECTION, archive.CURRENT))


def await_announcement(event: str) -> None:
    """Keeps an empty member from creating a new database."""
    while member.get(event) is None:
        time.sleep(0.5)


def follow_restore(name: str) -> None:
    event, followed = f"{OWN_KEYS}restores/{name}", VOLUME / "last-restore"
    if followed.exists() and followed.read_text() == name:
        return

    if (DATA / "global/pg_control").exists():
        announce(event, DATA)
    else:
        await_announcement(event)
    followed.write_text(name)


def follow_recovery(name: str, source: str, target: str) -> None:
    """The first member recovers, and Patroni copies it to the others. After a crash, this goes on or begins again."""
    event, recovered = f"{OWN_KEYS}recoveries/{name}", VOLUME / "recovered"
    if member.NUMBER == "1" and not recovered.exists() and member.get(event) is None:
        recovery.recover(source, recovery.parse_time(target))
        recovery.SCRATCH.rename(recovered)
        member.run("sync", VOLUME)

    if recovered.exists():
        announce(event, recovered)
        recovered.rename(DATA)
        return

    # A copy that begins before the promotion would fail at its end.
    await_announcement(event)
    primary = "host=pg-1,pg-2,pg-3 target_session_attrs=primary connect_timeout=2"
    while subprocess.call(["psql", primary, "-c", ""], stderr=subprocess.DEVNULL) != 0:
        time.sleep(0.5)


def prepare() -> None:
    check_api()
    if "INSTAR_RESTORE" in os.environ:
        follow_restore(os.environ["INSTAR_RESTORE"])
    elif "RECOVERY" in os.environ and not DATA.exists():
        follow_recovery(*os.environ["RECOVERY"].split(" ", 2))


def serve_backups() -> None:
    """Lets those with the key make a base backup while this member is the primary."""
    subprocess.Popen([
        "sh", "-c", 'while :; do pgbackrest server "$@"; sleep 5; done', "sh", "--tls-server-auth=postgres=*",
        f"--tls-server-address={os.environ['LISTEN']}", f"--tls-server-port={os.environ['INSTAR_PORT_BACKUP']}",
        *(f"--tls-server-{kind}-file={KEY}" for kind in ("ca", "cert", "key")),
    ], env=archive.ENV)


def start() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # the first process of a container would ignore it
    check_programs()
    shutil.rmtree(recovery.SCRATCH, ignore_errors=True)

    while True:
        try:
            prepare()
            break
        except member.NoEtcd as failure:
            print(f"waiting, because {failure}", flush=True)
            time.sleep(1)

    serve_backups()
    os.execvp("sh", ["sh", "patroni.sh", "patroni"])


if __name__ == "__main__":
    member.main(start)

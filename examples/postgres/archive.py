"""Keeps the archive with pgBackRest: archive.py start | check | backup | list | push FILE

An archive, which pgBackRest calls a stanza, has one history of one ensemble: pg_1, pg_2 and so on. A key in etcd names
the one that the ensemble writes. Only `start` sets that key, and each restore of the members deletes it. So old data,
as in a drill or a trial, never writes to the archive of the real database.
"""

import json
import os
import re
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import member
from member import DATA, ENSEMBLE, KEY, Failure

CURRENT = member.OWN_KEYS + "archive"
IS_ON = os.environ.get("ARCHIVE") == "true" and "INSTAR_DRILL" not in os.environ
FULL_EVERY = 6.5 * 24 * 3600  # seconds
HOST = f"pg-{member.NUMBER}"
LOCAL = f"--pg1-path={DATA}"
ENV = os.environ | {
    "PGBACKREST_CONFIG": str(member.HERE / "pgbackrest.conf"),
    "PGBACKREST_LOCK_PATH": str(Path.home() / "pgbackrest"),
    "PGBACKREST_SPOOL_PATH": str(Path.home() / "pgbackrest"),
    "PGBACKREST_LOG_LEVEL_STDERR": "warn",
    "PGHOST": HOST,
}


def pgbackrest(*args: str) -> str:
    return member.run("pgbackrest", *args, env=ENV)


def clock(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def position(name: str) -> int:
    """Returns the number of a WAL segment of 16 MB, whatever its timeline."""
    return int(name[8:16], 16) * 256 + int(name[16:24], 16)


@dataclass
class Backup:
    label: str
    is_full: bool
    ended: int  # a recovery from it reaches this second, and later ones
    first_wal: str
    size: int


@dataclass
class Archive:
    name: str
    version: str
    folder: str  # of its WAL
    newest_wal: str | None
    backups: list[Backup]  # the oldest first

    def wal_since(self, backup: Backup) -> dict[int, int]:
        """Returns when each segment since the start of a backup was archived, by its position."""
        times = {}
        for part in pgbackrest("repo-ls", self.folder, "--filter=^[0-9A-F]{16}$").split():
            if part < backup.first_wal[:16]:
                continue
            for name, file in json.loads(pgbackrest("repo-ls", f"{self.folder}/{part}", "--output=json")).items():
                if re.match("[0-9A-F]{24}-", name) and name >= backup.first_wal:
                    times[position(name)] = file["time"]
        return times

    def find_gap(self, backup: Backup) -> str | None:
        """Says where the WAL after a backup has its first gap."""
        times, expected = self.wal_since(backup), position(backup.first_wal)
        while expected in times:
            expected += 1
        if times and expected > max(times):
            return None
        return f"archive {self.name} has a gap after {clock(times.get(expected - 1, backup.ended))}"


def read(name: str) -> Archive:
    # With a wrong password, the message quotes random bytes.
    info = json.loads(pgbackrest("info", f"--stanza={name}", "--output=json"), strict=False)[0]
    if not info["db"]:
        cause = info["repo"][0]["status"]["message"]
        if re.search("CryptoError|FormatError", cause):
            cause = "repo1-cipher-pass in the secret pg-archive is wrong, or the archive is damaged"
        raise Failure(f"cannot read archive {name}: {cause}")

    backups = [
        Backup(b["label"], b["type"] == "full", b["timestamp"]["stop"] + 1, b["archive"]["start"], b["info"]["size"])
        for b in info["backup"]
    ]
    wal = info["archive"][-1]
    return Archive(name, info["db"][-1]["version"], f"archive/{name}/{wal['id']}", wal["max"], backups)


def names(ensemble: str) -> list[str]:
    """Returns the archives of an ensemble, the oldest first."""
    found = pgbackrest("repo-ls", "archive", f"--filter=^{ensemble}_[0-9]+$").split()
    return sorted(found, key=lambda name: (len(name), name))


def require_on() -> None:
    if not IS_ON:
        raise Failure("archiving is off: set archive = true in common.hcl, and apply it")


def current() -> str:
    require_on()
    name = member.get(CURRENT)
    if name is None:
        raise Failure(
            f"{ENSEMBLE} archives nothing, because it is new or was restored. "
            f"Unless this is a trial, run: ./start-archive {ENSEMBLE}"
        )
    return name


def start() -> None:
    require_on()
    if member.get(CURRENT) is None:
        taken = [int(name.rpartition("_")[2]) for name in names(ENSEMBLE)]
        name = f"{ENSEMBLE}_{max(taken, default=0) + 1}"
        pgbackrest("stanza-create", f"--stanza={name}", LOCAL)
        member.write_unless(CURRENT, {CURRENT: name})

    name = current()
    pgbackrest("stanza-create", f"--stanza={name}", LOCAL)  # the secret may name a new place
    pgbackrest("check", f"--stanza={name}", LOCAL)
    print(f"{ENSEMBLE} writes archive {name}")


def check() -> None:
    name = current()

    # A recovery can only stop at a time after which something was committed.
    member.query(HOST, "set synchronous_commit = local; select pg_current_xact_id()")
    try:
        pgbackrest("check", f"--stanza={name}", LOCAL)
    except Failure as failure:
        raise Failure(f"archive {name} is behind: it has not taken the newest WAL ({failure})") from None

    archive = read(name)
    fault = archive.find_gap(archive.backups[-1]) if archive.backups else f"archive {name} has no base backup"
    if fault:
        raise Failure(f"{fault}. Run: instar task run {ENSEMBLE} archive-backup")
    print(f"archive {name} is current, and reaches back to {clock(archive.backups[0].ended)}")


def backup() -> None:
    """Reads the tables from this standby. The primary begins and ends the backup, and sends some small files."""
    archive = read(current())
    primary = member.query(HOST, "select sender_host from pg_stat_wal_receiver")
    if not primary:
        raise Failure("this member follows no primary")

    has_full = any(b.is_full and time.time() - b.ended < FULL_EVERY for b in archive.backups)
    pgbackrest(
        "backup", f"--stanza={archive.name}", "--type=diff" if has_full else "--type=full",
        "--backup-standby", LOCAL, f"--pg2-host={primary}", "--pg2-host-type=tls",
        f"--pg2-path={member.query(primary, 'show data_directory')}",
        *(f"--pg2-host-{kind}-file={KEY}" for kind in ("ca", "cert", "key")),
    )
    print(f"archive {archive.name} has the new base backup {read(archive.name).backups[-1].label}")


def push() -> None:
    """Is PostgreSQL's archive_command."""
    remembered = Path.home() / "archive-name"
    try:
        remembered.write_text(member.get(CURRENT) or "")
    except member.NoEtcd:  # the primary goes on without etcd
        if not remembered.exists():
            raise

    name, file = remembered.read_text(), Path(sys.argv[2])
    if not name or not IS_ON:
        return

    # The first file after a promotion is the history of the timeline.
    inherited = inherited_wal(name, file.parent) if file.suffix == ".history" else []
    for each in [*inherited, file]:
        pgbackrest("archive-push", f"--stanza={name}", LOCAL, str(each))


def inherited_wal(name: str, folder: Path) -> list[Path]:
    """Returns the WAL that a dead primary has replicated, but not archived. PostgreSQL would leave that gap."""
    try:
        newest = read(name).newest_wal
    except Failure:
        newest = "0"  # the pushes fail, too, but they apply archive-push-queue-max
    if newest is None:
        return []

    received = sorted(mark.stem for mark in (folder / "archive_status").glob("*.done"))
    return [folder / wal for wal in received if wal > newest and re.fullmatch(r"[0-9A-F]+(\.history)?", wal)]


def show() -> None:
    for name in names("[a-z0-9-]+"):
        archive = read(name)
        if not archive.backups:
            print(f"{name}: no base backup")
            continue
        end = max(archive.wal_since(archive.backups[-1]).values(), default=archive.backups[-1].ended)
        print(f"{name}: PostgreSQL {archive.version}, from {clock(archive.backups[0].ended)} to {clock(end)}")


if __name__ == "__main__":
    commands = {"start": start, "check": check, "backup": backup, "list": show, "push": push}
    if len(sys.argv) < 2 or sys.argv[1] not in commands:
        sys.exit(__doc__)
    member.main(commands[sys.argv[1]])

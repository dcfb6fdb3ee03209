"""Recovers a database from an archive. As a program, it tests that the current archive restores.

Patroni's custom bootstrap is not used, because it lets local clients in without a password while it runs.
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path

import archive
import member
from archive import Archive, Backup, clock
from member import Failure

ARCHIVE_DELAY = 60  # seconds until a commit is in the archive
SCRATCH = member.VOLUME / "recovering"


def parse_time(text: str) -> datetime | None:
    """Returns None for "latest"."""
    if text == "latest":
        return None
    try:
        target = datetime.fromisoformat(text)
    except ValueError as error:
        raise Failure(f"{text!r} is not a valid time: {error}") from None
    if target.tzinfo is None:
        raise Failure(f"{text!r} has no time zone")
    if target.timestamp() > time.time():
        raise Failure(f"{text} is in the future; for all that the archive has, use: latest")
    return target


def choose(source: str, target: datetime | None) -> tuple[Archive, Backup]:
    """Returns the newest base backup before a time. source is an ensemble, or one of its archives."""
    earliest = None
    for name in [source] if "_" in source else reversed(archive.names(source)):
        found = archive.read(name)
        for backup in reversed(found.backups):
            if target is None or backup.ended <= target.timestamp():
                return found, backup
            earliest = backup.ended

    if earliest is None:
        raise Failure(f"the place in the secret pg-archive has no base backup of {source}")
    raise Failure(f"{target} is before the archive of {source}, which begins at {clock(earliest)}")


def await_wal(found: Archive, backup: Backup, target: datetime) -> None:
    """Gives a running database the time to archive what it has just written."""
    while True:
        end = max(found.wal_since(backup).values(), default=backup.ended)
        if end > target.timestamp():
            return
        if time.time() > target.timestamp() + ARCHIVE_DELAY:
            raise Failure(f"{target} is after archive {found.name}, which ends at {clock(end)}; for all of it, use: latest")
        time.sleep(1)


def recover(source: str, target: datetime | None) -> None:
    """Leaves a database in SCRATCH that was shut down cleanly. It only reads the archive."""
    found, backup = choose(source, target)
    if found.version != member.VERSION:
        raise Failure(f"archive {found.name} is of PostgreSQL {found.version}, but POSTGRES is {member.VERSION}")

    # Without a target, PostgreSQL would take a gap for the end.
    gap = None if target else found.find_gap(backup)
    if gap:
        raise Failure(f"{gap}; choose a time before that")
    if target:
        await_wal(found, backup, target)

    shutil.rmtree(SCRATCH, ignore_errors=True)
    if shutil.disk_usage(member.VOLUME).free < backup.size + reserve():
        raise Failure(f"the disk has no room for the {backup.size >> 20} MiB of base backup {backup.label}")

    print(f"restoring base backup {backup.label} of archive {found.name}", flush=True)
    archive.pgbackrest("restore", f"--stanza={found.name}", f"--pg1-path={SCRATCH}", f"--set={backup.label}", "--type=none")
    replay(found.name, target)


def reserve() -> int:
    """Returns the bytes that stay free, because a running database may be on the same disk."""
    return min(shutil.disk_usage(member.VOLUME).total // 10, 2 << 30)


def replay(name: str, target: datetime | None) -> None:
    config, nobody = Path.home() / "recovery.conf", Path.home() / "nobody.conf"
    nobody.write_text("local all all reject\n")

    # Status 1 means that the archive lacks a file. PostgreSQL would take other errors below 126 for the same.
    fetch = f'pgbackrest archive-get --stanza={name} --pg1-path="{SCRATCH}" %f %p || exit $(($? == 1 ? 1 : 255))'
    config.write_text(
        f"include '{SCRATCH}/postgresql.conf'\nrestore_command = '{fetch}'\n"
        f"recovery_target_time = '{target or ''}'\nrecovery_target_action = promote\n"
    )
    (SCRATCH / "recovery.signal").touch()

    # This server has no clients, runs no jobs or subscriptions, and archives nothing.
    command = [
        str(member.BIN / "postgres"), "-D", str(SCRATCH), f"--config_file={config}", f"--hba_file={nobody}",
        "--ident_file=/dev/null", "--listen_addresses=", f"--unix_socket_directories=@{os.urandom(8).hex()}", "--ssl=off",
        "--hot_standby=off", "--max_worker_processes=0", "--max_logical_replication_workers=0",
        "--archive_mode=off", "--logging_collector=off",
    ]
    with subprocess.Popen(command, env=archive.ENV) as server:
        try:
            while server.poll() is None and not is_open():
                if shutil.disk_usage(member.VOLUME).free < reserve():
                    raise Failure("the disk has no room for the recovery")
                time.sleep(0.2)
        finally:
            server.send_signal(signal.SIGINT)

    if server.returncode != 0 or (SCRATCH / "recovery.signal").exists():
        hint = "; if nothing was committed after that time, use: latest" if target else ""
        raise Failure(f"PostgreSQL could not replay archive {name} to {target or 'its end'}, as its lines above say{hint}")


def is_open() -> bool:
    try:
        return (SCRATCH / "postmaster.pid").read_text().split()[-1:] == ["ready"]
    except FileNotFoundError:
        return False


def test() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test was stopped"))
    name, began = archive.current(), time.monotonic()
    try:
        recover(name, None)
        print(member.run(member.BIN / "pg_checksums", SCRATCH))
    finally:
        shutil.rmtree(SCRATCH, ignore_errors=True)
    print(f"archive {name} restores to its end, in {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    member.main(test)

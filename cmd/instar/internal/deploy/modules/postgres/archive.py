"""Keeps the archive of an ensemble with pgBackRest.

A key in etcd names the archive that the ensemble writes. Each restore of the members deletes it, and then only an
operator sets it again. So old data, as in a drill or a trial, never writes to the archive of the real database.
"""

import fcntl
import time
from datetime import UTC, datetime, timedelta

import member
import repository
from member import CURRENT, ENSEMBLE, HOST, KEY, Failure
from repository import LOCAL, Backup, clock, pgbackrest
from wal import Chain, UnusableBackup

FULL_EVERY = timedelta(days=6.5)
BACKUP_HINT = f"run: instar task run {ENSEMBLE} archive-backup"


def require_on() -> None:
    if not member.IS_ARCHIVING:
        raise Failure("archiving is off: set archive = true in the module block, and apply it")


def current() -> str:
    require_on()
    name = member.get(CURRENT)
    if name is None:
        raise Failure(
            f"{ENSEMBLE} archives nothing, because it was restored or could not begin its archive. "
            f"Unless this is a trial, run: instar task run {ENSEMBLE} archive-start"
        )
    return name


def begin() -> None:
    """Runs beside each member until the archive has a base backup. The primary makes it, once it has a successor."""
    has_successor = "select exists (select from pg_stat_replication where sync_state = 'sync')"
    while True:
        try:
            if not member.is_archive_pending():
                return
            if member.LAST_RESTORE.exists() and member.get(CURRENT) is None:  # etcd may have lost its record
                return
            if member.answers(HOST) and member.query(HOST, has_successor) == "t":
                start()
            time.sleep(3)
        except Failure as failure:
            print(f"the archive has not begun: {failure}")
            time.sleep(20)


def start() -> None:
    """Begins an archive unless the ensemble has one, and makes its first base backup on this primary."""
    require_on()
    repository.LOCKS.mkdir(exist_ok=True)
    with (repository.LOCKS / "start").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # begin and an operator take turns
        if member.get(CURRENT) is None:
            taken = [int(name.rpartition("_")[2]) for name in repository.names(ENSEMBLE)]
            name = f"{ENSEMBLE}_{max(taken, default=0) + 1}"
            pgbackrest("stanza-create", f"--stanza={name}", LOCAL)
            member.write_unless(CURRENT, {CURRENT: name, repository.NEWEST_WAL + name: ""})

        name = current()
        if name not in repository.names(ENSEMBLE):  # the secret names a new place
            pgbackrest("stanza-create", f"--stanza={name}", LOCAL)
        if not repository.read(name).backups:
            pgbackrest("backup", f"--stanza={name}", "--type=full", LOCAL)
        member.put(member.BASED, name)
    print(f"{ENSEMBLE} writes archive {name}")


def check_pages(backup: Backup) -> None:
    if backup.has_bad_pages:
        raise Failure(
            f"base backup {backup.label} has pages with a wrong checksum, so the data of a member is damaged. "
            f"Repair it as docs/reference/postgres.md says, and {BACKUP_HINT}"
        )


def check() -> None:
    member.wait_until(lambda: not member.is_archive_pending(), 60)  # a small new database is no problem
    name = current()

    # Only a later commit shows that the archive is whole up to a time.
    member.query(HOST, "set synchronous_commit = local; select pg_current_xact_id()")
    try:
        pgbackrest("check", f"--stanza={name}", LOCAL)
    except Failure as failure:
        raise Failure(f"archive {name} is behind: it has not taken the newest WAL ({failure})") from None

    archive = repository.read(name)
    if not archive.backups:
        raise Failure(f"archive {name} has no base backup yet. To wait for one, run: instar task run {ENSEMBLE} archive-start")
    try:
        chain = Chain(archive, archive.backups[-1])
    except UnusableBackup as failure:
        raise Failure(f"{failure}. For a new one, {BACKUP_HINT}") from None
    if chain.fault:
        raise Failure(f"{chain.describe_end()}. To protect later writes, {BACKUP_HINT}")

    check_pages(chain.backup)
    print(f"archive {name} is current, and reaches back to {clock(archive.backups[0].ended)}")


def backup(is_full: bool) -> None:
    """Reads the tables from this standby. The primary begins and ends the backup, and sends some small files."""
    archive = repository.read(current())
    primary = member.query(HOST, "select sender_host from pg_stat_wal_receiver")
    if not primary:
        raise Failure("this member follows no primary")

    # A differential backup would inherit the bad pages of the last full one.
    fulls = [each for each in archive.backups if each.is_full]
    is_due = not fulls or fulls[-1].has_bad_pages or datetime.now(UTC) - fulls[-1].ended > FULL_EVERY
    pgbackrest(
        "backup", f"--stanza={archive.name}", "--type=full" if is_full or is_due else "--type=diff",
        "--backup-standby", LOCAL, f"--pg2-host={primary}", "--pg2-host-type=tls",
        f"--pg2-path={member.query(primary, 'show data_directory')}",
        *(f"--pg2-host-{kind}-file={KEY}" for kind in ("ca", "cert", "key")),
    )

    made = repository.read(archive.name).backups[-1]
    print(f"archive {archive.name} has the new base backup {made.label}, of {ENSEMBLE}-{member.NUMBER}")
    check_pages(made)


def show() -> None:
    for name in repository.names("[a-z0-9-]+"):
        archive = repository.read(name)
        if not archive.backups:
            print(f"{name}: no base backup")
            continue
        newest = archive.backups[-1]
        end = max([newest.ended, *(segment.stored for segment in archive.wal_since(newest).values())])
        print(f"{name}: PostgreSQL {archive.version}, from {clock(archive.backups[0].ended)} to {clock(end)}")


if __name__ == "__main__":
    member.dispatch({
        "begin": begin, "start": start, "check": check, "list": show,
        "backup": lambda: backup(is_full=False), "full-backup": lambda: backup(is_full=True),
    })

"""Is PostgreSQL's archive_command: push.py FILE"""

import re
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import member
import repository
from member import Failure

PATIENCE = 15  # seconds, for a push that keeps PostgreSQL from stopping or starting
GAVE_UP = Path.home() / "archive-gave-up"  # its time is that of the last such push that has failed
REMEMBERED = Path.home() / "archive-name"


def is_server_waiting() -> bool:
    """PostgreSQL waits for its pushes when it stops. Patroni pushes what is left before it starts a crashed server."""
    if Path.cwd() != member.DATA:  # only PostgreSQL runs the command there
        return True
    return "stopping" in Path("postmaster.pid").read_text().split()


def interrupt_if_server_waits(*_: object) -> None:
    # After any other exception, subprocess waits for the killed pgbackrest, which a hung file system does not let end.
    if is_server_waiting():
        raise KeyboardInterrupt


def push_in_time() -> None:
    """Gives a store any time while the server runs. A file that is not pushed stays in pg_wal."""
    signal.signal(signal.SIGALRM, interrupt_if_server_waits)
    signal.setitimer(signal.ITIMER_REAL, PATIENCE, 1)
    try:
        # Hundreds of files may wait, and PostgreSQL tries three times.
        if GAVE_UP.exists() and time.time() - GAVE_UP.stat().st_mtime < PATIENCE:
            interrupt_if_server_waits()
        push()
    except KeyboardInterrupt:
        with suppress(OSError):  # the disk may be full
            GAVE_UP.touch()
        raise Failure(f"the archive's store does not answer, so PostgreSQL goes on without archiving {sys.argv[1]}") from None
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def remember(name: str) -> None:
    """A full disk must not fail a push, because only pushes free it. It must not leave a wrong name either."""
    if REMEMBERED.exists() and REMEMBERED.read_text() == name:
        return

    REMEMBERED.unlink(missing_ok=True)
    with suppress(OSError):
        fresh = REMEMBERED.with_suffix(".new")
        fresh.write_text(name)
        fresh.rename(REMEMBERED)


def push() -> None:
    file, has_etcd = Path(sys.argv[1]), True
    try:
        name = member.get(member.CURRENT) or ""
        remember(name)
    except member.NoEtcd:  # the primary goes on without etcd
        has_etcd = False
        if not REMEMBERED.exists():
            raise
        name = REMEMBERED.read_text()

    if not name or not member.IS_ARCHIVING:
        return

    # The first file after a promotion is the history of the timeline.
    inherited = inherited_wal(name, file.parent) if file.suffix == ".history" else []
    for each in [*inherited, file]:
        repository.pgbackrest("archive-push", f"--stanza={name}", repository.LOCAL, str(each))

    # The archive itself cannot show that it has lost its last segment.
    if has_etcd and not file.suffix:
        with suppress(member.NoEtcd):
            member.put(repository.NEWEST_WAL + name, file.name)


def inherited_wal(name: str, folder: Path) -> list[Path]:
    """Returns the WAL that a dead primary has replicated, but not archived. PostgreSQL would leave that gap."""
    marks = sorted((folder / "archive_status").glob("*.done"))
    received = [mark.stem for mark in marks if re.fullmatch(r"[0-9A-F]+(\.history)?", mark.stem)]
    with suppress(Failure):  # then the pushes fail, too, but they apply archive-push-queue-max
        received = missing_from(repository.read(name), received)
    return [folder / wal for wal in received if (folder / wal).exists()]


def missing_from(archive: repository.Archive, files: list[str]) -> list[str]:
    """The newest segment does not prove that the earlier ones are there: a former primary pushes only its own WAL."""
    if not archive.backups:
        return [wal for wal in files if archive.newest_wal and wal > archive.newest_wal]

    backup = archive.backups[-1]
    stored = {*archive.wal_since(backup), *(f"{timeline:08X}.history" for timeline in archive.histories())}
    return [wal for wal in files if wal >= backup.first_wal and wal not in stored]


if __name__ == "__main__":
    member.main(push_in_time)

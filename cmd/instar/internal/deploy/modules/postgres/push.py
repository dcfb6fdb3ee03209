"""Is PostgreSQL's archive_command: push.py FILE"""

import re
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import member
import repository
import wal
from member import Failure

PATIENCE = 15  # seconds, for a push that keeps PostgreSQL from stopping or starting
GAVE_UP = Path.home() / "archive-gave-up"  # its time is that of the last such push that has failed
REMEMBERED = Path.home() / "archive-name"
WAL_FILE = re.compile(r"[0-9A-F]{24}|[0-9A-F]{8}\.history")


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

    if not name or not member.IS_ARCHIVING or is_pushed_by_successor(name, file):
        return

    # The first file after a promotion is the history of the timeline.
    inherited = inherited_wal(name, file) if file.suffix == ".history" else []
    for each in [*inherited, file]:
        repository.pgbackrest("archive-push", f"--stanza={name}", repository.LOCAL, str(each))

    # The archive itself cannot show that it has lost its last segment.
    if has_etcd and not file.suffix:
        with suppress(member.NoEtcd):
            member.put(repository.NEWEST_WAL + name, file.name)


def inherited_wal(name: str, history: Path) -> list[Path]:
    """Returns the WAL that a dead primary has replicated, but not archived. PostgreSQL would leave that gap.

    The marks in archive_status do not show it: a replica leaves none for the segment in which its primary has died.
    """
    forks = {int(fork[1]): repository.parse_lsn(fork[2].decode()) for fork in wal.FORK.finditer(history.read_bytes())}

    def is_inherited(file: str) -> bool:
        if file.endswith(".history"):
            return wal.timeline_of(file) in forks
        # Other segments are unused ones, or have what an old primary has written after a fork.
        older = [timeline for timeline, end in forks.items() if wal.position(file) < end // repository.SEGMENT_SIZE]
        return wal.timeline_of(file) == min(older, default=0)

    files = sorted(file.name for file in history.parent.iterdir() if WAL_FILE.fullmatch(file.name))
    received = list(filter(is_inherited, files))
    with suppress(Failure):  # then the pushes fail, too, but they apply archive-push-queue-max
        received = missing_from(repository.read(name), received)
    return [history.parent / file for file in received]


def is_pushed_by_successor(name: str, file: Path) -> bool:
    """A former primary still has its segments to push. Its successor's copy may differ after the last record."""
    newest = max((wal.timeline_of(history.name) for history in file.parent.glob("*.history")), default=0)
    if file.suffix or wal.timeline_of(file.name) >= newest:
        return False

    with suppress(Failure):
        archive = repository.read(name)
        return bool(archive.backups) and file.name in archive.wal_since(archive.backups[-1])
    return False


def missing_from(archive: repository.Archive, files: list[str]) -> list[str]:
    """The newest segment does not prove that the earlier ones are there: a former primary pushes only its own WAL."""
    if not archive.backups:
        return [file for file in files if archive.newest_wal and file > archive.newest_wal]

    backup = archive.backups[-1]
    stored = {*archive.wal_since(backup), *(f"{timeline:08X}.history" for timeline in archive.histories())}
    return [file for file in files if file >= backup.first_wal and file not in stored]


if __name__ == "__main__":
    member.main(push_in_time)

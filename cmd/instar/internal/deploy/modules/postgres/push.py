"""Is PostgreSQL's archive_command: push.py FILE"""

import re
import sys
from contextlib import suppress
from pathlib import Path

import member
import repository
from member import Failure


def push() -> None:
    remembered, has_etcd = Path.home() / "archive-name", True
    try:
        remembered.write_text(member.get(member.CURRENT) or "")
    except member.NoEtcd:  # the primary goes on without etcd
        has_etcd = False
        if not remembered.exists():
            raise

    name, file = remembered.read_text(), Path(sys.argv[1])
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
    try:
        newest = repository.read(name).newest_wal
    except Failure:
        newest = "0"  # the pushes fail, too, but they apply archive-push-queue-max
    if newest is None:
        return []

    received = sorted(mark.stem for mark in (folder / "archive_status").glob("*.done"))
    return [folder / wal for wal in received if wal > newest and re.fullmatch(r"[0-9A-F]+(\.history)?", wal)]


if __name__ == "__main__":
    member.main(push)

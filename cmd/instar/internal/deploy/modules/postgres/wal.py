"""Finds out how far the WAL after a base backup is whole, and where a recovery must stop.

PostgreSQL cannot decide that. It takes a missing or damaged file for the end of the archive. And given a time, it goes
on up to the next commit, which is too far: `drop database` deletes its files before it commits.
"""

import re
import subprocess
import tempfile
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import member
import repository
from member import Failure
from repository import SEGMENT_SIZE, Archive, Backup, Segment, clock, parse_lsn

COMMIT = re.compile(r"lsn: (\S+), prev \S+ desc: (?:COMMIT|PREPARE).*?(\d{4}-\d\d-\d\d [\d:.]+) UTC")
FORK = re.compile(rb"(\d+)\t([0-9A-F]+/[0-9A-F]+)\t[ -~]*")


class UnusableBackup(Failure):
    """A recovery cannot start from a base backup, but perhaps from an older one."""


@dataclass
class Commit:
    lsn: str
    time: datetime


def timeline_of(name: str) -> int:
    return int(name[:8], 16)


def position(name: str) -> int:
    """Returns the number of a segment, whatever its timeline."""
    return int(name[8:16], 16) * 256 + int(name[16:24], 16)


def segment_name(timeline: int, number: int) -> str:
    return f"{timeline:08X}{number // 256:08X}{number % 256:08X}"


class Chain:
    """The segments that lead from a base backup to the newest timeline, up to the first that is missing or damaged."""

    def __init__(self, archive: Archive, backup: Backup) -> None:
        self.archive, self.backup = archive, backup
        self.timeline = timeline_of(backup.first_wal)  # the newest one that can be reached
        self.history = b""  # its file; the timeline of the backup needs none
        self.forks: dict[int, int] = {}  # the LSN at which each older timeline ends
        self.segments: list[Segment] = []
        self.fault = ""  # why the chain ends before the archive does
        self.fetched: dict[int, bytes] = {}

        # etcd is first, because the primary goes on pushing.
        newest = member.get(repository.NEWEST_WAL + archive.name) or backup.last_wal
        stored = archive.wal_since(backup)
        expected = {*stored, newest, backup.last_wal}
        self.follow_timelines(archive.histories() | {timeline_of(name) for name in expected})

        # What an old primary has written after a fork is no part of the history.
        end = 1 + max((position(name) for name in expected if name == self.name_at(position(name))), default=0)
        end = min([end, *(position(name) for name in expected if timeline_of(name) > self.timeline)])
        for name in map(self.name_at, range(position(backup.first_wal), end)):
            if name not in stored:
                self.fault = f"archive {archive.name} has a gap: it lacks {name}"
                break
            self.segments.append(stored[name])
        self.check_backup()

    def follow_timelines(self, timelines: set[int]) -> None:
        """Reads the newest history file that is whole. It has all earlier forks."""
        for timeline in sorted((each for each in timelines if each > self.timeline), reverse=True):
            file = f"{timeline:08X}.history"
            history = self.archive.fetch(file) or b""
            lines = [FORK.fullmatch(line) for line in history.split(b"\n") if line]
            if not lines or not all(lines):
                self.fault = f"archive {self.archive.name} has a gap: {file} is missing or damaged"
                continue

            self.forks = {int(line[1]): parse_lsn(line[2].decode()) for line in lines if line}
            if self.forks.get(self.timeline, 0) < self.backup.end_lsn:
                raise UnusableBackup(f"base backup {self.backup.label} is of a timeline that the database has left")
            self.forks = {older: end for older, end in self.forks.items() if older >= self.timeline}
            self.timeline, self.history = timeline, history
            return

    def name_at(self, number: int) -> str:
        """The segment with a fork belongs to the new timeline, which has copied its beginning."""
        older = [timeline for timeline, end in self.forks.items() if number < end // SEGMENT_SIZE]
        return segment_name(min(older, default=self.timeline), number)

    def check_backup(self) -> None:
        if len(self.segments) <= position(self.backup.last_wal) - position(self.backup.first_wal):
            raise UnusableBackup(f"base backup {self.backup.label} lacks its own WAL; {self.fault}")

    def fetch(self, index: int) -> bytes | None:
        """Returns a segment, or None beyond the end. A damaged one becomes the end."""
        if index >= len(self.segments):
            return None

        segment = self.segments[index]
        data = self.fetched.get(index) or self.archive.fetch_segment(segment)
        if data is None:
            self.fault = f"archive {self.archive.name} has a gap: {segment.name} is damaged or cannot be read"
            del self.segments[index:]
            self.check_backup()
            return None

        self.fetched = {i: kept for i, kept in self.fetched.items() if abs(i - index) == 1} | {index: data}
        return data

    def find_damage(self) -> bool:
        """Reads all segments, and reports whether that has shortened the chain."""
        return any(self.fetch(index) is None for index in range(len(self.segments)))

    def commits(self, index: int) -> list[Commit]:
        """Returns the commits that begin in a segment. The last one may end in the next segment."""
        number = position(self.backup.first_wal) + index
        with tempfile.TemporaryDirectory(dir=Path.home()) as folder:
            files = []
            for step in (0, 1):
                if data := self.fetch(index + step):
                    files.append(Path(folder, segment_name(self.timeline, number + step)))  # pg_waldump reads one timeline
                    files[-1].write_bytes(data)
            if not files:
                return []

            command: list[str | Path] = [member.BIN / "pg_waldump", "--rmgr=Transaction", *files]
            dump = subprocess.run(command, capture_output=True, errors="replace", env={"TZ": "UTC"}, check=False)

        # A long record can reach beyond these segments.
        if dump.returncode != 0 and not re.search("could not find a valid record|contrecord", dump.stderr):
            raise Failure(f"pg_waldump cannot read {self.name_at(number)}: {dump.stderr.strip()}")
        return [
            Commit(lsn, datetime.fromisoformat(time).replace(tzinfo=UTC))
            for lsn, time in COMMIT.findall(dump.stdout)
            if parse_lsn(lsn) // SEGMENT_SIZE == number
        ]

    def search(self, target: datetime | None) -> tuple[Commit | None, bool]:
        """Returns the last commit up to a time, and whether the chain reaches that time. None is the archive's end."""
        limit = target or datetime.max.replace(tzinfo=UTC)

        # The times of the files say only where the search begins.
        first = next((i for i, segment in enumerate(self.segments) if segment.stored >= limit), len(self.segments) - 1)
        while first > 0 and not any(commit.time <= limit for commit in self.commits(first)[:1]):
            first -= 1

        last = None
        for index in range(first, len(self.segments)):
            for commit in self.commits(index):
                if commit.time > limit:
                    return last, True
                last = commit
        return last, target <= self.reach(last) if target else not self.fault

    def reach(self, last: Commit | None) -> datetime:
        return max(last.time, self.backup.ended) if last else self.backup.ended

    def describe_end(self) -> str:
        last, _ = self.search(None)
        cause = self.fault or f"archive {self.archive.name} has no later commit"
        return f'{cause}. A recovery reaches to = "{clock(self.reach(last))}"'

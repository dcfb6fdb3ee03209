"""Reads the archives in the repository of pgBackRest.

An archive, which pgBackRest calls a stanza, has one history of one ensemble: pg_1, pg_2 and so on.
"""

import ctypes
import hashlib
import json
import os
import re
import subprocess
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import member
from member import Failure

SEGMENT_SIZE = 16 << 20
NEWEST_WAL = "/instar-archives/"  # in etcd, by archive: the last segment that was pushed
LOCAL = f"--pg1-path={member.DATA}"
LOCKS = member.VOLUME / "locks"  # a member shares them with its tasks
ENV = os.environ | {
    "PGBACKREST_CONFIG": str(member.HERE / "pgbackrest.conf"),
    "PGBACKREST_LOCK_PATH": str(LOCKS),
    "PGBACKREST_SPOOL_PATH": str(Path.home() / "pgbackrest"),
    "PGBACKREST_LOG_LEVEL_STDERR": "warn",
    "PGHOST": member.HOST,
}


def pgbackrest(*args: str) -> str:
    return member.run("pgbackrest", *args, env=ENV)


def clock(time: datetime) -> str:
    return time.astimezone(UTC).isoformat().replace("+00:00", "Z")


def parse_lsn(text: str) -> int:
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


@dataclass
class Backup:
    label: str
    is_full: bool
    has_bad_pages: bool
    ended: datetime  # a recovery from it reaches this time, and later ones
    end_lsn: int
    first_wal: str
    last_wal: str
    size: int


@dataclass
class Segment:
    name: str
    file: str  # its name has the SHA-1 of the segment
    stored: datetime  # by the clock of the store; a copy of the archive has other times


@dataclass
class Archive:
    name: str
    version: str
    folder: str  # of its WAL
    newest_wal: str | None
    backups: list[Backup]  # the oldest first

    def wal_since(self, backup: Backup) -> dict[str, Segment]:
        """Returns the segments since the start of a backup, of all timelines, by name."""
        segments = {}
        for part in pgbackrest("repo-ls", self.folder, "--filter=^[0-9A-F]{16}$").split():
            if part < backup.first_wal[:16]:
                continue
            for name, file in json.loads(pgbackrest("repo-ls", f"{self.folder}/{part}", "--output=json")).items():
                match = re.fullmatch(r"([0-9A-F]{24})-[0-9a-f]{40}(\.\w+)?", name)
                if match and name >= backup.first_wal:
                    segments[match[1]] = Segment(match[1], name, datetime.fromtimestamp(file["time"], UTC))
        return segments

    def histories(self) -> set[int]:
        """Returns the timelines that have a history file."""
        files = pgbackrest("repo-ls", self.folder, r"--filter=^[0-9A-F]{8}\.history$").split()
        return {int(file[:8], 16) for file in files}

    def fetch(self, file: str) -> bytes | None:
        """Returns a file of the WAL as it is stored; None: pgBackRest has printed why it cannot be read.

        archive-get would need a restored database, and does not compare the checksum.
        """
        command = ["pgbackrest", "repo-get", f"{self.folder}/{file}"]
        done = subprocess.run(command, stdout=subprocess.PIPE, env=ENV, check=False)
        return done.stdout if done.returncode == 0 else None

    def fetch_segment(self, segment: Segment) -> bytes | None:
        """Returns None if a segment is damaged, or cannot be read."""
        if not segment.file.endswith(".zst"):
            raise Failure(f"archive {self.name} has WAL with another compress-type than zst")
        data = decompress(self.fetch(f"{segment.name[:16]}/{segment.file}") or b"")
        return data if hashlib.sha1(data).hexdigest() in segment.file else None


def decompress(packed: bytes) -> bytes:
    """Unpacks a segment with the library of pgBackRest, because Python has Zstandard only since 3.14."""
    data = ctypes.create_string_buffer(SEGMENT_SIZE)
    library = ctypes.CDLL("libzstd.so.1")
    library.ZSTD_decompress(data, ctypes.c_size_t(len(data)), packed, ctypes.c_size_t(len(packed)))
    return data.raw  # after an error, its checksum is wrong


def read(name: str) -> Archive:
    # With a wrong password, the message quotes random bytes.
    info = json.loads(pgbackrest("info", f"--stanza={name}", "--output=json"), strict=False)[0]
    if not info["db"]:
        cause = info["repo"][0]["status"]["message"]
        if re.search("CryptoError|FormatError", cause):
            cause = "repo1-cipher-pass in the secret pg-archive is wrong, or the archive is damaged"
        raise Failure(f"cannot read archive {name}: {cause}")

    backups = [
        Backup(
            label=b["label"],
            is_full=b["type"] == "full",
            has_bad_pages=bool(b.get("error")),
            ended=datetime.fromtimestamp(b["timestamp"]["stop"] + 1, UTC),
            end_lsn=parse_lsn(b["lsn"]["stop"]),
            first_wal=b["archive"]["start"],
            last_wal=b["archive"]["stop"],
            size=b["info"]["size"],
        )
        for b in info["backup"]
    ]
    wal = info["archive"][-1]
    return Archive(name, info["db"][-1]["version"], f"archive/{name}/{wal['id']}", wal["max"], backups)


def names(ensemble: str) -> list[str]:
    """Returns the archives of an ensemble, the oldest first."""
    found = pgbackrest("repo-ls", "archive", f"--filter=^{ensemble}_[0-9]+$").split()
    return sorted(found, key=lambda name: (len(name), name))

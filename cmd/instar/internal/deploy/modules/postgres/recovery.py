"""Recovers a database from an archive. As a program, it tests that the current archive restores.

Patroni's custom bootstrap is not used, because it lets local clients in without a password while it runs.
"""

import os
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import archive
import member
import repository
import settings
import trial
from member import Failure
from repository import Archive, Backup, clock
from wal import Chain, Commit, UnusableBackup

ARCHIVE_DELAY = timedelta(seconds=60)  # until a commit is in the archive
SCRATCH = member.VOLUME / "recovering"
CONTROL = Path.home() / "recovery.control"  # the output of pg_controldata at the end of the replay


@dataclass
class Plan:
    chain: Chain
    last: Commit | None  # None: nothing was committed since the start of the base backup


def parse_time(text: str) -> datetime | None:
    """Returns None for "latest"."""
    if text == "latest":
        return None

    invalid = Failure(f'"{text}" is not a time with a zone (examples: 2027-03-05T14:30:00Z, 2027-03-05 15:30:00+01, latest)')
    try:
        target = datetime.fromisoformat(text)
    except ValueError:
        raise invalid from None
    if target.tzinfo is None:
        raise invalid
    if target > datetime.now(UTC):
        raise Failure(f'{text} is in the future. For all that the archive has, set to = "latest"')
    return target


def choose(source: str, target: datetime | None) -> tuple[Archive, list[Backup]]:
    """Returns the base backups before a time, the best first. source is an ensemble, or one of its archives."""
    earliest = None
    for name in [source] if "_" in source else reversed(repository.names(source)):
        found = repository.read(name)
        backups = [backup for backup in reversed(found.backups) if target is None or backup.ended <= target]
        if backups and found.version != member.VERSION:
            raise Failure(f"archive {name} is of PostgreSQL {found.version}: set postgres = {found.version}")
        if backups:
            return found, sorted(backups, key=lambda backup: backup.has_bad_pages)
        if target is None:
            raise Failure(f"archive {name} has no base backup. For older data, name an older archive in recover")
        earliest = found.backups[0].ended if found.backups else earliest

    if earliest is None:
        raise Failure(f"the place in the secret pg-archive has no base backup of {source}")
    raise Failure(f"{target} is before the archive of {source}, which begins at {clock(earliest)}")


def make_plan(found: Archive, backup: Backup, target: datetime | None) -> Plan:
    while True:
        chain = Chain(found, backup)
        last, is_reached = chain.search(target)
        if is_reached:
            return Plan(chain, last)

        # A running database gets the time to archive what it has just written.
        if target is None or chain.fault or datetime.now(UTC) > target + ARCHIVE_DELAY:
            raise Failure(chain.describe_end())
        time.sleep(3)


def recover_to(source: str, to: str) -> str:
    """Is recover with the newest base backup that is whole."""
    target = parse_time(to)
    found, backups = choose(source, target)
    for backup in backups:
        try:
            return recover(make_plan(found, backup, target))
        except UnusableBackup as failure:
            print(f"warning: {failure}")
    raise Failure(f"archive {found.name} reaches no time up to {to}: it has no whole base backup, as the lines above say")


def recover(plan: Plan) -> str:
    """Leaves a database in SCRATCH that was shut down cleanly, and returns a report. It only reads the archive."""
    name, backup = plan.chain.archive.name, plan.chain.backup
    restore(name, backup)
    stale = settings.remove_stale(SCRATCH)
    replay(plan)
    differences = settings.renew(SCRATCH, member.parse_control_data(CONTROL.read_text()), stale)

    report = [f"the data is from archive {name} and its base backup {backup.label}", *trial.prove(SCRATCH), *differences]
    if backup.has_bad_pages:
        report.append("warning: that base backup has pages with a wrong checksum")
    if plan.chain.fault:
        report.append(f"warning: after the last commit, {plan.chain.fault}")
    when = f"at {clock(plan.last.time)}" if plan.last else f"before the base backup of {clock(backup.ended)}"
    return "\n".join([*report, f"the last commit was {when}"])


def reserve() -> int:
    """Returns the bytes that stay free, because a running database may be on the same disk."""
    return min(shutil.disk_usage(member.VOLUME).total // 10, 2 << 30)


def restore(name: str, backup: Backup) -> None:
    shutil.rmtree(SCRATCH, ignore_errors=True)
    if shutil.disk_usage(member.VOLUME).free < backup.size + reserve():
        raise Failure(f"the disk has no room for the {backup.size >> 20} MiB of base backup {backup.label}")

    print(f"restoring base backup {backup.label} of archive {name}")
    try:
        # With another timeline, a damaged history file would fail the restore, also for a time before its fork.
        repository.pgbackrest(
            "restore", f"--stanza={name}", f"--pg1-path={SCRATCH}", f"--set={backup.label}", "--target-timeline=current"
        )
    except Failure as failure:
        raise UnusableBackup(f"base backup {backup.label} does not restore: {failure}") from None


def prepare_replay(plan: Plan) -> dict[str, str]:
    """Returns the settings with which PostgreSQL reads the chain, and fails unless it reaches the last commit."""
    chain, wanted = plan.chain, Path.home() / "recovery.segments"
    wanted.write_text("".join(segment.name + "\n" for segment in chain.segments))
    if chain.history:
        (SCRATCH / f"pg_wal/{chain.timeline:08X}.history").write_bytes(chain.history)
    (SCRATCH / "recovery.signal").touch()

    # The replay writes the primary's limits into pg_control, and the promotion overwrites them. Between the two,
    # PostgreSQL asks for a history file, to choose its new timeline.
    fetch = f"""case %f in *.history) LC_ALL=C {member.BIN}/pg_controldata . >"{CONTROL}"; esac
        grep -qx %f "{wanted}" && pgbackrest archive-get --stanza={chain.archive.name} --pg1-path="{SCRATCH}" %f %p || exit 1"""

    stop = {"recovery_target": "immediate"}
    if plan.last and repository.parse_lsn(plan.last.lsn) >= chain.backup.end_lsn:
        stop = {"recovery_target_lsn": plan.last.lsn}
    timeline = str(chain.timeline) if chain.history else "current"
    return stop | {"restore_command": fetch, "recovery_target_timeline": timeline, "recovery_target_action": "promote"}


def replay(plan: Plan) -> None:
    nobody = Path.home() / "nobody.conf"
    nobody.write_text("local all all reject\n")

    # This server has no clients, runs no jobs or subscriptions, and archives nothing.
    options = settings.for_replay(SCRATCH) | prepare_replay(plan) | {
        "hba_file": str(nobody), "ident_file": "/dev/null", "listen_addresses": "",
        "unix_socket_directories": f"@{os.urandom(8).hex()}", "hot_standby": "off", "autovacuum": "off",
        "max_worker_processes": "0", "max_logical_replication_workers": "0",
    }
    with subprocess.Popen([member.BIN / "postgres", *settings.arguments(SCRATCH, options)], env=repository.ENV) as server:
        try:
            while server.poll() is None and not is_open():
                if shutil.disk_usage(member.VOLUME).free < reserve():
                    raise Failure("the disk has no room for the recovery")
                time.sleep(0.2)
        finally:
            server.send_signal(signal.SIGINT)

    if server.returncode == 0 and not (SCRATCH / "recovery.signal").exists():
        return
    if plan.chain.find_damage():
        raise Failure(plan.chain.describe_end())
    raise Failure(f"PostgreSQL could not replay archive {plan.chain.archive.name}, as its lines in the log say")


def is_open() -> bool:
    try:
        return (SCRATCH / "postmaster.pid").read_text().split()[-1:] == ["ready"]
    except FileNotFoundError:
        return False


def test() -> None:
    """Uses only the newest base backup, because an older one would hide its damage."""
    began = time.monotonic()
    found, _ = choose(archive.current(), None)
    try:
        report = recover(make_plan(found, found.backups[-1], None))
        print(member.run(member.BIN / "pg_checksums", SCRATCH))
    except UnusableBackup as failure:
        raise Failure(f"{failure}. For a new one, run: instar task run {member.ENSEMBLE} archive-full-backup") from None
    finally:
        shutil.rmtree(SCRATCH, ignore_errors=True)
    print(f"{report}\narchive {found.name} restores to its end, in {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    member.main(test)

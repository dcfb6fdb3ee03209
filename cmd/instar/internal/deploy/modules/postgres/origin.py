"""Decides where a member without data gets it: from the primary, from an archive, or from initdb.

An ensemble gets its data once, while etcd does not know it. So no later edit of its entry can displace a database.
"""

import math
import os
import shutil
import time

import member
import recovery
import repository
from member import DATA, ENSEMBLE, OWN_KEYS, Failure

RECOVERY = os.environ.get("RECOVERY", "")  # the entry's recover and to
SOURCE, _, TO = RECOVERY.partition(" ")
RECOVERED = member.VOLUME / "recovered"

ORIGIN = OWN_KEYS + "origin"  # the RECOVERY that has succeeded
REPORT = OWN_KEYS + "report"
FAILED = OWN_KEYS + "failed"  # the time and the cause of the last failure


def is_known() -> bool:
    return member.get(ORIGIN) is not None or ENSEMBLE in member.known_ensembles()


def refuse_lost_database() -> None:
    """After the loss of the site, the unchanged declaration would start an empty database, or repeat an old recovery."""
    if not member.IS_ARCHIVING and not RECOVERY:
        return
    if repository.names(ENSEMBLE) and not is_known():
        raise Failure(
            f"{ENSEMBLE} is new in this cluster, but the archive has a database of that name. To get its data back, "
            f'give the entry a new name, with recover set to its old name, and to = "latest"'
        )


def prepare_empty_member() -> None:
    """The first member recovers, and Patroni copies it to the others. After a crash, this goes on or begins again."""
    if not is_known():
        shutil.rmtree(RECOVERED, ignore_errors=True)
        refuse_lost_database()
        if RECOVERY and member.NUMBER == "1":
            recover()

    is_recovered = member.get(ORIGIN) is not None
    if is_recovered and RECOVERED.exists():
        RECOVERED.rename(DATA)
    elif is_recovered or RECOVERY:
        # Patroni would create an empty database, and a copy that begins before the promotion would fail at its end.
        print(f"waiting for the primary of {ENSEMBLE}. If all its volumes were removed, give the entry a new name")
        member.wait_until(lambda: member.answers(member.PRIMARY), math.inf)


def recover() -> None:
    try:
        report = recovery.recover_to(SOURCE, TO)
    except member.NoEtcd:
        raise
    except Failure as failure:
        shutil.rmtree(recovery.SCRATCH, ignore_errors=True)
        member.put(FAILED, f"{time.time()} {failure}")
        raise

    recovery.SCRATCH.rename(RECOVERED)
    member.run("sync", "--file-system", RECOVERED)
    member.with_etcd(lambda: member.write_unless(ORIGIN, {ORIGIN: RECOVERY, REPORT: report}))
    print(report)


def check() -> None:
    """Is the task before the start of each member, as long as the entry has recover."""
    if "INSTAR_DRILL" in os.environ:
        return

    earlier = member.get(FAILED)
    if not is_known():
        refuse_lost_database()
        recovery.choose(SOURCE, recovery.parse_time(TO))
        if member.NUMBER == "1":
            return
        member.with_etcd(lambda: await_recovery(earlier))

    if member.get(ORIGIN) != RECOVERY:
        raise Failure(
            f"{ENSEMBLE} has had a database already, and a recovery never replaces one. "
            "Undo the change of recover and to, and add an entry with a new name"
        )
    show()


def await_recovery(earlier: str | None) -> None:
    """Fails with the first member, which ends the rollouts. instar would start that member again for two days."""
    while not is_known():
        failed = member.get(FAILED)
        if failed and failed != earlier:
            raise Failure(failed.partition(" ")[2])
        time.sleep(0.5)


def show() -> None:
    print(member.get(REPORT) or f"{ENSEMBLE} has no report of a recovery")


if __name__ == "__main__":
    member.dispatch({"check": lambda: member.with_etcd(check), "show": show})

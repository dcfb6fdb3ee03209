"""Keeps the role app and its database, and keeps the clients from an ensemble that lacks their data."""

import member
from member import ENSEMBLE, PRIMARY, Failure

PRIMARY_PATIENCE = 300  # seconds
ARCHIVE_PATIENCE = 420  # seconds; by then, archive-check has failed

# The database is first, so a role without a database always means that the database was dropped.
CREATE = r"""
select 'create database app' where 'app' not in (select datname from pg_database) \gexec
begin;
select 'create role app login' where to_regrole('app') is null \gexec
alter database app owner to app;
alter database app connection limit -1;
commit;
"""

# psql quotes the password. No log gets it, and no view that a role with pg_monitor can read.
SET_PASSWORD = r"""
set log_statement = none;
set log_min_error_statement = panic;
set log_min_duration_statement = -1;
set log_min_duration_sample = -1;
set log_transaction_sample_rate = 0;
set track_activities = off;
set pg_stat_statements.track = none;
\getenv password APP_PASSWORD
alter role app password :'password';
"""


class Refusal(Failure):
    """An ensemble must not get the clients."""


def execute(script: str) -> None:
    member.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", f"host={PRIMARY} connect_timeout=10", text=script)


def open_database() -> None:
    execute(CREATE)
    print(f"the database app of {ENSEMBLE} is open")


def create_in_first_ensemble() -> None:
    """Beside another ensemble, an empty one is a mistake, or waits for its copy."""
    has_role = member.query(PRIMARY, "select to_regrole('app') is not null") == "t"
    if not has_role and member.known_ensembles() <= {ENSEMBLE}:
        open_database()


def require_open() -> None:
    limit = member.query(PRIMARY, "select datconnlimit from pg_database where datname = 'app'")
    hint = f"run `instar task run {ENSEMBLE} open`, and apply again"
    if limit == "":
        raise Refusal(f"{ENSEMBLE} has no database app, so the clients stay where they are. For an empty one, {hint}")
    if limit == "0":
        raise Refusal(
            f"the database app of {ENSEMBLE} is closed, as during or after a copy, so the clients stay where they are. "
            f"If it has the right data, {hint}"
        )
    member.query(f"{PRIMARY} dbname=app", "select 1")


def await_archive() -> None:
    """The base backup of a large database takes hours, for which the clients must not wait."""
    try:
        if member.is_archive_pending():
            print(f"waiting for the first base backup of {ENSEMBLE}")
        if not member.wait_until(lambda: not member.is_archive_pending(), ARCHIVE_PATIENCE):
            print(f"warning: the archive of {ENSEMBLE} has no base backup yet; the status has a problem until then")
    except member.NoEtcd as failure:  # archive-check fails, too
        print(f"warning: {failure}")


def prepare() -> bool:
    """Reports whether the account is ready. A release of the members can take the primary away at any statement."""
    if not member.answers(PRIMARY):
        return False
    try:
        create_in_first_ensemble()
        require_open()
        execute(SET_PASSWORD)
    except Refusal:
        raise
    except Failure:
        return False
    return True


def admit() -> None:
    """Is the task before each release of db."""
    if not member.wait_until(prepare, PRIMARY_PATIENCE):
        raise Failure(
            f"{ENSEMBLE} has no primary whose database app opens, so the clients stay where they are. "
            f"See: instar status {ENSEMBLE}"
        )
    await_archive()


if __name__ == "__main__":
    member.dispatch({"admit": admit, "open": open_database})

"""Keeps the roles and their databases, and keeps the clients from an ensemble that lacks their data."""

import ctypes
import getpass
import os
import re
import sys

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

# copy.sh closes all databases, and notes the connection limit of each in a setting of that database.
REOPEN = r"""
begin;
select format('alter database %I connection limit %s', datname, split_part(setting, '=', 2)::int),
  format('alter database %I reset instar.connection_limit', datname)
  from pg_database join pg_db_role_setting on setdatabase = oid and setrole = 0, unnest(setconfig) setting
  where starts_with(setting, 'instar.connection_limit=') \gexec
commit;
"""

# The database opens only after other roles have lost their access. A second run completes a first one that has failed.
ADD = r"""
select format('create role %I login', :'name') where :'name' not in (select rolname from pg_roles) \gexec
select format('create database %I owner %1$I allow_connections false', :'name')
  where :'name' not in (select datname from pg_database) \gexec
select format('revoke all on database %I from public', datname), format('alter database %I allow_connections true', datname)
  from pg_database where datname = :'name' and not datallowconn \gexec
"""

# The server gets only a SCRAM verifier. That still allows guessing, so no log gets it, and no view of pg_monitor.
SET_PASSWORD = r"""
set log_statement = none;
set log_min_error_statement = panic;
set log_min_duration_statement = -1;
set log_min_duration_sample = -1;
set log_transaction_sample_rate = 0;
set track_activities = off;
set pg_stat_statements.track = none;
alter role :"name" password :'verifier';
"""
VERIFIER = re.compile(rb"SCRAM-SHA-256\$\d+:[\w+/=]+\$[\w+/=]+:[\w+/=]+")


class Refusal(Failure):
    """An ensemble must not get the clients."""


def execute(script: str, **variables: str) -> None:
    """The variables are part of the input, because other users can read the arguments of a process."""
    settings = "".join(f"\\set {name} '{value}'\n" for name, value in variables.items())
    member.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", f"host={PRIMARY} connect_timeout=10", text=settings + script)


def make_verifier(password: bytes) -> str:
    """Uses libpq, which normalizes a password as it does at a login. Like PostgreSQL, it keeps a finished verifier."""
    if VERIFIER.fullmatch(password):
        return password.decode()

    libpq = ctypes.CDLL("libpq.so.5")
    libpq.PQconnectStart.restype = ctypes.c_void_p
    libpq.PQencryptPasswordConn.restype = ctypes.c_char_p

    # The function needs a connection only for its error message. With these options, libpq opens none.
    unconnected = ctypes.c_void_p(libpq.PQconnectStart(b"invalid=options"))
    verifier: bytes | None = libpq.PQencryptPasswordConn(unconnected, password, b"", b"scram-sha-256")
    libpq.PQfinish(unconnected)
    if verifier is None:
        raise Refusal("libpq cannot make a SCRAM verifier of the password")
    return verifier.decode()


def set_password(role: str, password: bytes) -> None:
    execute(SET_PASSWORD, name=role, verifier=make_verifier(password))


def read_password(role: str) -> bytes:
    """Reads a file as `instar secret set` does, so that the same file gives a client its password."""
    if sys.stdin.isatty():
        return getpass.getpass(f"password of {role}: ").encode()

    data = sys.stdin.buffer.read()
    if data.startswith((b"\xff\xfe", b"\xfe\xff")):
        data = data.decode("utf-16", "replace").encode()
    data = data.removeprefix(b"\xef\xbb\xbf")
    line = re.fullmatch(rb"([^\0-\x08\n-\x1f\x7f]*)\r?\n", data)
    return line[1] if line else data


def add(name: str) -> None:
    """Creates a role with a database of the same name. If both exist, it changes the password."""
    if not re.fullmatch(r"(?!pg_)[a-z][a-z0-9_-]{0,62}", name):
        raise Failure(f"{name!r} is not a valid name (example: blog)")
    if name == "app":
        raise Failure("the password of app is the secret pg-password")

    is_taken = f"""select exists (select from pg_roles where rolname = '{name}' and rolsuper)
        or exists (select from pg_database where datname = '{name}' and pg_get_userbyid(datdba) != datname)"""
    if member.query(PRIMARY, is_taken) == "t":
        raise Failure(f"{name} is a superuser, or the database of another role; choose another name")

    password = read_password(name)
    if not password or b"\0" in password:
        raise Failure("the standard input must have the password, without a zero byte")

    execute(ADD, name=name)
    set_password(name, password)
    print(f"the role {name} has this password, and owns the database {name} of {ENSEMBLE}")


def open_database() -> None:
    execute(REOPEN + CREATE)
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
        set_password("app", os.environb[b"APP_PASSWORD"])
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
    if len(sys.argv) == 3 and sys.argv[1] == "add":
        member.main(lambda: add(sys.argv[2]))
    else:
        member.dispatch({"admit": admit, "open": open_database, "add NAME": lambda: add("")})

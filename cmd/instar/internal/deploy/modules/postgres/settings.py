"""Decides the settings of a recovered database.

The configuration files in a base backup are of the night in which it was made, when Patroni may have been paused, or
the database read-only. So none of them counts. The settings come from the declaration and from the WAL.
"""

import json
import os
import re
from collections.abc import Mapping
from pathlib import Path

import member

# The settings that the WAL records, by their names in pg_controldata.
LOGGED = {
    "max_connections": "max_connections",
    "max_worker_processes": "max_worker_processes",
    "max_wal_senders": "max_wal_senders",
    "max_prepared_xacts": "max_prepared_transactions",
    "max_locks_per_xact": "max_locks_per_transaction",
    "wal_level": "wal_level",
    "track_commit_timestamp": "track_commit_timestamp",
}
DYNAMIC = "patroni.dynamic.json"  # Patroni starts with it if etcd has no configuration
OF_PGBACKREST = ("restore_command", "recovery_target_timeline")  # its restore adds them
CONFIDENTIAL = re.compile("conninfo|command|pass|key|secret|token|hba")


def declared() -> dict[str, str]:
    return flatten(json.loads(os.environ["PARAMETERS"]))


def flatten(config: Mapping[str, object], prefix: str = "") -> dict[str, str]:
    flat = {}
    for name, value in config.items():
        if isinstance(value, dict):
            flat.update(flatten(value, f"{prefix}{name}."))
        else:
            flat[(prefix + name).removeprefix("postgresql.parameters.")] = value if isinstance(value, str) else json.dumps(value)
    return flat


def remove_stale(data: Path) -> dict[str, str]:
    """Removes what patronictl and `alter system` had set at the time of a base backup, and returns it."""
    dynamic, altered = data / DYNAMIC, data / "postgresql.auto.conf"
    stale = flatten(json.loads(dynamic.read_text())) if dynamic.exists() else {}
    if altered.exists():
        lines = re.findall(r"(?m)^([\w.]+) = '(.*)'$", altered.read_text(errors="replace"))
        stale.update((name, value) for name, value in lines if name not in OF_PGBACKREST)

    dynamic.unlink(missing_ok=True)
    altered.write_text("")
    return stale


def arguments(data: Path, options: dict[str, str]) -> list[str]:
    """Returns the arguments of a server that reads no configuration file."""
    return ["-D", str(data), "--config_file=/dev/null", *(f"--{name}={value}" for name, value in options.items())]


def for_replay(data: Path) -> dict[str, str]:
    """An extension may have WAL of its own, and prepared transactions may have been allowed after the base backup."""
    needed = {name: value for name, value in declared().items() if name == "shared_preload_libraries"}
    prepared = int(member.control_data(data)["max_prepared_xacts setting"])
    return needed | {"max_prepared_transactions": str(max(prepared, 1000)), "track_commit_timestamp": "on"}


def renew(data: Path, control: dict[str, str], stale: dict[str, str]) -> list[str]:
    """Gives a replayed database its settings, and returns how they differ from those of the original."""
    logged = {name: control[f"{short} setting"] for short, name in LOGGED.items()}
    config = json.loads((member.HERE / "dcs.json").read_text())
    config["postgresql"]["parameters"].update(logged)
    (data / DYNAMIC).write_text(json.dumps(config))

    # This start writes them into pg_control, where Patroni would find the limits of the replay.
    member.run(member.BIN / "postgres", "--single", *arguments(data, logged), "template1")

    now = declared() | flatten(config)
    dropped = [
        name if CONFIDENTIAL.search(name) else f"{name} = {value}"
        for name, value in sorted(stale.items())
        if name not in logged and now.get(name) != value
    ]
    lines = [
        "as at that time: the roles, and " + ", ".join(f"{name} = {value}" for name, value in logged.items()),
        "as declared today: the other settings of the server, and after a switch the password of app",
    ]
    if dropped:
        lines.append("warning: these settings of the base backup were not taken over: " + ", ".join(dropped))
    return lines

"""Refuses settings that would have no effect, and keeps Patroni's configuration in etcd.

patroni.sh runs `patronictl edit-config` through this program: config.py patronictl ARGUMENT…
"""

import json
import os
import subprocess
import sys
from typing import Any
from urllib.parse import urlencode

import member
from member import PATRONI_KEYS, VERSION, Failure

CONFIG = PATRONI_KEYS + "config"

# Patroni reads dcs.json only at the first start. These entries are newer than version 1 of the module.
ADDED = ("primary_start_timeout",)

# What Patroni reads from the top level of the configuration in etcd.
KNOWN = {
    "check_timeline", "failsafe_mode", "ignore_slots", "loop_wait", "master_start_timeout", "master_stop_timeout",
    "max_timelines_history", "maximum_lag_on_failover", "maximum_lag_on_syncnode", "member_slots_ttl", "pause", "postgresql",
    "primary_start_timeout", "primary_stop_timeout", "retry_timeout", "slots", "standby_cluster", "synchronous_mode",
    "synchronous_mode_strict", "synchronous_node_count", "ttl",
}


def check_parameters(parameters: dict[str, str]) -> None:
    """Patroni would leave out a wrong setting, and wait for ever for a server that lacks a library."""
    options = [f"--{name}={value}" for name, value in parameters.items()]
    asked = subprocess.run(  # with -C, the server only prints a setting
        [member.BIN / "postgres", "-C", "port", "-D", member.HERE, "--config_file=/dev/null", *options],
        capture_output=True, errors="replace", check=False,
    )
    if asked.returncode != 0:
        reasons = "; ".join(line.partition(":  ")[2] or line for line in asked.stderr.splitlines())
        raise Failure(f"PostgreSQL {VERSION} refuses an entry of parameters: {reasons}")

    for entry in parameters.get("shared_preload_libraries", "").split(","):
        name = entry.strip().strip('"').removeprefix("$libdir/").removesuffix(".so")
        is_elsewhere = "/" in name or "dynamic_library_path" in parameters
        if name and not is_elsewhere and not (member.BIN.parent / "lib" / f"{name}.so").exists():
            raise Failure(f"shared_preload_libraries has {name}, which is not installed for PostgreSQL {VERSION}")


def read() -> str | None:
    """Returns the configuration as JSON; None: Patroni has not stored one yet."""
    if os.environ["ETCD_API"] == "3":
        return member.get(CONFIG)
    found = member.ask_etcd("GET", f"/v2/keys{CONFIG}?quorum=true")
    return str(found["node"]["value"]) if found else None


def replace(old: str, new: str) -> None:
    """Writes the configuration, unless it has changed since it was read. With API 2, that raises NoEtcd."""
    if os.environ["ETCD_API"] == "2":
        member.ask_etcd("PUT", f"/v2/keys{CONFIG}?{urlencode({'prevValue': old, 'value': new})}")
        return

    is_unchanged = {**member.encoded(key=CONFIG, value=old), "target": "VALUE"}
    put = {"request_put": member.encoded(key=CONFIG, value=new)}
    member.ask_etcd("POST", "/v3/kv/txn", json.dumps({"compare": [is_unchanged], "success": [put]}))


def add_new_entries() -> None:
    """Updates the database of an older module. A value that an operator has set stays."""
    stored = read()
    if stored is None:
        return

    config = json.loads(stored)
    defaults = json.loads((member.HERE / "dcs.json").read_text())

    # Patroni also accepts its former names, with master in the place of primary.
    missing = {name: defaults[name] for name in ADDED if not {name, name.replace("primary", "master")} & config.keys()}
    if missing:
        replace(stored, json.dumps(config | missing))


def changes(before: Any, after: Any, *path: str) -> dict[str, Any]:
    """Returns the new and the changed entries of a section."""
    for name in path:
        before, after = before.get(name) or {}, after.get(name) or {}
        if not isinstance(after, dict):
            raise Failure(f"{name} must be a map")
    return {name: value for name, value in after.items() if before.get(name) != value}


def check_edit(before: Any, after: Any) -> None:
    """The configuration in patroni.sh overrides the one in etcd, and Patroni drops what it does not know."""
    import yaml  # type: ignore[import-untyped]  # only an edit needs these, and they load slowly
    from patroni.postgresql.config import ConfigHandler  # type: ignore[import-not-found]

    local = yaml.safe_load(os.environ["PATRONI_CONFIGURATION"])["postgresql"]
    for name in changes(before, after).keys() - KNOWN:
        raise Failure(f"Patroni reads no setting {name} from etcd")

    for name in changes(before, after, "postgresql").keys() - {"parameters"}:
        if name == "pg_hba":
            raise Failure("the module sets pg_hba. To refuse logins without TLS, set require_tls = true in the module block")
        if name in {*local, "config_dir", "pgpass", "proxy_address"}:
            raise Failure(f"the module sets postgresql.{name}")

    parameters = {name.lower(): value for name, value in changes(before, after, "postgresql", "parameters").items()}
    overridden = {"synchronous_standby_names", *(name.lower() for name in local["parameters"])}
    for name, value in parameters.items():
        if name in overridden:
            raise Failure(f"the module or its input parameters sets {name}")
        if name in ConfigHandler.CMDLINE_OPTIONS and not ConfigHandler.CMDLINE_OPTIONS[name][1](value):
            raise Failure(f"Patroni does not take {name} = {value}")
    check_parameters({name: str(value) for name, value in parameters.items()})


def edit() -> None:
    """Checks the result of patronictl, because an edit can come from flags, a file or an editor."""
    before = read()
    status = subprocess.call(sys.argv[1:])
    after = read()
    if status != 0 or before is None or after is None:
        sys.exit(status)

    try:
        check_edit(json.loads(before), json.loads(after))
    except Failure as failure:
        replace(after, before)
        raise Failure(f"the whole edit is undone, because it cannot take effect: {failure}") from None


if __name__ == "__main__":
    member.main(edit)

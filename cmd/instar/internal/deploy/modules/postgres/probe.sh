#!/bin/sh
# Is the probe of a member: sh probe.sh primary | ready
fail() { echo "$*"; exit 1; }
ask() { curl -fs --cacert key.pem --cert key.pem --connect-to "::$LISTEN:" "https://localhost:$INSTAR_PORT_API/$1"; }
holds() { [ "$(psql -XAt -h "$LISTEN" -p "$INSTAR_PORT_SQL" -c "select $1")" = t ]; }

# The status of this answer says only that Patroni has the leader's lock. It keeps the lock while PostgreSQL is down.
if answer=$(ask primary); then
  echo "$answer" | grep -Eq '"state": "running".*"role": "(primary|master)"' || fail "the primary's PostgreSQL is down"
  exit 0
fi
[ "$1" = ready ] || fail "it is not the primary"

ask 'replica?lag=16MB' >/dev/null || fail "its PostgreSQL is down, or more than 16 MB behind the primary"
cluster=$(ask cluster) || fail "its Patroni does not reach etcd"

# A standby stays ready when it loses its primary. One that has just started must first find a primary, so a release or
# a restore does not succeed without one.
if ! echo "$cluster" | grep -q '"role": "leader", "state": "running"'; then
  holds 'pg_last_wal_receive_lsn() is not null' || fail "it has not found a primary since its start"
  exit 0
fi

echo "$cluster" | grep -q sync_standby || fail "Patroni has not chosen a successor for the primary"
holds "status = 'streaming' from pg_stat_wal_receiver" || fail "it receives no WAL from the primary"

#!/bin/bash
# Copies all roles and databases of the ensemble in copy_from into this one, which must be empty.
set -euo pipefail
fail() { echo "error: $*" >&2; exit 1; }
sql() { psql -XAtq -v ON_ERROR_STOP=1 "$@"; }
old='host=old-1,old-2,old-3' new=host=$INSTAR_SERVICE
export PGTARGETSESSIONATTRS=primary PGCONNECT_TIMEOUT=10

grep -qw old-1 /etc/hosts || fail "the entry of this ensemble has no copy_from"
databases=$(sql "$new" -c "select count(*) from pg_database where not datistemplate")
[ "$databases" = 1 ] || fail "this ensemble has data already; make a new one"

# A write after the start of the dump would be lost. So the old databases take no clients, unless the copy fails.
# Each one keeps its connection limit in a setting, which the dump copies.
open=$(python3 -c 'import account; print(account.REOPEN)')
trap 'sql "$old" <<<"$open"' EXIT
sql "$old" --single-transaction -f - <<'END'
select format('alter database %I set instar.connection_limit = %s', datname, datconnlimit),
  format('alter database %I connection limit 0', datname)
  from pg_database where not datistemplate and datname != 'postgres' and datconnlimit not in (0, -2) \gexec
END
clients="select count(pg_terminate_backend(pid)) from pg_stat_activity join pg_database d on d.oid = datid
  where datconnlimit = 0 and d.datname != 'postgres' and backend_type = 'client backend'"
left=some
until [ "$left" = 0 ]; do
  sleep 1 # a client that has just passed the limit is not listed yet
  left=$(sql "$old" -c "$clients")
done

pg_dumpall -d "$old" | sed '0,/^CREATE ROLE postgres;$/{//d}' | sql "$new" >/dev/null
sql "$new" <<<"$open"
vacuumdb --host "$INSTAR_SERVICE" --all --analyze-only
trap - EXIT
echo "all is copied, and the old databases stay closed"

#!/bin/sh
# Changes a number that Patroni keeps equal on all members, and restarts them: sh set.sh max_connections 60
set -e
fail() { echo "error: $*" >&2; exit 1; }
ask() { psql -XAtq "host=$1 connect_timeout=10" -c "$2"; }
name=$1 value=$2 scope=${INSTAR_SERVICE%-*}
echo "$# $name $value" | grep -Eqx '2 max_[a-z_]+ [1-9][0-9]*' || fail "usage: sh set.sh max_NAME NUMBER"

for n in 1 2 3; do
  fits=$(ask pg-$n "select $value between min_val::numeric and max_val::numeric from pg_settings
    where name = '$name' and unit is null") || fail "$scope-$n does not answer, so nothing has changed"
  [ "$fits" = t ] || fail "PostgreSQL does not take $name = $value"
done
sh patroni.sh patronictl edit-config --force --quiet --pg "$name=$value"

# A standby cannot have less than its primary. So it takes a higher number before the primary, and a lower one after it.
for is_standby in t f t t; do
  sleep 3 # Patroni reads the change, and standbys replay it
  for n in 1 2 3; do
    [ "$(ask pg-$n 'select pg_is_in_recovery()')" = $is_standby ] || continue
    [ "$(ask pg-$n "show $name")" = "$value" ] || sh patroni.sh patronictl restart --force "$scope" "$scope-$n" >/dev/null
    ask pg-$n checkpoint
  done
done

for n in 1 2 3; do
  has=$(ask pg-$n "show $name")
  [ "$has" = "$value" ] || fail "$scope-$n still has $name = $has; see: instar logs $scope-$n"
done
echo "all members have $name = $value"

#!/bin/bash -e
# Starts Redis and Sentinel. The member ends when one of them does.
cd data
umask 077
me=$INSTAR_SERVICE password=\"$(printf %s "$REDISCLI_AUTH" | od -An -vtx1 | tr -d '\n' | sed 's/ /\\x/g')\"
ask() { for n in 1 2 3; do timeout 2 redis-cli -h redis-$n "$@" 2>/dev/null || true; done; }
elected() { ask -p 26379 sentinel get-master-addr-by-name main | grep -m 1 '^redis-'; }

[ -e sentinel.conf ] || cat >sentinel.conf <<END
sentinel resolve-hostnames yes
sentinel announce-hostnames yes
sentinel announce-ip $me
sentinel announce-port 26379
sentinel myid $(echo "$me" | sha1sum | cut -c -40)
sentinel monitor main $(elected || echo redis-1) 6379 2
sentinel down-after-milliseconds main 5000
sentinel failover-timeout main 10000
END

while true; do
  primary=$(elected || awk '$2 == "monitor" { print $4 }' sentinel.conf)
  [ "$primary" = "$me" ] || break
  if [ -d appendonlydir ]; then
    [ $SECONDS -lt 30 ] || break # the sentinels may be electing another primary
  else
    # An empty primary would empty its replicas, so both must say that they have no data.
    [ "$(ask dbsize | grep -cx 0)" != 2 ] || break
  fi
  sleep 1
done

redis-server - <<END &
bind $LISTEN
port $INSTAR_PORT_REDIS
requirepass $password
masterauth $password
appendonly yes
appendfsync always
min-replicas-to-write 1
replica-announce-ip $me
replica-announce-port 6379
replica-priority 0
$([ "$primary" = "$me" ] || echo "replicaof $primary 6379")
END

# Sentinel rewrites its file, and does not quote the password there. Only its state is kept.
{ grep -P '^sentinel (?!auth-pass)' sentinel.conf; printf '%s %s\n' 'sentinel auth-pass main' "$password" requirepass "$password"; } >next.conf
sync next.conf
mv next.conf sentinel.conf
redis-server sentinel.conf --sentinel --bind "$LISTEN" --port "$INSTAR_PORT_SENTINEL" &
trap 'kill $(jobs -p) || true; wait' EXIT

# After a restart, Sentinel cannot tell how old a replica's data is. So it may elect this member only when it has caught up.
own() { redis-cli -h "$LISTEN" -p "$INSTAR_PORT_REDIS" "$@" 2>/dev/null; }
until own info replication | grep -qE 'role:master|master_link_status:up'; do
  [ "$(jobs -rp | wc -l)" = 2 ]
  sleep 0.2
done
own config set replica-priority 100
wait -n

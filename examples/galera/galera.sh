#!/bin/bash -e
# Starts a member of Galera. If none runs, the one with the newest data starts the cluster.
data=$(realpath data)/mysql
base=(--no-defaults --datadir="$data" --socket=mysql.sock --skip-name-resolve)
server=(mariadbd "${base[@]}" --bind-address="$LISTEN" --port="$INSTAR_PORT_SQL" --binlog-format=ROW --innodb-autoinc-lock-mode=2
  --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-node-name="$INSTAR_SERVICE"
  --wsrep-node-address="$LISTEN:$INSTAR_PORT_GROUP" --wsrep-sst-receive-address="$LISTEN:$INSTAR_PORT_SST"
  --wsrep-provider-options="gmcast.listen_addr=tcp://$LISTEN:$INSTAR_PORT_GROUP;ist.recv_addr=$LISTEN:$INSTAR_PORT_IST")

if [ ! -d "$data" ]; then
  rm -rf "$data.new"
  mariadb-install-db "${base[@]}" --datadir="$data.new" --skip-test-db >/dev/null
  mariadbd "${base[@]}" --datadir="$data.new" --bootstrap <<END
flush privileges;
create database app;
execute immediate concat('grant all on app.* to app identified by password ', quote(password(x'$(printf %s "$MYSQL_PWD" | od -An -vtx1 | tr -d ' \n')')));
END
  mv "$data.new" "$data"
fi

# While it waits, a member tells the others the number of its last transaction.
if position=$("${server[@]}" --wsrep-cluster-address=gcomm:// --wsrep-recover 2>&1 | grep -oP 'Recovered position: \K\S+:-?\d+'); then
  socat -U "TCP-LISTEN:$INSTAR_PORT_POSITION,bind=127.0.0.1,reuseaddr,fork" "SYSTEM:echo ${position#*:} $INSTAR_SERVICE" &
fi
each() { for n in 1 2 3; do timeout 3 "${@//MEMBER/galera-$n}" 2>/dev/null || true; done; }

# Galera passes addresses on, and that of a name holds only on one node. So it gets those that the members know as their own.
echo "waiting for a member that runs, or for all three"
while sleep 1; do
  peers=$(each mariadb --no-defaults -h MEMBER -u app -Ne "show variables like 'wsrep_node_address'" | cut -f 2 | paste -sd ,)
  [ -z "$peers" ] || break
  if each socat -u TCP:MEMBER:4569 - | sort -n | sed -n 3p | grep -q " $INSTAR_SERVICE$"; then
    [ ! -e "$data/grastate.dat" ] || sed -i 's/safe_to_bootstrap: 0/safe_to_bootstrap: 1/' "$data/grastate.dat"
    rm -f "$data/gvwstate.dat"
    break
  fi
done
jobs -p | xargs -r kill
exec "${server[@]}" --wsrep-cluster-address="gcomm://$peers" ${position:+--wsrep-start-position="$position"}

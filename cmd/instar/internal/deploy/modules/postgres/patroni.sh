#!/bin/sh
# Runs patroni or patronictl with this configuration.
# shellcheck disable=SC2153 # the declaration sets the variables in capitals
key=$PWD/key.pem host=pg-${INSTAR_SERVICE##*-} etcd=etcd3 archive=off timeout=0
[ "$ETCD_API" = 2 ] && etcd=etcd
[ "$ARCHIVE" = true ] && archive=on timeout=30s
clients=host
[ "$REQUIRE_TLS" = true ] && clients=hostssl
login="{ username: postgres, sslmode: verify-ca, sslrootcert: $key, sslcert: $key, sslkey: $key }"
parameters=${PARAMETERS#\{} # a JSON object, whose members join those below

# The server of trial.py has an election of its own, and no member can find it.
namespace=service log=INFO data=data/pg api=$host:8008 sql=$host:5432
[ -n "$TRIAL" ] && namespace=trial log=ERROR data=$TRIAL api=trial.invalid:8008 sql=trial.invalid:5432

# patronictl reports success for any edit, also for one that the configuration below overrides.
case "$*" in patronictl*\ edit-config*) set -- python3 config.py "$@" ;; esac

# dcs.json allows any lag at a failover, because with API 2 a restored backup is behind what etcd remembers.
# It gives a crashed primary no time to start again, because with a full disk that never succeeds.
PATRONI_CONFIGURATION="
namespace: /$namespace/
scope: '${INSTAR_SERVICE%-*}'
name: $INSTAR_SERVICE
$etcd: { hosts: 'etcd-1,etcd-2,etcd-3', protocol: https, cacert: $key, cert: $key, key: $key }
restapi: { listen: '$LISTEN:$INSTAR_PORT_API', connect_address: '$api',
  certfile: $key, cafile: $key, verify_client: required }
ctl: { certfile: $key }
log: { level: $log }
watchdog: { mode: 'off' }
bootstrap: # only for the first start; later, use patronictl edit-config
  initdb: [data-checksums, encoding: UTF8, locale: C.UTF-8, auth: reject]
  dcs: $(cat dcs.json)
postgresql:
  listen: $LISTEN:$INSTAR_PORT_SQL
  connect_address: $sql
  data_dir: $(realpath -m "$data")
  bin_dir: /usr/lib/postgresql/$POSTGRES/bin
  basebackup: { checkpoint: fast }
  authentication: { superuser: $login, replication: $login }
  pg_hba: ['hostssl all,replication postgres all cert', host all postgres all reject, $clients all all all scram-sha-256]
  parameters: {
    archive_mode: '$archive', archive_timeout: $timeout,
    archive_command: 'python3 $PWD/push.py %p # pgbackrest looks for its name here',
    ssl: 'on', ssl_ca_file: $key, ssl_cert_file: $key, ssl_key_file: $key, unix_socket_directories: '',
    wal_retrieve_retry_interval: 200ms, wal_sender_timeout: 10s, wal_receiver_timeout: 10s,
    ${parameters%\}} }
" exec "$@"

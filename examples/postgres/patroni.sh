#!/bin/sh
# Runs patroni or patronictl with this configuration.
key=$PWD/key.pem host=pg-${INSTAR_SERVICE##*-} etcd=etcd3 archive=off timeout=0
[ "$ETCD_API" = 2 ] && etcd=etcd
[ "$ARCHIVE" = true ] && archive=on timeout=30s
login="{ username: postgres, sslmode: verify-ca, sslrootcert: $key, sslcert: $key, sslkey: $key }"
PATRONI_CONFIGURATION="
scope: '${INSTAR_SERVICE%-*}'
name: $INSTAR_SERVICE
$etcd: { hosts: 'etcd-1,etcd-2,etcd-3', protocol: https, cacert: $key, cert: $key, key: $key }
restapi: { listen: '$LISTEN:$INSTAR_PORT_API', connect_address: '$host:8008',
  certfile: $key, cafile: $key, verify_client: required }
ctl: { certfile: $key }
watchdog: { mode: 'off' }
bootstrap: # only for the first start; later, use patronictl edit-config
  initdb: [data-checksums, encoding: UTF8, locale: C.UTF-8, auth: reject]
  dcs: { ttl: 20, loop_wait: 1, retry_timeout: 8, failsafe_mode: true, synchronous_mode: true, synchronous_mode_strict: true,
    maximum_lag_on_failover: 9000000000000000000, # with API 2, a restored backup is behind what etcd remembers
    postgresql: { use_pg_rewind: true, remove_data_directory_on_rewind_failure: true, parameters: { wal_keep_size: 2GB } } }
postgresql:
  listen: $LISTEN:$INSTAR_PORT_SQL
  connect_address: $host:5432
  data_dir: $(realpath -m data/pg)
  bin_dir: /usr/lib/postgresql/$POSTGRES/bin
  basebackup: { checkpoint: fast }
  authentication: { superuser: $login, replication: $login }
  pg_hba: ['hostssl all,replication postgres all cert', host all postgres all reject, host all all all scram-sha-256]
  parameters: { shared_buffers: 128MB, work_mem: 4MB,
    max_slot_wal_keep_size: 10GB, # a standby that does not replay must not fill the disk of the primary
    archive_mode: '$archive', archive_timeout: $timeout,
    archive_command: 'python3 $PWD/archive.py push %p # pgbackrest looks for its name here',
    ssl: 'on', ssl_ca_file: $key, ssl_cert_file: $key, ssl_key_file: $key, unix_socket_directories: '',
    wal_retrieve_retry_interval: 200ms, wal_sender_timeout: 10s, wal_receiver_timeout: 10s }
" exec "$@"

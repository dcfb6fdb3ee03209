FROM debian:13
RUN apt-get update && apt-get install --yes --no-install-recommends \
    curl etcd-client etcd-server haproxy patroni pgbackrest postgresql python3-etcd
USER postgres

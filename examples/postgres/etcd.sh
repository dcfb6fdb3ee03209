#!/bin/sh -e
# Starts a member of etcd. Both ports need the certificate.
me=https://$INSTAR_SERVICE state=new ca=$HOME/ca.pem
sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' key.pem >"$ca"
member() { etcdctl --cacert "$ca" --cert key.pem --key key.pem --endpoints etcd-1:2379,etcd-2:2379,etcd-3:2379 member "$@"; }

# A member that has lost its data must not vote under its old identity.
if [ ! -d data/etcd/member/wal ] && members=$(member list); then
  for id in $(echo "$members" | grep "$me:2379" | cut -d, -f1); do member remove "$id"; done
  member list | grep -q "$me:2380" || member add "$INSTAR_SERVICE" --peer-urls "$me:2380"
  state=existing
fi

# Peers call through a proxy, so their address is not in the certificate.
exec etcd --name "$INSTAR_SERVICE" --data-dir data/etcd --logger zap --log-level warn --pre-vote --enable-v2 --snapshot-count 10000 \
  --initial-cluster etcd-1=https://etcd-1:2380,etcd-2=https://etcd-2:2380,etcd-3=https://etcd-3:2380 --initial-cluster-state $state \
  --listen-client-urls "https://$LISTEN:$INSTAR_PORT_CLIENT" --advertise-client-urls "$me:2379" \
  --listen-peer-urls "https://$LISTEN:$INSTAR_PORT_PEER" --initial-advertise-peer-urls "$me:2380" \
  --client-cert-auth --trusted-ca-file "$ca" --cert-file key.pem --key-file key.pem \
  --peer-client-cert-auth --peer-trusted-ca-file "$ca" --peer-cert-file key.pem --peer-key-file key.pem \
  --experimental-peer-skip-client-san-verification

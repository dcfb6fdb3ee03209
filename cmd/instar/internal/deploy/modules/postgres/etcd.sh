#!/bin/sh -e
# Starts a member of etcd. All ports need the certificate.
for program in curl:curl etcd:etcd-server etcdctl:etcd-client openssl:openssl; do
  command -v "${program%:*}" >/dev/null || { echo "error: the package ${program#*:} is not installed" >&2; exit 1; }
done

name=etcd-${INSTAR_SERVICE##*-} # as in the certificate, whatever the prefix
me=https://$name state=new ca=$HOME/ca.pem
sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' key.pem >"$ca"
member() { etcdctl --cacert "$ca" --cert key.pem --key key.pem --endpoints etcd-1:2379,etcd-2:2379,etcd-3:2379 member "$@"; }
ask() { curl -fs --http1.1 --max-time 3 --cacert "$ca" --cert key.pem "https://$1"; }

# The third port tells the peers whether this member waits without data.
answers=$(mktemp -d)
env -C "$answers" openssl s_server -quiet -WWW -accept "$LISTEN:$INSTAR_PORT_EMPTY" -cert "$PWD/key.pem" \
  -CAfile "$ca" -no-CApath -no-CAstore -Verify 1 -verify_return_error 2>/dev/null &

# At the first start, each peer says that it is empty, too, or that it has never seen this member serve.
is_first_start() {
  for peer in etcd-1 etcd-2 etcd-3; do
    [ $peer != "$name" ] || continue
    answer=$(ask $peer:2380/members || ask $peer:2381/empty | grep -x yes) || return 1
    case $answer in *"$me:2379"*) return 1 ;; esac
  done
}

# A member that has lost its data must not vote under its old identity. So it waits while its peers are silent.
if [ ! -d data/etcd/member/wal ]; then
  echo yes >"$answers/empty"
  until members=$(member list --command-timeout 2s 2>/dev/null) || is_first_start; do
    echo "this member has no data, and waits for its peers"
    sleep 1
  done
  rm "$answers/empty"

  if [ -n "$members" ]; then
    for id in $(echo "$members" | grep "$me:2379" | cut -d, -f1); do member remove "$id"; done
    member list | grep -q "$me:2380" || member add "$name" --peer-urls "$me:2380"
    state=existing
    while ask 'etcd-[1-3]:2380/version' | grep -q not_decided; do sleep 1; done # peers that have just started refuse it
  fi
fi

# Up to etcd 3.5, API 2 stays for the databases that use it.
flags=--peer-skip-client-san-verification
case $(etcd --version) in "etcd Version: 3."[45].*) flags="--enable-v2 --experimental-peer-skip-client-san-verification" ;; esac

# Peers call through a proxy, so their address is not in the certificate.
# shellcheck disable=SC2086 # flags has several words
exec etcd --name "$name" --data-dir data/etcd --logger zap --log-level warn --pre-vote --snapshot-count 10000 \
  --initial-cluster etcd-1=https://etcd-1:2380,etcd-2=https://etcd-2:2380,etcd-3=https://etcd-3:2380 --initial-cluster-state $state \
  --listen-client-urls "https://$LISTEN:$INSTAR_PORT_CLIENT" --advertise-client-urls "$me:2379" \
  --listen-peer-urls "https://$LISTEN:$INSTAR_PORT_PEER" --initial-advertise-peer-urls "$me:2380" \
  --client-cert-auth --trusted-ca-file "$ca" --cert-file key.pem --key-file key.pem \
  --peer-client-cert-auth --peer-trusted-ca-file "$ca" --peer-cert-file key.pem --peer-key-file key.pem \
  --auto-compaction-retention 1h $flags

#!/bin/sh
# Makes this machine a worker of the cluster that has created it, and then prints the log of instard.
# It needs INSTAR_INSTANCE and INSTAR_JOIN_TOKEN. INSTAR_MACHINE_ADDRESS may name the IP at which the members reach it.
set -eu

command -v instard >/dev/null || { echo "instard is missing: install the package of instar in the image" >&2; exit 1; }

# The address of the default route, or else the first one. DHCP may not have answered yet.
find_address() {
  { ip -4 -o route get 192.0.2.1 | sed -n 's/.* src \([^ ]*\).*/\1/p'; } 2>/dev/null | grep . ||
    hostname -I | tr ' ' '\n' | grep -v '^172\.17\.0\.1$' | grep -m 1 '\.' # not that of Docker's bridge
}
address=${INSTAR_MACHINE_ADDRESS:-}
until [ -n "$address" ] || address=$(find_address); do
  echo "waiting for an IPv4 address"
  sleep 1
done

mkdir -p /etc/instar
(umask 077 && printf '%s\n' "$INSTAR_JOIN_TOKEN" >/run/instar-join-token)
unset INSTAR_JOIN_TOKEN
cat - "$(dirname "$0")/settings.hcl" >/etc/instar/instard.hcl <<END
data_dir = "/var/lib/instar"

node { name = "$INSTAR_INSTANCE" }

cluster {
  listen          = "$address:4748"
  join_token_file = "/run/instar-join-token"
}

api { socket = "/run/instar/instar.sock" }

END

if [ ! -d /run/systemd/system ]; then
  mkdir -p /run/instar
  exec instard -config /etc/instar/instard.hcl
fi

print_log() { journalctl --boot --lines=all --output=cat --unit=instard.service "$@"; }

# After a slow start, systemd tries again. Only a wrong configuration leaves the unit failed.
if ! systemctl restart instard.service && systemctl is-failed --quiet instard.service; then
  print_log
  exit 1
fi
print_log --follow

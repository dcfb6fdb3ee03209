#!/bin/sh
# The daemon is not started by an installation; an upgrade restarts it if it runs, which touches neither
# drivers nor instances. If it does not start again, the installation fails.
set -e
rm -rf "$DPKG_ROOT/var/lib/instar/removed" # see preremove.sh
[ -z "$DPKG_ROOT" ] || exit 0

# The members of the group are administrators. So a group of that name that is in use for something else gets no rights.
if [ ! -e /etc/instar/instard.env ]; then
  getent group instar >/dev/null || groupadd --system instar
  gid=$(getent group instar | cut -d: -f3)
  if [ -z "$(getent group instar | cut -d: -f4)" ] && ! getent passwd | cut -d: -f4 | grep -qx "$gid"; then
    echo INSTAR_SOCKET_GROUP=instar >/etc/instar/instard.env
  else
    echo INSTAR_SOCKET_GROUP= >/etc/instar/instard.env
    echo "instar: the group instar already has members. To make them administrators, set socket_group in /etc/instar/instard.hcl." >&2
  fi
fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # Debian's wrapper asks the machine's policy for services first.
  invoke=$(command -v deb-systemd-invoke || echo systemctl)
  # A daemon that the last attempt has left down must start, too.
  failed=/run/instar-restart-failed
  restart="$invoke try-restart"
  [ ! -e $failed ] || restart="systemctl restart"
  if $restart instard.service; then rm -f $failed; else touch $failed; fi
  # If instard has run since the boot, instances may run, even if it is stopped now.
  [ ! -d /run/instar ] || systemctl start --job-mode=ignore-dependencies instar-shutdown.service || true
  if [ -e $failed ]; then
    journalctl -q -u instard -n 8 -o cat >&2 || true
    echo "instar: instard does not start; see: journalctl -u instard" >&2
    exit 1
  fi
fi

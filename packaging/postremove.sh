#!/bin/sh
# Deb calls with "purge" when the configuration goes, too. The data goes only if the administrator says so, or has said so
# beforehand: echo "instar instar/purge boolean true" | debconf-set-selections
# The volumes of services have a question of their own, instar/purge-volumes.
set -e
# This stops nothing: instar-shutdown.service stays active, without a command.
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  case $1 in remove | 0) systemctl daemon-reload || true ;; esac
fi
[ "$1" = purge ] || exit 0
# The group stays, because files may belong to it.
for file in env hcl.trials hcl.undone hcl.edited; do rm -f "$DPKG_ROOT/etc/instar/instard.$file"; done
rmdir "$DPKG_ROOT/etc/instar" 2>/dev/null || true
state=$DPKG_ROOT/var/lib/instar
kept=$state/removed
answer=false
volumes_answer=false
has_volumes() { [ -n "$(ls -A "$state/volumes/" 2>/dev/null)" ]; }
if [ -e /usr/share/debconf/confmodule ]; then
  . /usr/share/debconf/confmodule
  if [ -d "$state" ]; then
    db_fset instar/purge seen false || true
    db_input high instar/purge || true
    db_go || true
    if db_get instar/purge; then answer=$RET; fi
  fi
  if [ "$answer" = true ] && has_volumes; then
    db_fset instar/purge-volumes seen false || true
    db_input high instar/purge-volumes || true
    db_go || true
    if db_get instar/purge-volumes; then volumes_answer=$RET; fi
  fi
  db_purge
  db_stop
fi
[ -d "$state" ] || exit 0

if [ "$answer" != true ]; then
  echo "instar: the data stays in $state, and what runs goes on." >&2
  [ ! -x "$kept/instard" ] || echo "instar: to end it: $kept/instard teardown -config $kept/instard.hcl" >&2
elif [ -x "$kept/instard" ] && ! "$kept/instard" teardown -yes -config "$kept/instard.hcl" >&2; then
  echo "instar: not everything could be ended, so the data stays in $state." >&2
else
  # A mount point cannot be deleted, and that is no failure. find enters no other file system, and follows no link.
  cd "$state"
  if [ "$volumes_answer" = true ]; then
    # Volumes with copies are subvolumes of btrfs, which find does not enter. btrfs refuses all other directories.
    find volumes -xdev -mindepth 3 -type d -inum 256 -exec btrfs subvolume delete {} + >/dev/null 2>&1 || true
    find volumes -xdev -mindepth 1 -delete 2>/dev/null || true
  fi
  if has_volumes; then
    find . -xdev -mindepth 1 ! -path ./volumes ! -path './volumes/*' ! -path './volumes.created*' -delete 2>/dev/null || true
    echo "instar: the volumes of services stay in $state/volumes." >&2
  else
    find . -xdev -mindepth 1 -delete 2>/dev/null || true
  fi
  left=$(find . -mindepth 1 -maxdepth 1 ! -name volumes ! -name volumes.created)
  [ -z "$left" ] || printf 'instar: not deleted in %s:\n%s\n' "$state" "$left" >&2
  cd /
  rmdir "$state" 2>/dev/null || true
fi

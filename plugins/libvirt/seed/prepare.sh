#!/bin/sh
# Mounts the volumes of an instance, and installs its files. The driver appends a call for each.
set -e
seed=/run/instar/seed
[ ! -e /run/instar/prepared ] || exit 0
. $seed/ports
trap '[ $? != 0 ] || report_prepared' EXIT

# Until this report, the node sends no request to a guest that has volumes or files.
report_prepared() {
  : >/run/instar/prepared
  echo prepared >"$(find_port prepared)"
}

mount_volume() { # TAG PATH OPTIONS
  mkdir -p "$2"
  mount -t virtiofs -o "$3" "$1" "$2"
}

# The content stays in /run, which is in memory, so that no secret reaches a disk.
install_file() { # NAME PATH MODE
  mkdir -p "${2%/*}/"
  cp "$seed/$1" /run/instar/files/
  chmod "$3" "/run/instar/files/$1"
  [ -e "$2" ] || : >"$2"
  mount -o bind "/run/instar/files/$1" "$2"
}

mkdir -p /run/instar/files
chmod 700 /run/instar/files
ln -sf $seed/env /run/instar/env

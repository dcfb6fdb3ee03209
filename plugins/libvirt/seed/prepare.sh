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

set_hostname() { # NAME
  echo "$1" >/etc/hostname
  echo "$1" >/proc/sys/kernel/hostname
  echo "127.0.1.1 $1" >>/etc/hosts
}

# At boot, systemd empties /tmp and other folders. It must not find a volume or a file of the instance there.
await_tmpfiles() {
  [ ! -d /run/systemd/system ] || systemctl start systemd-tmpfiles-setup.service || true
}

# Each day, systemd deletes old files in /tmp and /var/tmp. It does not enter a volume that is mounted further down.
keep_old_files() { # PATH
  mkdir -p /run/tmpfiles.d
  printf 'x %s/*\nx %s/.*\n' "$1" "$1" >>/run/tmpfiles.d/instar.conf
}

# A new volume belongs to root. With USER, it gets the owner that the image has at its path, or else that user. With
# "all", the user also gets a volume that root has filled.
mount_volume() { # TAG PATH OPTIONS [USER all|empty]
  mkdir -p "$2"
  [ $# = 3 ] || owner=$(stat -L -c +%u:+%g "$2")
  mount -t virtiofs -o "$3" "$1" "$2"
  [ $# != 3 ] && [ "$(stat -L -c %u "$2")" = 0 ] || return 0

  [ "$5" = empty ] && [ "${owner%:*}" != +0 ] || owner=$4
  [ "$5" = empty ] && [ -n "$(find "$2/." -mindepth 1 -print -quit)" ] || chown -hR "$owner" "$2/."
}

# The content stays in /run, which is in memory, so that no secret reaches a disk.
install_file() { # NAME PATH MODE
  mkdir -p "${2%/*}/"
  cp "$seed/$1" /run/instar/files/
  chmod "$3" "/run/instar/files/$1"
  [ -e "$2" ] || : >"$2"
  mount -o bind "/run/instar/files/$1" "$2"
}

# The ENTRYPOINT of an image whose CMD is init. Its output goes to the console.
run_setup() {
  (set -a && . $seed/env && . /run/instar/seed/setup) </dev/null 2>&1 && return
  echo "instar: the ENTRYPOINT has failed with status $?; with CMD /sbin/init, it runs before the network starts"
  return 1
}

mkdir -p /run/instar/files
chmod 700 /run/instar/files
ln -sf $seed/env /run/instar/env

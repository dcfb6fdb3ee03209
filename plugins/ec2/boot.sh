#!/bin/sh
# The beginning of every script that a machine runs. The driver appends calls of these functions.
root=${INSTAR_ROOT:-} # set only by emulators, whose machines are directories
run=$root/run/instar
umask 022
mkdir -p "$run"

# label STREAM copies lines to the serial console, from which the driver reads them.
label() {
  trap '' TERM
  while IFS= read -r line || [ -n "$line" ]; do
    printf 'instar:%s %s\n' "$1" "$line" >>"$root/dev/console"
  done
}

# watch COMMAND... runs a command with labelled output, and sets status.
watch() {
  { { trap : TERM; (set -e; "$@") 3>&-; echo $? >"$run/status.$$"; } 2>&1 >&3 | label stderr; } 3>&1 | label stdout
  read -r status <"$run/status.$$"
}

# finish ends the instance. The pause lets EC2 collect the last lines of the console.
finish() {
  echo "$status" | label exit
  sleep "${INSTAR_CONSOLE_DELAY:-10}"
  poweroff
}

# put FILE MODE OWNER writes a file from base64.
put() {
  mkdir -p "${1%/*}/"
  rm -f "$1"
  (umask 077; base64 -d >"$1")
  [ -z "$3" ] || chown -- "$3" "$1"
  chmod "$2" "$1"
}

# place FILE LINK links to a file in memory.
place() {
  mkdir -p "${2%/*}/"
  ln -sfn "$1" "$2"
}

# volume ID LETTER DIRECTORY OWNER waits for an EBS volume and mounts it. It formats only one without any signature.
volume() {
  tries=0
  until device=$root/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol${1#vol-}; [ -e "$device" ] || { device=$root/dev/xvd$2; [ -e "$device" ]; }; do
    [ $((tries += 1)) -lt 300 ] || { echo "the volume $1 was not attached within five minutes" >&2; exit 1; }
    sleep 1
  done
  head -c 4096 "$device" >/dev/null # blkid gives the same status for an empty and an unreadable device
  probed=0
  blkid -p "$device" >/dev/null || probed=$?
  [ $probed != 2 ] || mkfs.ext4 -q "$device"
  mkdir -p "$3"
  mount "$device" "$3"
  [ -z "$4" ] || chown -- "$4" "$3"
}

# download URL runs a script from the bucket. It stays in memory, because it has secrets.
download() {
  (umask 077; curl --fail --silent --show-error --retry 5 --retry-connrefused --output "$run/script" "$1")
  . "$run/script"
  rm "$run/script"
}

# program USER COMMAND... becomes the command of the instance.
program() {
  cd "$root/"
  user=$1
  shift
  set -- /bin/sh -c 'set -a; . "$0"; exec "$@"' "$run/env" "$@"
  HOME=$(getent passwd "${user:-root}" | cut -d: -f6)
  export HOME
  [ -z "$user" ] || exec setpriv --reuid "$user" --regid "$(id -g "$user")" --init-groups "$@"
  exec "$@"
}

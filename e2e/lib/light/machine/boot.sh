#!/bin/sh
# Is a light machine: boot.sh FILES. FILES is the folder with the two files of the module pool.
# SWITCH names the namespace of the lab's switch, ADDRESSES a folder that records the addresses in use, and BIN has instard.
set -eu

if [ $$ != 1 ]; then
  # The outer unshare stays in the network of the host, so the machine ends with its host.
  exec unshare --pid --fork --kill-child unshare --net --mount-proc sh "$0" "$@"
fi

number=10
until mkdir "$ADDRESSES/$number" 2>/dev/null; do number=$((number + 1)); done
ip link add eth0 type veth peer name "m$number" netns "$SWITCH"
nsenter --net="/run/netns/$SWITCH" ip link set "m$number" master br0 up
ip address add "10.177.0.$number/24" dev eth0
ip link set eth0 up
ip link set lo up

# Its disks are its own, and it has no control groups.
for folder in /run /var/lib /sys/fs/cgroup; do mount -t tmpfs -o mode=755 none "$folder"; done
mkdir /run/etc
cp -a /etc/passwd /etc/group /etc/nsswitch.conf /etc/alternatives /run/etc
mount --bind /run/etc /etc

# Like the image of the guide, it has no restic.
! restic=$(command -v restic) || mount --bind /dev/null "$restic"

[ -z "${BROKEN:-}" ] || touch "/etc/$BROKEN"
[ ! -e /etc/never-joins ] || exec sleep infinity

echo "$INSTAR_INSTANCE $(date +%s.%N)" >"$ADDRESSES/$number/booted"
PATH=$BIN:$PATH sh "$1/start.sh" &
wait # as the first process, it collects the orphans

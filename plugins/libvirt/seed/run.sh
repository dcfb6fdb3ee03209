#!/bin/sh
# Runs the command of an instance, sends its output and exit status to the node, and powers the machine off.
seed=/run/instar/seed
. $seed/ports

finish() { # STATUS
  echo "$1" >"$(find_port status)"
  sync
  [ ! -d /run/systemd/system ] || exec systemctl --no-block poweroff
  poweroff -f
}

if [ ! -e /run/instar/prepared ]; then
  echo "instar: cannot mount the volumes or install the files of the instance" >"$(find_port stderr)"
  finish 125
fi

# cloud-init starts this script shortly before its own end. Its status 2 means warnings.
if [ -e /run/cloud-init/status.json ]; then
  report=$(cloud-init status --wait --long 2>&1)
  if [ $? = 1 ]; then
    printf '%s\ninstar: cloud-init has failed\n' "$report" >"$(find_port stderr)"
    finish 125
  fi
fi
echo configured >"$(find_port prepared)"
[ -e $seed/command ] || exit 0

# A port can be opened only once. With a pipe in between, programs can open /dev/stdout.
copiers=
mkfifo /run/instar/stdout /run/instar/stderr
for stream in stdout stderr; do
  cat >"$(find_port $stream)" </run/instar/$stream &
  copiers="$copiers $!"
done

cd /
signal=TERM
[ ! -e $seed/signal ] || signal=$(cat $seed/signal)
(set -a && . $seed/env && . /run/instar/seed/command) </dev/null >/run/instar/stdout 2>/run/instar/stderr &
child=$!
trap 'trap "" TERM; stopping=1; kill -$signal $child' TERM
stopping=
wait $child
status=$?
if [ -n "$stopping" ]; then
  wait $child
  status=$?
fi

# Children of the command may keep the pipes open.
(sleep 5 && kill -KILL $copiers) 2>/dev/null &
wait $copiers
finish $status

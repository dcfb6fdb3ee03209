# Installs the packages in the arguments from the machine's own sources.
# It prints "missing NAME REASON" for each that it cannot install, and the version of a new restic.
# It fails with the output "locked" if another program, such as unattended-upgrades, has locked the packages.
log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap '' HUP PIPE
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C

# With its output in a file, a command also completes if the connection ends.
run() {
  if flock -o /run/instar-setup.lock "$@" </dev/null >"$log" 2>&1; then return; fi
  grep -q 'Could not get lock' "$log" || return 1
  echo locked
  tail -n 20 "$log" >&2
  exit 1
}

if command -v apt-get >/dev/null; then
  run apt-get -qq update || true # one dead source must not hide the others
  add() { run apt-get -qq --no-remove --no-install-recommends -o Dpkg::Options::=--force-confold install "$@"; }
elif command -v dnf >/dev/null; then
  add() { run dnf -q -y install "$@"; }
else
  echo "this machine has neither apt-get nor dnf; install these packages by hand: $*" >&2
  exit 1
fi

# Both managers install nothing if one package is unknown.
report=
if ! add "$@"; then
  for name; do
    add "$name" || report="${report}missing $name $(tail -n 1 "$log")
"
  done
fi
printf %s "$report"
case " $* " in *" restic "*) restic version 2>/dev/null || true ;; esac

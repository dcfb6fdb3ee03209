# Installs the packages in the arguments from the machine's own sources.
# It fails with the output "locked" if another program, such as unattended-upgrades, has locked the packages.
log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap '' HUP PIPE
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C

# The script of apt goes on after a failed update, because one dead source must not hide the others.
if command -v apt-get >/dev/null; then
  set -- sh -c 'apt-get -qq update
    apt-get -qq --no-remove --no-install-recommends -o Dpkg::Options::=--force-confold install "$@"' sh "$@"
elif command -v dnf >/dev/null; then
  set -- dnf -q -y install "$@"
else
  echo "this machine has neither apt-get nor dnf; install these packages by hand: $*" >&2
  exit 1
fi

# With its output in a file, the installation also completes if the connection ends.
if ! flock -o /run/instar-setup.lock "$@" </dev/null >"$log" 2>&1; then
  if grep -q 'Could not get lock' "$log"; then echo locked; fi
  tail -n 20 "$log" >&2
  exit 1
fi

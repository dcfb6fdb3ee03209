# Installs the package on standard input. The arguments are deb or rpm, and its SHA-256.
# It fails with the output "locked" if another program, such as unattended-upgrades, has locked the packages.
folder=$(mktemp -d /var/tmp/instar-package-XXXXXXXX)
trap 'rm -rf "$folder"' EXIT
trap '' HUP PIPE
file=$folder/instar.$1
cat >"$file"
if [ "$(sha256sum <"$file" | cut -c 1-64)" != "$2" ]; then
  echo "the package has not arrived completely" >&2
  exit 1
fi

case $1 in
  deb) set -- env DEBIAN_FRONTEND=noninteractive dpkg --force-confold -i ;;
  # rpm 6 wants a signature by a key that it knows. The client has checked the signature, or the operator has chosen the file.
  rpm) set -- rpm -U --nosignature --replacepkgs --oldpackage ;;
esac
# With its output in a file, the installation also completes if the connection ends.
if ! flock -o /run/instar-setup.lock "$@" "$file" >"$folder/log" 2>&1; then
  if grep -Eq "^dpkg: error: .* locked by |^error: can't create transaction lock.*temporarily" "$folder/log"; then echo locked; fi
  cat "$folder/log" >&2
  exit 1
fi

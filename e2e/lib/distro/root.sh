# Writes a small Debian system as an archive: root.sh FILE SUITE PACKAGE,…
# It needs root and mmdebstrap, and uses the mirror of this machine.
set -eu
# shellcheck disable=SC2016 # apt's variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
[ -n "$mirror" ] || { echo "apt knows no Debian mirror; run apt-get update on a Debian machine" >&2; exit 1; }

mkdir -p "$(dirname "$1")"
trap 'rm -f "$1.$$"' EXIT
# mmdebstrap mounts /proc and /dev. The mounts end with the namespace. The result knows no mirror and no proxy.
# Perl's library would be almost half of it.
# shellcheck disable=SC2016 # the hook's argument
unshare --mount mmdebstrap --mode=root --format=tar --variant=apt --include="$3" \
  --keyring=/usr/share/keyrings/debian-archive-keyring.gpg --aptopt='Acquire::Check-Valid-Until "false"' \
  --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
  --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/lib/*/gconv/*' \
  --customize-hook='cd "$1/etc" && : >apt/sources.list && rm -f resolv.conf hostname' \
  --customize-hook='cd "$1/usr" && rm -rf share/perl lib/*/perl lib/*/libperl.*' \
  "$2" "$1.$$" "deb $mirror $2 main"
mv "$1.$$" "$1"

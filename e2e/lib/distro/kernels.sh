# Downloads what makes a system bootable, with two kernels: kernels.sh DIRECTORY SUITE ARCHIVE-OF-THE-SYSTEM [PACKAGE...]
# The directory gets the packages, and two indexes for apt. In Packages.old and Packages.new, linux-image-cloud-amd64
# depends on the older and on the newer kernel. The files old and new have their releases.
set -eu
# shellcheck disable=SC2016 # apt's variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
work=$1.$$
trap 'rm -rf "$work"' EXIT
umask 022
mkdir -p "$work/lists/partial" "$work/archives/partial" "$work/meta/DEBIAN"
cd "$work"
tar -xOf "$3" ./var/lib/dpkg/status >status
echo "deb [check-valid-until=no] $mirror $2 main" >sources.list

own() {
  "$@" -o Dir::Etc::sourcelist="$work/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$work/lists" \
    -o Dir::State::status="$work/status" -o Dir::Cache="$work" -o Dir::Cache::archives="$work/archives"
}

index() {
  for file in "$@"; do
    dpkg-deb -f "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$file" "$(wc -c <"$file")" "$(sha256sum "$file")"
  done
}

own apt-get -qq update
own apt-cache pkgnames linux-image- | sed -n 's/^linux-image-\([0-9].*-cloud-amd64\)$/\1/p' | sort -V >releases
cd archives
head -n 1 ../releases >old
tail -n 1 ../releases >new
! cmp -s old new || { echo "the mirror has only one kernel for $2" >&2; exit 1; }
result=$1
shift 3
own apt-get -qq --download-only --no-install-recommends install "linux-image-$(cat old)" "linux-image-$(cat new)" \
  systemd-sysv dbus systemd-resolved "$@"
rm -rf partial lock
for file in *%*; do [ ! -e "$file" ] || mv "$file" "$(echo "$file" | tr % _)"; done
index *.deb >../common

# The mirror has only the newest version of this package.
for age in old new; do
  kernel=linux-image-$(cat $age)
  dpkg-deb -f "$kernel"_*.deb Version >$age.version
  printf 'Package: linux-image-cloud-amd64\nSource: linux-signed-amd64\nVersion: %s\nDepends: %s\n' \
    "$(cat $age.version)" "$kernel" >../meta/DEBIAN/control
  printf 'Architecture: amd64\nMaintainer: none\nDescription: none\n' >>../meta/DEBIAN/control
  dpkg-deb --build ../meta $age.deb
  index $age.deb | cat ../common - >Packages.$age
done
mv -T "$work/archives" "$result"

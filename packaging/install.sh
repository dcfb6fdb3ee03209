#!/bin/sh
# Installs the client of instar for Linux or macOS into INSTAR_INSTALL_DIR, or else into /usr/local/bin.
# `make dist` has written the checksums into this script, so a mirror in INSTAR_RELEASES cannot change what it installs.
set -eu

address=${INSTAR_RELEASES:-@ADDRESS@}
version=@VERSION@
checksums='
@CHECKSUMS@
'

fail() { echo "install: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }
download() { if has curl; then curl -fsSL "$1"; else wget -qO- "$1"; fi; }
digest() { if has sha256sum; then sha256sum; else shasum -a 256; fi | cut -c 1-64; }

main() {
  platform=$(uname -s | tr '[:upper:]' '[:lower:]')_$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
  name=instar_${version}_$platform
  wanted=$(echo "$checksums" | grep " $name\$" | cut -c 1-64)
  [ -n "$wanted" ] || fail "instar $version has no client for $platform"

  file=$(mktemp)
  trap 'rm -f "$file"' EXIT
  url=${address%/}/releases/$version/$name
  download "$url" >"$file" || fail "cannot download $url"
  [ "$(digest <"$file")" = "$wanted" ] || fail "$url has a wrong checksum; nothing was installed"

  folder=${INSTAR_INSTALL_DIR:-/usr/local/bin}
  if mkdir -p "$folder" 2>/dev/null && [ -w "$folder" ]; then as_root=; else as_root=sudo; fi
  { $as_root mkdir -p "$folder" && $as_root install -m 755 "$file" "$folder/instar.new"; } ||
    fail "cannot write to $folder; name another folder in INSTAR_INSTALL_DIR"
  $as_root mv -f "$folder/instar.new" "$folder/instar"
  echo "instar $version is installed in $folder"
}

# A script whose download has broken off does nothing.
main

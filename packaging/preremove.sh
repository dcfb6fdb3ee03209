#!/bin/sh
# Deb calls with "remove" or "upgrade", rpm with the number of versions that stay.
# Instances, routes and drivers go on running without the package, so what can end them stays as well.
set -e
case $1 in
  remove | 0) ;;
  *) exit 0 ;;
esac

# debconf learns here what postremove.sh asks: the templates are gone by then.
if [ -e /usr/share/debconf/confmodule ]; then
  . /usr/share/debconf/confmodule
  db_stop
fi

config=$DPKG_ROOT/etc/instar/instard.hcl
data=$(sed -n 's/^ *data_dir *= *"\(.*\)".*/\1/p' "$config" 2>/dev/null) || data=
data=$DPKG_ROOT${data:-/var/lib/instar}
running=$(timeout 10 "$DPKG_ROOT/usr/bin/instar" instance list 2>/dev/null) || running=
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl disable --now instard.service
  systemctl disable --now instar-drill.timer || true # an administrator may have masked it
  rm -f /run/instar-restart-failed # see postinstall.sh
fi
[ -e "$data/drivers.json" ] || exit 0 # no daemon ever ran

kept=$DPKG_ROOT/var/lib/instar/removed
mkdir -p -m 700 "${kept%/*}" "$kept"
for file in "$DPKG_ROOT"/usr/bin/instard "$DPKG_ROOT"/usr/bin/instar-*-* "$config"; do
  [ ! -e "$file" ] || ln -f "$file" "$kept/" 2>/dev/null || cp "$file" "$kept/" # a link takes no space
done
{
  echo "instar: instances, routes and drivers go on running without the daemon."
  [ -z "$running" ] || echo "$running"
  echo "instar: to end them: $kept/instard teardown -config $kept/instard.hcl"
  echo "instar: the data stays in $data."
} >&2

# Prints facts about this machine as lines "NAME VALUE", and changes nothing.
# With the argument deb or rpm, standard input has the beginning of such a package.
config=/etc/instar/instard.hcl
# A step of an interrupted run may still be at work.
[ ! -e /run/instar-setup.lock ] || flock -w 600 /run/instar-setup.lock true

echo "host $(uname -n)"
echo "machine $(uname -m)"
echo "connection $SSH_CONNECTION"
echo "addresses $(ip -o address show scope global 2>/dev/null | tr -s '[:space:]' ' ')"
echo "version $(instard version 2>/dev/null | cut -d ' ' -f 2)"
[ ! -d /run/systemd/system ] || echo "systemd yes"
[ ! -S /run/docker.sock ] || echo "docker yes"
echo "service $(systemctl is-active instard 2>/dev/null)"
echo "dpkg $(dpkg-query -W -f '${db:Status-Status}' instar 2>/dev/null)"

# A machine can have both managers. The one that has installed instar counts, or else that of the system.
if dpkg-query -S /usr/bin/instard >/dev/null 2>&1; then
  echo "format deb"
elif [ -e /usr/bin/instard ] && rpm -q instar >/dev/null 2>&1; then
  echo "format rpm"
elif dpkg-query -s dpkg >/dev/null 2>&1; then
  echo "format deb"
elif command -v rpm >/dev/null; then
  echo "format rpm"
fi

lacks=
want() { PATH=$PATH:/usr/sbin:/sbin command -v "$1" >/dev/null || lacks="$lacks ${2:-$1}"; } # PROGRAM [PACKAGE]
want rsync
want restic
want keepalived
want nft nftables
if grep -q ' btrfs ' /proc/mounts; then want btrfs btrfs-progs; fi
echo "lacks$lacks"

if [ -e $config ]; then
  echo "config $(base64 -w 0 $config)"
  shipped=$(dpkg-query -W -f '${Conffiles}' instar 2>/dev/null || rpm -q --dump instar 2>/dev/null || true)
  case $shipped in
    *"$(md5sum <$config 2>&1 | cut -c 1-32)"* | *"$(sha256sum <$config | cut -c 1-64)"*) ;;
    *) echo "edited yes" ;;
  esac
fi

[ -n "$1" ] || exit 0
file=$(mktemp)
trap 'rm -f "$file"' EXIT
cat >"$file"
if [ "$1" = deb ] && command -v dpkg >/dev/null; then
  offered=$(dpkg-deb -W --showformat '${Package} ${Architecture} ${Version}' "$file")
  echo "processor $(dpkg --print-architecture)"
  installed=$(dpkg-query -W -f '${Version}' instar 2>/dev/null) || installed=
  if dpkg --compare-versions "${offered##* }" lt "$installed"; then echo "older yes"; fi
elif [ "$1" = rpm ] && command -v rpm >/dev/null; then
  offered=$(rpm -qp --nodigest --nosignature --qf '%{NAME} %{ARCH} %{VERSION}-%{RELEASE}' "$file")
  echo "processor $(uname -m)"
  installed=$(rpm -q --qf '%{VERSION}-%{RELEASE}' instar) || installed=
  order=$(A=${offered##* } B=${installed:-0} rpm --eval '%{lua:print(rpm.vercmp(os.getenv("A"), os.getenv("B")))}')
  [ "$order" != -1 ] || echo "older yes"
fi
echo "offered $offered"
echo "installed $installed"

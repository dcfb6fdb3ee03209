# Upgrades packages with the package manager of the image. It runs as root, in a container without volumes.
# The variables deb, apk and rpm have the names of packages, and volumes has the volumes of the image, one on each line.
# The last line of a failure is its reason.
# shellcheck shell=sh disable=SC2086,SC2154 # the caller sets the lists; they split at line ends only
set -fu
IFS='
'
export LC_ALL=C DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin:/sbin:/bin
work=/.instar-derive

fail() {
  printf '\n%s\n' "$1"
  exit 1
}

has() { command -v "$1" >/dev/null; }

# words LIST prints a list on one line.
words() { echo $1; }

# logged COMMAND… keeps the output of a command for complaint.
logged() {
  "$@" >$work/log 2>&1
  set -- $?
  cat $work/log
  return "$1"
}

# complaint prints the first error of the last logged command.
complaint() { grep -E -m 1 '^(E: |W: Failed|dpkg: error|ERROR|WARNING|Error: )' $work/log || tail -n 1 $work/log; }

# check_volumes FILES fails for a file that the commit would omit, while the package database has its new version.
check_volumes() {
  for volume in $volumes; do
    for file in $1; do
      case $file in
      /etc/*) ;;
      "${volume%/}"/*) [ -d "$file" ] || fail "$file cannot be upgraded: it is below the VOLUME $volume of the image" ;;
      esac
    done
  done
}

# The lists and the downloads stay out of the image.
apt_get() {
  [ -z "${APT_SOURCES-}" ] || set -- -o Dir::Etc::sourcelist=$work/sources.list -o Dir::Etc::sourceparts=- "$@"
  apt-get -q -o Dir::State::lists=$work/lists -o Dir::Cache=$work -o Acquire::Languages=none "$@"
}

plan_apt() { logged apt_get --simulate "$@" || fail "apt cannot plan the upgrade: $(complaint)"; }

# planned prints NAME=VERSION for each upgrade in a plan of apt.
planned() { sed -n 's/^Inst \([^ ]*\) \[[^ ]*\] (\([^ ]*\) .*/\1=\2/p'; }

# choose_apt sets wanted. It takes only what an upgrade of all packages offers, because a named one could be held.
choose_apt() {
  plan_apt --with-new-pkgs --no-install-recommends upgrade
  offers=$(planned <$work/log)
  kept=$(sed -n '/kept back:$/,/^[^ ]/s/^  //p' $work/log | tr ' ' '\n' | grep -Fx "$deb")

  # Another major version that needs new packages is no fix: it replaces a vendor's build by that of the distribution.
  majors=$(sed '/^Inst [^ ]* \[\([0-9:]*\)\([^0-9: ][^ ]*\)\{0,1\}\] (\1[^0-9:]/d' $work/log | planned)
  if [ -n "$majors" ] && grep -q '^Inst [^ ]* (' $work/log; then
    plan_apt upgrade
    majors=$(echo "$majors" | grep -Fxv "$(planned <$work/log)")
  else
    majors=
  fi

  wanted='' refused=''
  for offer in $offers; do
    case $IFS$deb$IFS in *"$IFS${offer%%[:=]*}$IFS"*) ;; *) continue ;; esac
    if [ -n "$majors" ]; then
      plan_apt --no-install-recommends install "$offer"
      major=$(planned <$work/log | grep -Fx "$majors") && refused=$major && continue
    fi
    wanted=$wanted$IFS$offer
  done
  [ -z "$wanted" ] || return 0

  held=$(apt-mark showhold | grep -Fx "$deb") && fail "the image holds $(words "$held") at its version (apt-mark hold)"
  [ -z "$refused" ] || fail "$(words "$refused") is another major version, with new packages: build the image again"
  [ -z "$kept" ] || fail "apt keeps $(words "$kept") back: it cannot meet the dependencies of the mirror's version"
  fail "the mirror offers no upgrade of $(words "$deb")"
}

# installed PATTERN prints the names of installed packages.
installed() { dpkg-query -W -f '${db:Status-Status} ${Package}\n' "$1" 2>/dev/null | sed -n 's/^installed //p'; }

# releases prints the release of each kernel in a list of packages, such as 6.1.0-9-cloud-amd64.
releases() { sed -n 's/-unsigned//; s/^linux-image-\([0-9]\)/\1/p'; }

# A fixed kernel is a package with another name. It comes with the upgrade of one such as linux-image-cloud-amd64.
follow_kernels() {
  vulnerable=$(echo "$deb" | releases)
  [ -n "$vulnerable" ] || return 0
  kernels=$(installed 'linux-image-*' | releases)
  for name in $(installed 'linux-image-[a-z]*'); do deb=$deb$IFS$name; done
}

# A vulnerable kernel counts as long as it is installed. It stays unless a new one has come.
purge_kernels() {
  [ -n "$vulnerable" ] && installed 'linux-image-*' | releases | grep -qFxv "$kernels" || return 0
  for release in $vulnerable; do
    logged dpkg --purge $(installed "linux-*-$release") $(installed "linux-image-$release-unsigned") ||
      fail "the old kernel $release cannot be removed: $(complaint)"
  done
}

upgrade_apt() {
  mkdir -p $work/lists/partial $work/archives/partial
  printf '%s\n' "${APT_SOURCES-}" >$work/sources.list
  # A dead mirror is only a warning for apt.
  if ! logged apt_get update || grep -q '^W: Failed to fetch' $work/log; then
    fail "the mirror cannot be read: $(complaint)"
  fi

  follow_kernels
  choose_apt

  # A package must not start its daemon.
  printf '#!/bin/sh\nexit 101\n' >$work/policy && chmod +x $work/policy
  ln -s $work/policy /usr/sbin/policy-rc.d 2>/dev/null && policy=/usr/sbin/policy-rc.d || policy=
  logged apt_get -y --only-upgrade --no-remove --no-install-recommends -o Dpkg::Options::=--force-confold \
    install $wanted || fail "apt cannot upgrade $(words "$deb"): $(complaint)"
  rm -f $policy
  [ -z "$volumes" ] || check_volumes "$(dpkg-query -L $(sed -n 's/^Unpacking \([^ ]*\) .*/\1/p' $work/log))"
  purge_kernels
}

upgrade_apk() {
  mkdir $work/cache
  set -- --cache-dir $work/cache
  if [ -n "${APK_REPOSITORIES-}" ]; then
    printf '%s\n' "$APK_REPOSITORIES" >$work/repositories
    set -- "$@" --repositories-file $work/repositories
  fi
  logged apk "$@" update || fail "the mirror cannot be read: $(complaint)"

  logged apk "$@" upgrade $apk || fail "apk cannot upgrade $(words "$apk"): $(complaint)"
  changed=$(sed -n 's/^(.*) Upgrading \([^ ]*\) .*/\1/p' $work/log)
  [ -n "$changed" ] || fail "the mirror offers no upgrade of $(words "$apk"), or /etc/apk/world holds the version"
  [ -z "$volumes" ] || check_volumes "$(apk "$@" info -qL $changed | sed 's|^|/|')"
}

upgrade_dnf() {
  set -- -y --setopt=cachedir=$work --setopt=logdir=$work --setopt=install_weak_deps=0 --setopt=obsoletes=0 \
    '--setopt=*.skip_if_unavailable=0'
  if [ -n "${DNF_REPOSITORIES-}" ]; then
    printf '%s\n' "$DNF_REPOSITORIES" >$work/mirror.repo
    set -- "$@" --setopt=reposdir=$work
  fi
  logged dnf "$@" makecache || fail "the mirror cannot be read: $(complaint)"

  rpm -qa >$work/before
  logged dnf "$@" upgrade $rpm || fail "dnf cannot upgrade $(words "$rpm"): $(complaint)"
  changed=$(rpm -qa | grep -Fxvf $work/before) || fail "the mirror offers no upgrade of $(words "$rpm")"
  [ -z "$volumes" ] || check_volumes "$(rpm -ql $changed)"
}

main() {
  if [ -n "$deb" ] && has apt-get; then
    manager=apt
  elif [ -n "$apk" ] && has apk; then
    manager=apk
  elif [ -n "$rpm" ] && has dnf; then
    manager=dnf
  else
    fail "the image has no package manager (apt, apk or dnf) for $(words "$deb$IFS$apk$IFS$rpm")"
  fi

  mkdir -m 755 $work || fail "cannot create $work in the container"
  upgrade_$manager
  rm -rf $work
}

main

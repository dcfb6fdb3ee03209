
# The functions below are for a guest from a container image. Its volumes and files cover what they write.

# Packages make their host keys while the image is built, so all guests would share them. A link, and a key that has a
# certificate, were put there on purpose.
renew_host_keys() {
  command -v ssh-keygen >/dev/null || return 0
  for type in rsa ecdsa ed25519; do
    key=/etc/ssh/ssh_host_${type}_key
    [ -f $key ] && [ ! -L $key ] && [ ! -e $key-cert.pub ] || continue

    # The old files keep their owner and mode, because sshd may run as USER.
    ssh-keygen -q -t $type -N '' -f /run/instar/files/key
    cat /run/instar/files/key >$key
    cat /run/instar/files/key.pub >$key.pub
    rm /run/instar/files/key /run/instar/files/key.pub
  done
}

# The system mounts an empty /run over that of the image. The arguments are a prefix that runs a command as USER.
restore_run() {
  image=/run/instar/image
  mkdir $image
  mount --bind / $image
  mount -o remount,exec /run

  for entry in "$image"/run/*; do
    case ${entry##*/} in
    # These describe the running system. For example, Ubuntu's image has a file that tells systemd it is in a container.
    '*' | cloud-init | credentials | initramfs | instar | log | mount | nologin | shm | systemd | udev | user | utmp) ;;
    *) cp -a "$entry" /run/ || echo "instar: cannot copy ${entry#"$image"} of the image" ;;
    esac
  done

  # If the image lets USER create files in /run, so does the guest. USER still cannot replace those of the system.
  if group=$("$@" /bin/sh -c "[ -w $image/run ] && /usr/bin/id -g") && [ "$("$@" /usr/bin/id -u)" != 0 ]; then
    chgrp "+$group" /run
    chmod 1775 /run
  fi
  umount $image
}

# With systemd in a container, the rules of tmpfiles.d also make their folders inside volumes.
create_tmpfiles() { # PATH
  systemd-tmpfiles --create --prefix="$1" || true
}

await_tmpfiles
keep_old_files /tmp
keep_old_files /var/tmp
renew_host_keys

# Prints the device of a port to the node. The kernel learns the names soon after it has loaded virtio_console.
find_port() {
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    for port in /sys/class/virtio-ports/*; do
      if read -r name 2>/dev/null <"$port/name" && [ "$name" = "org.instar.$1" ]; then
        echo "/dev/${port##*/}"
        return
      fi
    done
    sleep 1
  done
  echo /dev/console
}

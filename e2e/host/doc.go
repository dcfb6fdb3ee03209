// Package host boots real Debian machines on this machine: User-Mode Linux with systemd, cgroup v2, Docker and disks. A
// machine is a host of package lab, so it reaches only the lab's other hosts and its clients. It needs root, an amd64
// processor, and Debian's mmdebstrap, iproute2, nftables and openssh-client.
//
// The script image builds and caches the disks. BuildPackage builds the Debian package. The tests of this package are
// `make test-host`, and the program in the folder guest boots machines for trials by hand.
package host

package docker

import "testing"

func TestFindCgroup(t *testing.T) {
	for membership, want := range map[string]string{
		"0::/system.slice/docker-c0ffee.scope\n":                  "/sys/fs/cgroup/system.slice/docker-c0ffee.scope",
		"0::/machine.slice/libpod-c0ffee.scope/container/init\n":  "/sys/fs/cgroup/machine.slice/libpod-c0ffee.scope",
		"6:freezer:/docker/c0ffee\n4:cpu:/x\n0::/docker/c0ffee\n": "/sys/fs/cgroup/freezer/docker/c0ffee",
		"0::/user.slice/session-1.scope\n":                        "",
		"0::/../docker-c0ffee.scope\n":                            "",
	} {
		if got := findCgroup(membership, "c0ffee"); got != want {
			t.Errorf("%q: got %q, want %q", membership, got, want)
		}
	}
}

package docker

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// cgroupMount is where the hierarchies of control groups are mounted.
const cgroupMount = "/sys/fs/cgroup"

// cgroupOf returns the directory of the control group that freezes a running container. It is empty if the container
// has none, or if its processes are not visible here, as with an engine in a virtual machine.
func cgroupOf(c found) string {
	membership, err := os.ReadFile("/proc/" + strconv.Itoa(c.State.Pid) + "/cgroup")
	if err != nil {
		return ""
	}
	dir := findCgroup(string(membership), c.ID)
	if _, err := os.Stat(dir); err != nil {
		return ""
	}
	return dir
}

// findCgroup reads /proc/PID/cgroup of a container's process. The engines name the group after the container's id. The
// process may be in a group below it. If the machine has the freezer of cgroup v1, the engines use that.
func findCgroup(membership, container string) (dir string) {
	for line := range strings.Lines(membership) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		names := strings.Split(fields[2], "/")
		own := slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, container) })
		switch path := filepath.Join(names[:own+1]...); {
		case own < 0 || slices.Contains(names, ".."): // ".." is outside this process's namespace
		case slices.Contains(strings.Split(fields[1], ","), "freezer"):
			return filepath.Join(cgroupMount, fields[1], path)
		case fields[0] == "0":
			dir = filepath.Join(cgroupMount, path)
		}
	}
	return dir
}

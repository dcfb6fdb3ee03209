package hosts

import (
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// dockerDir is where Docker keeps images and containers by default.
const dockerDir = "/var/lib/docker"

// cpuTimes are the seconds of all cores since the start of the machine.
type cpuTimes struct{ busy, idle float64 }

// usage measures the machine. It leaves out what it cannot read.
func (r *Reporter) usage(view *state.View) core.MachineUsage {
	dirs := r.cfg.Dirs
	if r.cfg.DriverDirs != nil {
		dirs = slices.Concat(dirs, r.cfg.DriverDirs())
	}
	node, _ := state.Nodes.Get(view, r.cfg.Node)
	if slices.ContainsFunc(node.Targets, func(t core.Target) bool { return t.Driver == "docker" }) {
		dirs = append(slices.Clip(dirs), dockerDir)
	}
	out := core.MachineUsage{Node: r.cfg.Node, Disks: disksOf(dirs)}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return out
	}
	if m, err := proc.Meminfo(); err == nil && m.MemTotalBytes != nil && m.MemAvailableBytes != nil {
		out.Memory, out.MemoryAvailable = *m.MemTotalBytes, *m.MemAvailableBytes
	}
	stat, err := proc.Stat()
	if err != nil {
		return out
	}
	c, before := stat.CPUTotal, r.cpu
	r.cpu = cpuTimes{busy: c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal, idle: c.Idle + c.Iowait}
	out.Cores = len(stat.CPU)
	if busy, idle := r.cpu.busy-before.busy, r.cpu.idle-before.idle; before.busy > 0 && busy+idle > 0 {
		cores := float64(out.Cores) * busy / (busy + idle)
		out.CPU = &cores
	}
	return out
}

// disksOf returns the writable file systems of directories, each one once.
func disksOf(dirs []string) []core.Disk {
	out, seen := []core.Disk{}, map[uint64]bool{}
	for _, dir := range dirs {
		var file unix.Stat_t
		var system unix.Statfs_t
		if unix.Stat(dir, &file) != nil || seen[file.Dev] || unix.Statfs(dir, &system) != nil ||
			system.Blocks == 0 || system.Flags&unix.ST_RDONLY != 0 {
			continue
		}
		seen[file.Dev] = true
		out = append(out, core.Disk{
			Path: dir, Size: system.Blocks * uint64(system.Bsize), Free: system.Bavail * uint64(system.Bsize),
			Inodes: system.Files, FreeInodes: system.Ffree,
		})
	}
	return out
}

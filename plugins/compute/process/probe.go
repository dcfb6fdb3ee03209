package process

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
)

const (
	// probeEvery is how often the target is checked.
	probeEvery = 10 * time.Second
	// minFree is the minimum free space of the state directory's file system for new instances.
	minFree = 64 << 20
)

// Probe implements shell.Target.
func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return t.Probes.Probe(ctx, probeEvery, func(context.Context) sdk.Health { return t.health() }, report)
}

// health checks the machine and the state directory.
func (t *target) health() sdk.Health {
	h := sdk.Health{
		Healthy:  true,
		Capacity: sdk.Resources{CPU: int64(runtime.NumCPU()) * 1000, Memory: totalMemory()},
		Attributes: map[string]string{
			"kernel": kernel(), "cgroup": t.groups.String(), "user": t.userAttribute(),
			"isolation":  "mount namespace for each instance",
			"port_range": t.settings().PortRange.String(),
		},
	}
	if address := string(t.settings().Address); !net.ParseIP(address).IsLoopback() {
		h.Attributes[sdk.OpenAddress] = address
	}
	if !t.view.isAvailable() {
		h.Attributes["isolation"] = "file permissions only: " + t.view.reason
	}
	if both, overlap := t.settings().PortRange.Overlap(); overlap {
		h.Attributes["port_range"] += fmt.Sprintf(
			"; %s is also used for outgoing connections (net.ipv4.ip_local_port_range), which may take an instance's port", both)
	}
	for controller, name := range map[string]string{"cpu": sdk.UnlimitedCPU, "memory": sdk.UnlimitedMemory} {
		if why := t.groups.Lacks(controller); why != "" {
			h.Attributes[name] = why
		}
	}
	if why := t.groups.WhyNoGroups(); why != "" {
		h.Attributes[sdk.UnsupportedFreeze] = why
	}
	if reason := t.explainUnusable(&h); reason != "" {
		h.Healthy, h.Reason = false, reason
	}
	return h
}

// explainUnusable returns why no instance can be created now, or "". It also sets the attribute disk_free.
func (t *target) explainUnusable(h *sdk.Health) string {
	var st unix.Statfs_t
	if err := unix.Statfs(t.dir, &st); err != nil {
		return fmt.Sprintf("cannot read the state directory %s: %v", t.dir, err)
	}
	blocks := st.Bavail
	if os.Geteuid() == 0 {
		blocks = st.Bfree
	}
	free := int64(blocks) * int64(st.Bsize) //nolint:unconvert // its type differs between architectures
	h.Attributes["disk_free"] = formatBytes(free)
	switch {
	case st.Flags&unix.ST_RDONLY != 0:
		return fmt.Sprintf("the file system of %s is read-only", t.dir)
	case free < minFree:
		return fmt.Sprintf("the file system of %s is full: %s are free", t.dir, formatBytes(free))
	case st.Files > 0 && st.Ffree < 100:
		return fmt.Sprintf("the file system of %s has no inodes left", t.dir)
	}
	if err := tryWrite(t.dir); err != nil {
		return fmt.Sprintf("cannot write to the state directory: %v", err)
	}
	if os.Geteuid() == 0 {
		uid, gid := t.settings().UIDRange.first, t.settings().UIDRange.first
		if _, err := t.planView(&uid, &gid, "", ""); err != nil && t.settings().User == "" {
			return err.Error()
		}
	}
	return ""
}

// tryWrite creates and removes a file, without syncing the disk.
func tryWrite(dir string) error {
	path := filepath.Join(dir, ".probe")
	if err := os.WriteFile(path, []byte("probe\n"), 0o600); err != nil {
		return err
	}
	return os.Remove(path)
}

func (t *target) userAttribute() string {
	cfg := t.settings()
	switch {
	case os.Geteuid() != 0:
		return "the driver's own (" + strconv.Itoa(os.Geteuid()) + "): the driver is not root"
	case cfg.User != "":
		return cfg.User
	}
	return fmt.Sprintf("one of %d-%d for each instance", cfg.UIDRange.first, cfg.UIDRange.last)
}

// formatBytes formats bytes with two digits, so that small changes do not cause new reports.
func formatBytes(n int64) string {
	n, unit := n>>20, "MiB"
	if n >= 10<<10 {
		n, unit = n>>10, "GiB"
	}
	step := int64(1)
	for n/step >= 100 {
		step *= 10
	}
	return fmt.Sprintf("%d %s", n/step*step, unit)
}

func kernel() string {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return "unknown: " + err.Error()
	}
	return unix.ByteSliceToString(u.Sysname[:]) + " " + unix.ByteSliceToString(u.Release[:])
}

// totalMemory returns the machine's memory in bytes, or 0 if it is unknown.
func totalMemory() int64 {
	data, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(line, "MemTotal:"); ok {
			kib, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(value), "kB")), 10, 64)
			if err != nil {
				return 0
			}
			return kib << 10
		}
	}
	return 0
}

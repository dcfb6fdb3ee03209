package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// period is the interval of a CPU limit in microseconds. It is the kernel's default.
const period = 100_000

// Group is the control group of one instance. The zero Group means that there is none.
type Group struct {
	root   *Root // that dir is below
	dir    string
	legacy map[string]string // by controller: the directory of the group in a hierarchy of cgroup v1
}

// Limits has the limits of a group; 0: no limit.
type Limits struct {
	CPU    int64 // thousandths of a core
	Memory int64 // bytes
}

// Exists reports whether the group exists.
func (g Group) Exists() bool {
	if g.dir == "" {
		return false
	}
	_, err := os.Stat(g.path())
	return err == nil
}

// At returns the group with another ProcsFile: an earlier version of the driver, or a daemon that was started in
// another way, may have created it elsewhere.
func (g Group) At(procsFile string) Group {
	g.dir = filepath.Dir(procsFile)
	return g
}

// ProcsFile is the file to which a process writes 0 to enter the group.
func (g Group) ProcsFile() string { return filepath.Join(g.path(), "cgroup.procs") }

// Open opens the group's directory, so that a process can be started in the group.
func (g Group) Open() (*os.File, error) {
	if g.dir == "" {
		return nil, os.ErrNotExist
	}
	return os.Open(g.path())
}

// Create creates the group if necessary, and sets its limits. It ignores limits without a controller; Root.String
// reports them.
func (g Group) Create(limits Limits) error {
	if err := g.createLegacy(limits); err != nil || g.dir == "" {
		return err
	}
	err := os.Mkdir(g.dir, 0o755)
	if errors.Is(err, os.ErrNotExist) {
		// systemd removes the empty groups of a stopped service, but the driver continues.
		if _, _, err = g.root.build(); err == nil {
			err = os.Mkdir(g.dir, 0o755)
		}
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	for file, value := range limits.files() {
		err := set(filepath.Join(g.dir, file), value)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("set %s: %w", filepath.Join(g.dir, file), err)
		}
	}
	return nil
}

// set writes a control file. It must not use O_CREATE: for a missing file the kernel would return "permission denied"
// and hide that a controller is missing.
func set(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

func (l Limits) files() map[string]string {
	files := map[string]string{}
	if l.CPU > 0 {
		// The kernel's minimum is one millisecond.
		files["cpu.max"] = fmt.Sprintf("%d %d", max(l.CPU*period/1000, 1000), period)
	}
	if l.Memory > 0 {
		files["memory.max"] = strconv.FormatInt(l.Memory, 10)
		// Without this the instance would swap at the limit.
		files["memory.swap.max"] = "0"
		// Kill all processes of the instance together, and not only one of them.
		files["memory.oom.group"] = "1"
	}
	return files
}

// Settings returns the kernel's current limits as text. It is empty without controllers.
func (g Group) Settings() string {
	var b strings.Builder
	for _, file := range []string{"cpu.max", "memory.max", "memory.swap.max"} {
		data, err := os.ReadFile(filepath.Join(g.path(), file))
		if err == nil {
			fmt.Fprintf(&b, "%s=%s\n", file, strings.TrimSpace(string(data)))
		}
	}
	return b.String() + g.legacySettings()
}

// Processes returns the pids in the group.
func (g Group) Processes() ([]int, error) {
	data, err := os.ReadFile(g.ProcsFile())
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var pids []int
	for field := range strings.FieldsSeq(string(data)) {
		pid, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("%s holds %q", g.ProcsFile(), field)
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// Contains reports whether a process is in the group now.
func (g Group) Contains(pid int) bool {
	data, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(data)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			return path != "/" && strings.HasSuffix(g.path(), path)
		}
	}
	return false
}

// Kill sends SIGKILL to every process of the group, including new ones. It returns os.ErrNotExist on kernels before
// 5.14.
func (g Group) Kill() error {
	return set(filepath.Join(g.path(), "cgroup.kill"), "1")
}

// Remove waits until all processes of the group have ended, and removes it.
func (g Group) Remove(ctx context.Context) error {
	for _, dir := range g.legacy {
		if err := removeGroup(ctx, dir); err != nil {
			return err
		}
	}
	if g.dir == "" {
		return nil
	}
	return removeGroup(ctx, g.path())
}

func removeGroup(ctx context.Context, dir string) error {
	pause := retry.Backoff{First: time.Millisecond, Most: 100 * time.Millisecond}
	for {
		err := os.Remove(dir)
		if err == nil || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return fmt.Errorf("remove control group %s: %w", dir, err)
		}
	}
}

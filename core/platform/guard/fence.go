package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// fenceArgument follows the lease in the arguments of a guard that kills.
const fenceArgument = "kill"

// Fences is a directory with the leases of control groups that must end at their deadlines. One process may use it.
type Fences struct {
	Dir    string
	Logger hclog.Logger
}

// Fence is the lease of one control group.
type Fence struct {
	Name     string // of its file
	Service  string
	Cgroup   string
	Deadline time.Duration // on the clock of SinceBoot
}

// HasExpired reports whether the deadline has passed.
func (f *Fence) HasExpired() bool { return SinceBoot() >= f.Deadline }

// IsEmpty reports whether the group has no processes.
func (f *Fence) IsEmpty() bool { return isEmpty(f.Cgroup) }

func isEmpty(cgroup string) bool {
	pids, _ := processesIn(cgroup) // a group that was removed has none
	return len(pids) == 0
}

// All returns the leases. It removes those of an earlier boot, whose paths may be of other groups now.
func (z Fences) All() (all []Fence) {
	entries, _ := os.ReadDir(z.Dir) // what cannot be read is not renewed, which is safe
	for _, entry := range entries {
		file, err := openLease(filepath.Join(z.Dir, entry.Name()))
		if err != nil {
			continue
		}
		l, _ := readLease(file) // after a power cut it may be empty
		_ = file.Close()        // only read
		if l.Boot != systemd.BootID("/") {
			_ = z.Release(entry.Name()) // the next call tries again
			continue
		}
		all = append(all, Fence{Name: entry.Name(), Service: l.Service, Cgroup: l.Cgroup, Deadline: l.Deadline})
	}
	return all
}

// Set writes a lease, and starts its guard unless that runs. The guard outlives this process.
func (z Fences) Set(ctx context.Context, f *Fence) error {
	path, err := filepath.Abs(filepath.Join(z.Dir, f.Name))
	if err == nil {
		err = os.MkdirAll(z.Dir, 0o700)
	}
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // its content is not needed after a crash of the machine
	l := lease{Cgroup: f.Cgroup, Service: f.Service, Boot: systemd.BootID("/"), Deadline: f.Deadline}
	err = l.write(file)
	if err != nil {
		return fmt.Errorf("write the lease of a guard: %w", err)
	}
	if errors.Is(unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return nil // a guard holds the lock for as long as it lives
	}
	_ = unix.Flock(int(file.Fd()), unix.LOCK_UN) // fails only if the lock has failed
	p, err := startGuard(ctx, path, fenceArgument)
	if err != nil {
		return err
	}
	systemd.Release(p.cmd.Process.Pid, z.Logger)
	return nil
}

// Release removes a lease. Its guard ends, and the group goes on.
func (z Fences) Release(name string) error { return os.Remove(filepath.Join(z.Dir, name)) }

// runFence writes one byte when it is ready. It kills the group when the lease expires, and ends without that when the
// lease or the group is removed.
func runFence(path string) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0) // only root may
	file, err := openLease(path)
	if err != nil {
		return err
	}
	held, err := readLease(file)
	if err == nil {
		err = unix.Flock(int(file.Fd()), unix.LOCK_SH)
	}
	if err != nil {
		return err
	}
	_, _ = os.Stdout.WriteString("\n") // the lease counts even if its writer has ended
	// A read during a write may mix two deadlines, so two reads must agree.
	for expired := 0; expired < 2; {
		_ = retry.Pause(context.Background(), pollEvery) // never fails
		renewed, err := readLease(file)
		if err == nil {
			held = renewed
		}
		if isReleased(file, held.Cgroup) {
			return nil
		}
		expired++
		if SinceBoot() < held.Deadline {
			expired = 0
		}
	}
	for !isEmpty(held.Cgroup) {
		kill(held.Cgroup)
		_ = retry.Pause(context.Background(), pollEvery)
	}
	return nil
}

func isReleased(lease *os.File, cgroup string) bool {
	var stat unix.Stat_t
	_, err := os.Stat(cgroup)
	return errors.Is(err, fs.ErrNotExist) || unix.Fstat(int(lease.Fd()), &stat) == nil && stat.Nlink == 0
}

// kill sends SIGKILL to all processes of a group. The caller repeats it until none is left.
func kill(cgroup string) {
	if os.WriteFile(filepath.Join(cgroup, "cgroup.kill"), []byte("1"), 0) == nil { // since Linux 5.14, with cgroup v2
		return
	}
	f, err := freezerOf(cgroup)
	if err == nil {
		_ = f.set(f.frozen) // so that no process starts another one, or sees the end of others
	}
	pids, _ := processesIn(cgroup)
	for _, text := range pids {
		pid, _ := strconv.Atoi(text)
		if pid > 0 { // 0 is a process of another namespace
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
	_ = thaw(cgroup) // with cgroup v1, a frozen process does not die
}

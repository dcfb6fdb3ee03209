package guard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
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
	hasExpired := awaitExpiry(held.Deadline, func() sighting {
		renewed, _ := readLease(file) // it may be being written
		return sighting{renewed.Deadline, isReleased(file, held.Cgroup)}
	})
	if !hasExpired {
		return nil
	}
	for !isEmpty(held.Cgroup) {
		kill(held.Cgroup)
		_ = retry.Pause(context.Background(), pollEvery)
	}
	return nil
}

// sighting is what one look at a lease has found.
type sighting struct {
	deadline   time.Duration // 0: the lease could not be read
	isReleased bool
}

// lookLimit is how long a guard waits for its disk. Twice that must be well within core.FenceMargin.
const lookLimit = 500 * time.Millisecond

// awaitExpiry returns true when a lease has expired, and false when it was released. If a look hangs with its disk,
// the last deadline counts.
func awaitExpiry(deadline time.Duration, look func() sighting) bool {
	looks, found := make(chan struct{}, 1), make(chan sighting, 1)
	defer close(looks)
	go func() {
		for range looks {
			found <- look()
		}
	}()

	isLooking := false
	// A read during a write may mix two deadlines, so two reads must agree.
	for expired := 0; expired < 2; {
		_ = retry.Pause(context.Background(), pollEvery) // never fails
		if !isLooking {
			looks <- struct{}{}
			isLooking = true
		}

		select {
		case seen := <-found:
			if seen.isReleased {
				return false
			}
			deadline = cmp.Or(seen.deadline, deadline)
			isLooking = false
		case <-time.After(lookLimit):
		}

		expired++
		if SinceBoot() < deadline {
			expired = 0
		}
	}
	return true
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

// Kill sends SIGKILL to all processes of a group. It reports whether none of them can run its own code again: each has
// ended, or has the signal and waits in the kernel.
func Kill(cgroup string) bool {
	kill(cgroup)
	pids, err := processesIn(cgroup)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) && len(pids) == 0
	}

	for _, pid := range pids {
		if !isDying(pid) {
			return false
		}
	}
	return true
}

// isDying reports whether each thread of a process is exiting, or will be when it leaves the kernel. The process as a
// whole does not tell: one that is dying of its stop signal takes no SIGKILL any more.
func isDying(pid string) bool {
	threads, _ := filepath.Glob("/proc/" + pid + "/task/*") // the pattern is valid
	for _, thread := range threads {
		if !isExiting(thread) && !hasKillSignal(thread) {
			return false
		}
	}
	return len(threads) > 0 // if it has just ended, the next call does not list it
}

// isExiting reads the flag PF_EXITING of a thread, which the kernel never clears.
func isExiting(thread string) bool {
	const flagsAfterName, exiting = 6, 0x4
	stat, _ := os.ReadFile(thread + "/stat") // what cannot be read proves nothing
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= flagsAfterName {
		return false
	}

	flags, _ := strconv.ParseUint(fields[flagsAfterName], 10, 64) // 0 after an error
	return flags&exiting != 0
}

// hasKillSignal reports whether SIGKILL is pending for a thread.
func hasKillSignal(thread string) bool {
	status, _ := os.ReadFile(thread + "/status") // what cannot be read proves nothing
	for line := range strings.Lines(string(status)) {
		name, mask, _ := strings.Cut(strings.TrimSpace(line), ":\t")
		if name != "ShdPnd" && name != "SigPnd" {
			continue
		}

		pending, _ := strconv.ParseUint(mask, 16, 64) // 0 after an error
		if pending&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}
	return false
}

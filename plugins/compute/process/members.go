package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// killTimeout is how long processes may take to end after SIGKILL. A process that hangs in the kernel is then reported.
const killTimeout = 10 * time.Second

// killPause is the pause before the processes are checked again.
var killPause = retry.Backoff{First: 2 * time.Millisecond, Most: 100 * time.Millisecond}

// members returns the pids of the instance. They are in its control group. Without control groups it searches the
// process table: by session and process group, by the instance's own user, and by the instance's id in the environment,
// which child processes inherit.
func (i *instance) members() ([]int, error) {
	if i.group.Exists() {
		return i.group.Processes()
	}
	var found []int
	err := procfs.All(func(s procfs.Stat) {
		if s.State != 'Z' && s.State != 'X' && i.owns(s) {
			found = append(found, s.PID)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("find the processes of instance %s: %w", i.rec.ID, err)
	}
	return found, nil
}

// owns reports whether a process belongs to the instance, according to the process table.
func (i *instance) owns(s procfs.Stat) bool {
	i.mu.Lock()
	main := i.id
	i.mu.Unlock()
	if boot, err := procfs.BootID(); err != nil || main.PID == 0 || boot != main.Boot || s.Start < main.Start {
		return false // older processes cannot be descendants
	}
	if s.PID == main.PID {
		return s.Start == main.Start
	}
	uid, err := procfs.UID(s.PID)
	if err != nil {
		return false
	}
	if i.rec.OwnUser {
		return uid == *i.rec.Plan.UID
	}
	want := os.Geteuid()
	if i.rec.Plan.UID != nil {
		want = *i.rec.Plan.UID
	}
	if uid != want {
		return false
	}
	if (s.Session == main.PID || s.Group == main.PID) && isNumberOurs(main) {
		return true
	}
	return procfs.HasEnv(s.PID, "INSTAR_INSTANCE="+i.rec.ID) && procfs.HasEnv(s.PID, "INSTAR_CLUSTER="+i.rec.Cluster)
}

// isNumberOurs reports whether no other process has the pid of the instance's main process. The kernel does not re-use
// a pid while a session or a process group has it.
func isNumberOurs(main procfs.Identity) bool {
	s, err := procfs.ReadStat(main.PID)
	if errors.Is(err, os.ErrNotExist) {
		return true
	}
	return err == nil && s.Start == main.Start
}

// signalMember signals one process, after it has checked that the pid still belongs to the instance.
func (i *instance) signalMember(pid int, sig syscall.Signal) error {
	id, err := procfs.Identify(pid)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	handle, err := id.Open()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = handle.Close() }()
	if !i.isMember(pid) {
		return nil
	}
	return handle.Signal(sig)
}

func (i *instance) isMember(pid int) bool {
	if i.group.Exists() {
		return i.group.Contains(pid)
	}
	s, err := procfs.ReadStat(pid)
	return err == nil && i.owns(s)
}

// killRest sends SIGKILL to all processes of the instance, without waiting.
func (i *instance) killRest() error {
	if i.group.Exists() {
		err := i.group.Kill()
		if !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return i.signal(syscall.SIGKILL)
}

// killAll kills all processes of the instance, including new ones, and waits for their end.
func (i *instance) killAll(ctx context.Context) error {
	deadline := time.Now().Add(killTimeout)
	for pause := killPause; ; {
		if err := i.killRest(); err != nil {
			return fmt.Errorf("kill instance %s: %w", i.rec.ID, err)
		}
		left, err := i.members()
		if err != nil || len(left) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("instance %s: process %s does not end after SIGKILL; it hangs in the kernel (see /proc/%s/wchan)",
				i.rec.ID, strconv.Itoa(left[0]), strconv.Itoa(left[0]))
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

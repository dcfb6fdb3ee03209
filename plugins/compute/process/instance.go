package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk"
)

// instance is one instance of the target. rec, dir and group never change.
type instance struct {
	rec   record
	dir   string
	group cgroup.Group

	mu       sync.Mutex
	state    sdk.InstanceState
	exit     *sdk.Exit
	id       procfs.Identity // of the main process, after the start
	started  time.Time
	process  *procfs.Handle // of the running main process
	stopping bool           // Destroy runs: other processes may still use the grace period
	ended    chan struct{}  // closed when it has ended
}

func (t *target) newInstance(rec record) *instance {
	group := t.groups.Group(rec.ID)
	if rec.Plan.Group != "" {
		group = group.At(rec.Plan.Group)
	}
	return &instance{
		rec: rec, dir: t.instanceDir(rec.ID), group: group,
		state: sdk.StateCreating, ended: make(chan struct{}),
	}
}

// root returns the instance's own directory ($INSTAR_DIR).
func (i *instance) root() string { return rootIn(i.dir) }

func rootIn(dir string) string { return filepath.Join(dir, "dir") }

// status returns the current state and exit.
func (i *instance) status() (sdk.InstanceState, *sdk.Exit) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.state, i.exit
}

func (i *instance) running() bool {
	state, _ := i.status()
	return state == sdk.StateRunning
}

// hasMainProcess asks the kernel whether the main process exists. The state changes later, after the cleanup.
func (i *instance) hasMainProcess() bool {
	i.mu.Lock()
	state, id := i.state, i.id
	i.mu.Unlock()
	if state != sdk.StateRunning {
		return false
	}
	stat, err := procfs.ReadStat(id.PID)
	return err == nil && stat.Start == id.Start && stat.State != 'Z'
}

// detach stops watching the process. The process continues.
func (i *instance) detach() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.process == nil {
		return nil
	}
	handle := i.process
	i.process = nil
	return handle.Close()
}

// watchProcess waits for the end of a started process in the background. An earlier driver process may have started it.
func (t *target) watchProcess(i *instance, id procfs.Identity) error {
	handle, err := id.Open()
	if errors.Is(err, os.ErrNotExist) {
		i.mu.Lock()
		i.id, i.started = id, i.startTime()
		i.mu.Unlock()
		return t.recordExit(i, unseenExit(id, i.group))
	}
	if err != nil {
		return fmt.Errorf("instance %s: %w", i.rec.ID, err)
	}
	i.mu.Lock()
	i.id, i.process, i.state, i.started = id, handle, sdk.StateRunning, i.startTime()
	i.mu.Unlock()
	t.Watchers.Changed(sdk.Instance{ID: i.rec.ID, Cluster: i.rec.Cluster})
	t.waiters.Go(func() { t.awaitExit(i, handle) })
	if err := i.label(); err != nil {
		t.logger.Warn("cannot label the output pipes of an instance; if its record is lost, it may not be found",
			"instance", i.rec.ID, "error", err)
	}
	return nil
}

// startTime returns when the marker was written.
func (i *instance) startTime() time.Time {
	if info, err := os.Stat(filepath.Join(i.dir, launch.MarkerFile)); err == nil {
		return info.ModTime()
	}
	return i.rec.Created
}

// awaitExit waits for the end of an instance's main process and records it.
func (t *target) awaitExit(i *instance, handle *procfs.Handle) {
	if err := handle.Wait(); err != nil {
		return // detached
	}
	at := time.Now()
	status := handle.Collect()
	if err := t.recordExit(i, describeExit(i, status, at)); err != nil {
		t.logger.Error("cannot save the exit of an instance", "instance", i.rec.ID, "error", err)
	}
	if err := i.detach(); err != nil {
		t.logger.Error("cannot close the handle of an ended process", "instance", i.rec.ID, "error", err)
	}
}

// recordExit records the exit of an instance, reports it, and kills its other processes.
func (t *target) recordExit(i *instance, exit sdk.Exit) error {
	i.mu.Lock()
	stopping := i.stopping
	i.mu.Unlock()
	var errs []error
	if !stopping {
		errs = append(errs, i.killRest(), t.removeSecrets(i.rec.ID))
	}
	errs = append(errs, writeExit(i.dir, exit))
	t.output.End(i.rec.ID)
	i.mu.Lock()
	i.state, i.exit = sdk.StateExited, &exit
	close(i.ended)
	i.mu.Unlock()
	t.Watchers.Changed(sdk.Instance{ID: i.rec.ID, Cluster: i.rec.Cluster})
	t.logs.Wake(i.rec.ID)
	return errors.Join(errs...)
}

// describeExit describes how a process has ended.
func describeExit(i *instance, status procfs.Status, at time.Time) sdk.Exit {
	i.mu.Lock()
	after := at.Sub(i.started)
	i.mu.Unlock()
	exit := sdk.Exit{Code: -1, At: at.UTC(), OOM: outOfMemory(i.group)}
	lasted := "after " + roundDuration(after).String()
	switch {
	case exit.OOM && i.rec.Resources.Memory > 0:
		exit.Signal = "SIGKILL"
		exit.Message = fmt.Sprintf("ran out of memory (limit %d bytes) %s", i.rec.Resources.Memory, lasted)
	case !status.Known:
		exit.Message = "ended " + lasted + "; its status is unknown, because the driver was restarted while it ran"
	case status.Signal != 0:
		exit.Signal = unix.SignalName(status.Signal)
		exit.Message = "ended by " + exit.Signal + " " + lasted
	default:
		exit.Code = status.Code
		exit.Message = fmt.Sprintf("exited with status %d %s", status.Code, lasted)
		if status.Code == 0 && i.wentToBackground() {
			exit.Message += " and left processes behind, which were ended: the program must stay in the foreground"
		}
	}
	return exit
}

// wentToBackground reports whether the main process has ended while other processes of the instance continue.
func (i *instance) wentToBackground() bool {
	i.mu.Lock()
	stopping := i.stopping
	i.mu.Unlock()
	if stopping {
		return false
	}
	left, err := i.members()
	return err == nil && len(left) > 0
}

// unseenExit describes the exit of a process that has ended while no driver was running.
func unseenExit(id procfs.Identity, group cgroup.Group) sdk.Exit {
	exit := sdk.Exit{
		Code: -1, At: time.Now().UTC(), OOM: outOfMemory(group),
		Message: "ended while the driver was not running; its status is unknown",
	}
	if boot, err := procfs.BootID(); err == nil && boot != id.Boot {
		exit.Message = "ended when the machine was restarted"
	}
	if exit.OOM {
		exit.Signal, exit.Message = "SIGKILL", "ran out of memory while the driver was not running"
	}
	return exit
}

func outOfMemory(group cgroup.Group) bool {
	kills, err := group.OOMKills()
	return err == nil && kills > 0 // without the memory controller there is no counter
}

// roundDuration rounds to about three digits.
func roundDuration(d time.Duration) time.Duration {
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond)
	case d < time.Minute:
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(time.Second)
}

// signalMain sends a signal to the main process, if it runs.
func (i *instance) signalMain(sig syscall.Signal) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.process == nil {
		return nil
	}
	return i.process.Signal(sig)
}

// signal sends a signal to every process of the instance.
func (i *instance) signal(sig syscall.Signal) error {
	members, err := i.members()
	if err != nil {
		return err
	}
	for _, pid := range members {
		if err := i.signalMember(pid, sig); err != nil {
			return err
		}
	}
	return nil
}

package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// restartDelay is the time for which the result waits after the end of a command, because the command may have
	// requested a restart.
	restartDelay = 5 * time.Second
	// neededRestartDelay is the same for a machine that needs a restart.
	neededRestartDelay = 2 * time.Minute
)

// advanceCommand starts the update command if a patch requests it for this node, and returns its run. run is nil if no
// patch does; runs: the command has not ended. For each patch, the command is started only once.
func (r *Reporter) advanceCommand(ctx context.Context, view *state.View) (run *core.MachineRun, runs bool, err error) {
	patch, node := r.findPatch(view)
	if patch == nil {
		return nil, false, nil
	}
	before, _ := state.Machines.Get(view, r.Node)
	known := before.Run != nil && before.Run.Patch == patch.ID
	if known && !before.Run.Ended.IsZero() {
		return before.Run, false, nil
	}
	dir := filepath.Join(r.Dir, patch.ID)
	j, err := readJob(dir)
	switch {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return nil, false, err
	case known:
		return r.newResult(before.Run.Began, patch.ID, false,
			"what the command has done is not known: "+dir+" is gone"), false, nil
	case len(r.Command) == 0 || len(r.Runner) == 0:
		return r.newResult(r.Now(), patch.ID, false,
			"the configuration of the node has no command that brings its machine up to date; "+
				nodesettings.CommandHint("maintenance")), false, nil
	default:
		j, err = r.prepareCommand(dir, patch, node)
		if err != nil {
			return nil, false, err
		}
	}
	run = &core.MachineRun{Patch: patch.ID, Began: j.Began}
	if !known { // the store must have the run before the command starts
		if err := r.publish(ctx, run); err != nil {
			return nil, false, err
		}
	}
	ended, err := r.checkCommand(dir, j)
	if err != nil || ended == nil {
		return run, true, err
	}
	return ended, false, nil
}

// findPatch returns the patch that waits for the update command of this node; nil: there is none.
func (r *Reporter) findPatch(view *state.View) (*core.Patch, *core.PatchNode) {
	for _, p := range state.Patches.All(view) {
		for i := range p.Nodes {
			if n := &p.Nodes[i]; n.Node == r.Node && n.State == core.StepUpdating {
				return &p, n
			}
		}
	}
	return nil, nil
}

// newResult returns an ended run of the command.
func (r *Reporter) newResult(began time.Time, patch string, restarted bool, failure string) *core.MachineRun {
	run := &core.MachineRun{Patch: patch, Began: began, Ended: r.Now().UTC().Round(0), Restarted: restarted}
	if failure != "" {
		run.Failure = &core.Failure{Message: failure}
	}
	return run
}

// prepareCommand writes the job file of a command.
func (r *Reporter) prepareCommand(dir string, patch *core.Patch, node *core.PatchNode) (*job, error) {
	r.log.Info("updating this machine", "patch", patch.ID, "command", r.Command)
	if r.Leave != nil {
		r.Leave()
	}
	if err := errors.Join(os.RemoveAll(r.Dir), os.MkdirAll(dir, 0o700)); err != nil {
		// deletes the files of earlier patches
		return nil, err
	}
	j := &job{
		Command: r.Command, Timeout: core.Duration(r.Timeout), Boot: systemd.BootID(r.Root), Began: r.Now().UTC().Round(0),
	}
	j.Env = outbound.Environment()
	for _, name := range []string{"PATH", "HOME", "LANG"} {
		if value := os.Getenv(name); value != "" {
			j.Env = append(j.Env, name+"="+value)
		}
	}
	j.Env = append(j.Env, "INSTAR_NODE="+r.Node, "INSTAR_PATCH="+patch.ID, "INSTAR_REASON="+patch.Reason,
		"INSTAR_RESTART="+strings.Join(node.Restart, "; "), "INSTAR_VULNERABILITIES="+strings.Join(node.Fixes, " "))
	return j, durable.WriteJSON(filepath.Join(dir, jobFile), j)
}

// checkCommand returns the result of a command; nil: it has not ended. It starts a prepared command that was never
// started.
func (r *Reporter) checkCommand(dir string, j *job) (*core.MachineRun, error) {
	patch := filepath.Base(dir)
	if boot := systemd.BootID(r.Root); boot != j.Boot {
		return r.newResult(j.Began, patch, true, ""), nil
	}
	if r.IsStopping() {
		return nil, nil //nolint:nilnil // the restart completes the command
	}
	var how outcome
	err := durable.ReadJSON(filepath.Join(dir, resultFile), &how)
	switch {
	case err == nil && how.Terminated && time.Since(how.Ended) < r.restart:
		return nil, nil //nolint:nilnil // a shutdown can end the command before it ends the daemon
	case err == nil && how.Failure != "":
		run := r.newResult(j.Began, patch, false,
			how.Failure+core.Excerpt(how.lastLine())+"; all that it wrote is in "+filepath.Join(dir, outputFile))
		run.Failure.Logs = how.Logs
		return run, nil
	case err == nil:
		if r.mayRestart(how.Ended) {
			return nil, nil //nolint:nilnil // it has not ended
		}
		return r.newResult(j.Began, patch, false, ""), nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	_, began := os.Stat(filepath.Join(dir, startedFile)) // before the lock, because the file is created under the lock
	if running, err := isLocked(dir); running || err != nil {
		return nil, err
	}
	if began != nil {
		return nil, r.startCommand(dir)
	}
	if _, err := os.Stat(filepath.Join(dir, resultFile)); err == nil {
		return nil, nil //nolint:nilnil // it has ended just now
	}
	return r.newResult(j.Began, patch, false,
		"the command was interrupted, and is not begun again: what it wrote is in "+filepath.Join(dir, outputFile)), nil
}

// mayRestart reports whether a command that has ended may have requested a restart of the machine. Then the restart
// completes its work.
func (r *Reporter) mayRestart(ended time.Time) bool {
	if _, err := os.Stat(filepath.Join(r.Root, "run/systemd/shutdown/scheduled")); err == nil {
		return true
	}
	within, status := r.settle, readStatus(r.Root)
	if len(restartReasons(r.Root, runningKernel(r.Root), &status)) > 0 {
		within = r.restart
	}
	return time.Since(ended) < within
}

// startCommand starts the process that runs the command. That process continues when this one ends.
func (r *Reporter) startCommand(dir string) error {
	command := append(slices.Clone(r.Runner), dir)
	err := systemd.StartService(context.Background(), "instar-maintenance", "instar: updates this machine", command)
	if err == nil {
		return nil
	}
	if !errors.Is(err, systemd.ErrNoService) {
		if _, disabled := os.Stat(filepath.Join(r.Root, "sys/fs/selinux/enforce")); disabled == nil {
			return failUnstarted(dir, fmt.Sprintf(
				"the command was not started, because with SELinux it needs a service of its own: %v", err))
		}
		r.log.Warn("the maintenance command runs as a child of instard, and cannot gain privileges", "error", err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("begin the command: %w", err)
	}
	systemd.Release(cmd.Process.Pid, r.log)
	go func() { _ = cmd.Wait() }() // its result is in a file
	return nil
}

// failUnstarted records the failure of a command, unless it has started after all. It will not start later.
func failUnstarted(dir, failure string) error {
	return runOnce(dir, func() outcome { return outcome{Failure: failure} })
}

// The files of a command. Each command has its own directory.
const (
	jobFile     = "job.json"
	startedFile = "started"
	resultFile  = "result.json"
	outputFile  = "output.log"
	lockFile    = "lock"
)

// job is a prepared command.
type job struct {
	Command []string      `json:"command"`
	Env     []string      `json:"env"`
	Timeout core.Duration `json:"timeout"`
	Boot    string        `json:"boot"` // the machine's boot id when the command was prepared
	Began   time.Time     `json:"began"`
}

func readJob(dir string) (*job, error) {
	var j job
	return &j, durable.ReadJSON(filepath.Join(dir, jobFile), &j)
}

// outcome is the result of a command.
type outcome struct {
	Ended   time.Time `json:"ended"`
	Failure string    `json:"failure,omitempty"`
	Logs    []string  `json:"logs,omitempty"`
	// Terminated: SIGTERM has ended the command or its last program, before the timeout.
	Terminated bool `json:"terminated,omitempty"`
}

func (o *outcome) lastLine() string {
	if len(o.Logs) == 0 {
		return ""
	}
	return o.Logs[len(o.Logs)-1]
}

// Supervise runs the command that a Reporter has prepared in a directory, and writes the result there. It runs the
// command only once. Its process has its own session, so the command may restart the daemon.
func Supervise(ctx context.Context, dir string) error {
	j, err := readJob(dir)
	if err != nil {
		return err
	}
	return runOnce(dir, func() outcome { return j.run(ctx, filepath.Join(dir, outputFile)) })
}

// runOnce calls run and writes its result, unless the command of the directory has started before.
func runOnce(dir string, run func() outcome) error {
	unlock, err := lock(dir)
	if err != nil || unlock == nil {
		return err // another process runs it
	}
	defer unlock()
	started, err := os.OpenFile(filepath.Join(dir, startedFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(started.Sync(), started.Close(), durable.SyncDir(dir)); err != nil {
		return err
	}
	how := run()
	how.Ended, how.Logs = time.Now().UTC().Round(0), lastLines(filepath.Join(dir, outputFile))
	return durable.WriteJSON(filepath.Join(dir, resultFile), &how)
}

// run runs the command, and returns whether and why it has failed.
func (j *job) run(ctx context.Context, output string) outcome {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout.Std())
	defer cancel()
	file, err := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return outcome{Failure: err.Error()}
	}
	defer func() { _ = file.Close() }()
	cmd := exec.CommandContext(ctx, j.Command[0], j.Command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", j.Env, file, file
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = 30 * time.Second
	err = cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return outcome{}
	case ctx.Err() != nil && cmd.Process != nil:
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // its remaining processes
		return outcome{Failure: fmt.Sprintf("the command took longer than %s and was ended", j.Timeout)}
	case !errors.As(err, &exit):
		return outcome{Failure: startFailure(cmd.Path, err)}
	case exit.ExitCode() >= 0: // a shell adds 128 to the signal that has ended a program
		return outcome{
			Failure:    fmt.Sprintf("the command has ended with status %d", exit.ExitCode()),
			Terminated: exit.ExitCode() == 128+int(syscall.SIGTERM),
		}
	}
	status, _ := exit.Sys().(syscall.WaitStatus)
	return outcome{Failure: "the command was ended by a " + err.Error(), Terminated: status.Signal() == syscall.SIGTERM}
}

// startFailure explains why a program cannot start. If the first line of a script is wrong, the error of the kernel
// names the wrong cause.
func startFailure(program string, err error) string {
	if _, missing := os.Stat(program); missing == nil &&
		(errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOEXEC)) {
		return program + " cannot start: a script must begin with #! and an installed interpreter, and have neither " +
			"a byte order mark nor Windows line ends"
	}
	return strings.TrimPrefix(err.Error(), "fork/exec ")
}

// lastLines returns the last lines of a file.
func lastLines(name string) []string {
	const most, bytes = 10, 4096
	file, err := os.Open(name)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // only read
	if info, err := file.Stat(); err == nil && info.Size() > bytes {
		_, _ = file.Seek(-bytes, 2)
	}
	data := make([]byte, bytes)
	n, _ := file.Read(data)
	all := strings.Split(strings.TrimSpace(strings.ToValidUTF8(string(data[:n]), "")), "\n")
	if len(all) == 1 && all[0] == "" {
		return nil
	}
	return all[max(0, len(all)-most):]
}

// lock prevents other processes from running the same command. unlock is nil if another process has the lock.
func lock(dir string) (unlock func(), err error) {
	file, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, nil //nolint:nilnil // as documented
		}
		return nil, err
	}
	return func() { _ = lockfile.Release(file) }, nil
}

// isLocked reports whether a process runs the command.
func isLocked(dir string) (bool, error) {
	unlock, err := lock(dir)
	if err != nil {
		return false, err
	}
	if unlock == nil {
		return true, nil
	}
	unlock()
	return false, nil
}

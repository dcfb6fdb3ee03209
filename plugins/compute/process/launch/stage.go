package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// stageName is argument 0 of a stage process.
const stageName = "instar-launch"

// ownBinary is the running binary, even if its file was replaced.
const ownBinary = "/proc/self/exe"

// argGrouped is argument 1 of a stage that was started in the workload's control group.
const argGrouped = "grouped"

// The files of a stage after the standard ones. They are close-on-exec, so the workload does not inherit them.
const (
	fdDir    = 3 // the instance's directory
	fdReport = 4 // a pipe for a StageError in JSON; exec closes it without data
	fdSecret = 5 // a file in memory with the secret variables in JSON; may be empty
)

// crash is called between the steps. Tests replace it to end the process there.
var crash = func(string) {}

// The stage runs before main, in every program that contains the driver, including tests.
func init() {
	if len(os.Args) == 0 || os.Args[0] != stageName && os.Args[0] != besideName {
		return
	}
	runtime.LockOSThread() // namespaces and no_new_privs are per thread, and this thread must call exec
	if os.Args[0] == besideName {
		report(stageBeside())
	} else {
		report(stage())
	}
	os.Exit(127)
}

func report(f *StageError) {
	w := os.NewFile(fdReport, "report")
	// If the driver has crashed, the pipe has no reader. Then the missing marker shows that the workload has not run.
	_ = json.NewEncoder(w).Encode(f)
}

// stage executes the workload. It returns only after an error.
func stage() *StageError {
	if err := closeOnExec(); err != nil {
		return fail(StepLimit, "close the driver's files", err)
	}
	// Use the descriptor and not the path: if the instance was destroyed, this is a deleted directory, in which no
	// marker can be created.
	if err := unix.Fchdir(fdDir); err != nil {
		return fail(stepPlan, "enter the instance's directory", err)
	}
	crash("begin")
	lock, err := takeLock()
	if err != nil {
		return fail(stepLock, "lock the instance", err)
	}
	crash("locked")
	var record struct{ Plan Plan }
	if err := durable.ReadJSON(PlanFile, &record); err != nil {
		return fail(stepPlan, "read the instance's record", err)
	}
	secret, err := readSecret()
	if err != nil {
		return fail(stepPlan, "read the secrets of the instance's environment", err)
	}
	record.Plan.Env = append(record.Plan.Env, secret...)
	if err := mark(); err != nil {
		return fail(stepMark, "mark the instance as started", err)
	}
	crash("marked")
	f := runWorkload(record.Plan)
	// The workload has not run. Remove the marker, so that the start can be repeated. The lock is held until the process
	// ends.
	unmark(f)
	runtime.KeepAlive(lock)
	return f
}

// keepSecret writes variables to a file in memory, which the stage can read even if the driver crashes.
func keepSecret(variables []string) (*os.File, error) {
	fd, err := unix.MemfdCreate(stageName, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a file in memory: %w", err)
	}
	file := os.NewFile(uintptr(fd), stageName)
	if len(variables) > 0 {
		err = json.NewEncoder(file).Encode(asBytes(variables))
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// asBytes converts the variables to bytes, because JSON would change invalid UTF-8.
func asBytes(variables []string) [][]byte {
	out := make([][]byte, len(variables))
	for n, v := range variables {
		out[n] = []byte(v)
	}
	return out
}

func readSecret() ([]string, error) {
	file := os.NewFile(fdSecret, "secrets")
	data, err := io.ReadAll(file)
	if err := errors.Join(err, file.Close()); err != nil || len(data) == 0 {
		return nil, err
	}
	var variables [][]byte
	if err := json.Unmarshal(data, &variables); err != nil {
		return nil, errInvalidJSON
	}
	return asStrings(variables), nil
}

// errInvalidJSON does not have the cause, which may quote secrets.
var errInvalidJSON = errors.New("invalid JSON")

func asStrings(variables [][]byte) []string {
	out := make([]string, len(variables))
	for n, v := range variables {
		out[n] = string(v)
	}
	return out
}

// closeOnExec sets close-on-exec for all files, including those that the driver has inherited, so that the workload
// does not get them.
func closeOnExec() error {
	err := unix.CloseRange(fdDir, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC)
	if err == nil {
		return nil
	}
	// Kernels before 5.11.
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd >= fdDir {
			unix.CloseOnExec(fd)
		}
	}
	return nil
}

// takeLock ensures that only one stage continues, and only if the instance was not started before.
func takeLock() (*os.File, error) {
	lock, err := os.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(MarkerFile); !errors.Is(err, os.ErrNotExist) {
		return nil, errors.Join(ErrStarted, err)
	}
	return lock, nil
}

func mark() error {
	self, err := procfs.Self()
	if err != nil {
		return err
	}
	return durable.WriteJSON(MarkerFile, self)
}

// unmark removes the marker. It first returns to the instance's directory.
func unmark(f *StageError) {
	var err error
	if os.Geteuid() != 0 {
		// It fails if the driver is not root. Then the user has not changed.
		_ = syscall.Setresuid(0, 0, 0)
	}
	if err = unix.Fchdir(fdDir); err == nil {
		err = os.Remove(MarkerFile)
	}
	if err == nil {
		err = durable.SyncDir(".")
	}
	if err != nil {
		f.Message += fmt.Sprintf(" (and the marker could not be removed: %v)", err)
	}
}

// Start starts the instance whose record is in dir, and returns when its program runs. Otherwise the error is a
// *StageError or ErrStarted. The process is a child of the caller, who must wait for it. secret has additional
// environment variables (NAME=VALUE) that are not in the record. session is nil unless a user is connected. group is
// the directory of the workload's control group, or nil: then the stage enters the group itself, which takes the kernel
// up to 30 ms. Start closes both.
func Start(dir string, session *Session, group *os.File, secret ...string) (procfs.Identity, error) {
	defer func() { _ = errors.Join(session.Close(), group.Close()) }() // nil files return an error
	read, write, err := os.Pipe()
	if err != nil {
		return procfs.Identity{}, err
	}
	defer func() { _ = read.Close() }()
	pid, err := spawn(dir, session, group, write, secret)
	if err := errors.Join(err, write.Close()); err != nil {
		return procfs.Identity{}, err
	}
	data, err := io.ReadAll(read)
	if err != nil {
		return procfs.Identity{}, fmt.Errorf("read from the launcher: %w", err)
	}
	if len(data) > 0 {
		reap(pid)
		return procfs.Identity{}, decode(data)
	}
	id, ok, err := Started(dir)
	if err == nil && ok && id.PID == pid {
		return id, nil
	}
	reap(pid)
	switch {
	case err != nil:
		return procfs.Identity{}, err
	case ok:
		return procfs.Identity{}, ErrStarted // by another stage
	}
	return procfs.Identity{}, &StageError{
		Step: stepPlan, Message: "the launcher was killed before it started the workload",
	}
}

func decode(data []byte) error {
	f := &StageError{}
	if err := json.Unmarshal(data, f); err != nil {
		return fmt.Errorf("invalid answer %q of the launcher: %w", data, err)
	}
	if f.Step == stepLock && (f.Errno == syscall.EWOULDBLOCK || f.Errno == 0) {
		return fmt.Errorf("%w: %s", ErrStarted, f.Message)
	}
	return f
}

func spawn(dir string, session *Session, group, report *os.File, secret []string) (pid int, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer func() { _ = d.Close() }()
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = null.Close() }()
	if session == nil {
		session = &Session{In: null, Out: null, Err: null}
	}
	variables, err := keepSecret(secret)
	if err != nil {
		return 0, err
	}
	defer func() { _ = variables.Close() }()
	attr := &os.ProcAttr{
		Env:   Environment(),
		Files: []*os.File{session.In, session.Out, session.Err, d, report, variables},
		Sys:   &syscall.SysProcAttr{Setsid: true, Setctty: session.IsTerminal},
	}
	var p *os.Process
	if group != nil {
		attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, int(group.Fd())
		p, err = os.StartProcess(ownBinary, []string{stageName, argGrouped}, attr)
		attr.Sys.UseCgroupFD = false
	}
	if group == nil || err != nil { // kernels before 5.7 cannot start a process in a group
		p, err = os.StartProcess(ownBinary, []string{stageName}, attr)
	}
	if err != nil {
		return 0, fmt.Errorf("start the launcher: %w", err)
	}
	pid = p.Pid
	return pid, p.Release()
}

// Environment returns the environment for helper processes of this binary. GORACE configures the race detector in
// tests.
func Environment() []string {
	env := []string{"GOMAXPROCS=1", "GOTRACEBACK=none"}
	if race, ok := os.LookupEnv("GORACE"); ok {
		env = append(env, "GORACE="+race)
	}
	return env
}

// reap waits for the end of a failed stage.
func reap(pid int) {
	for {
		_, err := syscall.Wait4(pid, nil, 0, nil)
		if !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// AwaitStage waits until no stage runs for dir. Then it is certain whether the marker exists. It is for callers that
// have not started the stage themselves. If it succeeds, the caller has the lock until release.
func AwaitStage(dir string, deadline time.Time) (release func(), err error) {
	lock, err := os.OpenFile(dir+"/"+lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	pause := retry.Backoff{First: time.Millisecond, Most: 50 * time.Millisecond}
	for {
		err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() {
				// Close alone does not unlock while a child between fork and exec has a copy of the descriptor.
				_ = unix.Flock(int(lock.Fd()), unix.LOCK_UN)
				_ = lock.Close()
			}, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) {
			return nil, errors.Join(fmt.Errorf("lock %s/%s: %w", dir, lockFile, err), lock.Close())
		}
		<-time.After(pause.Next())
	}
}

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// superviseCommand is the argument that makes this program a supervisor, together with the directory of an instance.
// The supervisor is the parent of the program of this instance. It keeps running when the driver stops, and records
// the exit status.
const superviseCommand = "supervise"

// supervise runs the program of an instance once. The lock excludes a second supervisor. The file begun prevents a
// second start of the program, also after a crash.
func supervise(dir string) error {
	runtime.LockOSThread() // Pdeathsig refers to the thread that starts the program
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the kernel would also close it
	if err := syscall.FcntlFlock(lock.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}); err != nil {
		return nil // another supervisor runs
	}
	r, err := readRecord(dir)
	if err != nil {
		return err
	}
	if statedir.IsDestroyed(r.store().dir, r.Spec.ID) || exists(filepath.Join(dir, "begun")) {
		return nil
	}
	if err := durable.WriteFile(filepath.Join(dir, "begun"), nil, 0o600); err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, "exit.json"), r.runProgram())
}

// runProgram starts the program, forwards signals, and returns the exit status.
func (r *record) runProgram() sdk.Exit {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	program, err := r.program()
	if err == nil {
		err = program.Start()
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, "started"), nil, 0o600)
	}
	if err != nil {
		return sdk.Exit{Code: -1, Message: "it could not be started: " + err.Error(), At: time.Now().UTC()}
	}
	ended := make(chan struct{})
	go func() {
		_ = program.Wait() // ProcessState has the exit status
		close(ended)
	}()
	group := -program.Process.Pid
	for {
		select {
		case s := <-signals:
			switch s {
			case syscall.SIGTERM: // from the driver: stop
				_ = syscall.Kill(group, syscall.SIGTERM) // fails if the program has just exited
			case syscall.SIGINT: // from the driver: kill
				_ = syscall.Kill(group, syscall.SIGKILL)
			}
		case <-time.After(time.Second):
			// Without its record, no driver could list or destroy the instance any more.
			if _, err := os.Stat(filepath.Join(r.dir, "spec.json")); errors.Is(err, fs.ErrNotExist) {
				_ = syscall.Kill(group, syscall.SIGKILL)
			}
		case <-ended:
			_ = syscall.Kill(group, syscall.SIGKILL) // processes that the program has left behind
			status := program.ProcessState.Sys().(syscall.WaitStatus)
			exit := sdk.Exit{Code: program.ProcessState.ExitCode(), Message: program.ProcessState.String(), At: time.Now().UTC()}
			if status.Signaled() {
				exit.Signal = unix.SignalName(status.Signal())
			}
			return exit
		}
	}
}

// program returns the command of an instance, or an error with the code InvalidConfig.
func (r *record) program() (*exec.Cmd, error) {
	var workload struct {
		Args []string `json:"args"`
	}
	if err := sdk.Decode(workloadSchema, r.Spec.Config, &workload); err != nil {
		return nil, err
	}
	ports := map[string]int{}
	env := []string{
		"PATH=" + os.Getenv("PATH"), "INSTAR_INSTANCE=" + r.Spec.ID, "INSTAR_SERVICE=" + r.Spec.Service,
		"INSTAR_REVISION=" + strconv.Itoa(r.Spec.Revision),
	}
	for _, p := range r.Spec.Ports {
		ports[p.Name] = p.Number
		env = append(env, "INSTAR_PORT_"+strings.ReplaceAll(strings.ToUpper(p.Name), "-", "_")+"="+strconv.Itoa(p.Number))
	}
	for n, arg := range workload.Args {
		text, err := sdk.Expand(arg, ports, r.Spec.ID)
		if err = errors.Join(err, fits(text)); err != nil {
			return nil, sdk.InvalidConfig("args["+strconv.Itoa(n)+"]", "%w", err)
		}
		workload.Args[n] = text
	}
	for name, value := range r.Spec.Env {
		text, err := sdk.Expand(value, ports, r.Spec.ID)
		if err = errors.Join(err, fits(name+"="+text)); err != nil {
			return nil, sdk.InvalidConfig("env."+name, "%w", err)
		}
		env = append(env, name+"="+text)
	}
	total := 0
	for _, text := range slices.Concat(workload.Args, env) {
		total += len(text) + 1
	}
	if total > maxTexts {
		return nil, sdk.InvalidConfig("env", "arguments and environment have %d bytes, the limit is %d", total, maxTexts)
	}
	cmd := exec.Command(r.store().artifact(r.Spec.Artifact.Digest), workload.Args...)
	cmd.Dir, cmd.Env = filepath.Join(r.dir, "run"), env
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr // the output file, opened by the driver
	// In its own process group, signals also reach its child processes. The kernel kills the program if the
	// supervisor dies.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return cmd, nil
}

// maxText is the maximum length of an argument or variable in Linux: 32 pages, minus a zero byte.
const maxText = 128<<10 - 1

// maxTexts limits the sum of all arguments and variables. The limit of the kernel depends on the machine and is at
// least this high.
const maxTexts = 1 << 20

// fits returns an error if a text cannot be an argument or a variable.
func fits(text string) error {
	switch {
	case strings.ContainsRune(text, 0):
		return errors.New("a program's arguments and environment cannot hold a zero byte")
	case len(text) > maxText:
		return fmt.Errorf("it has %d bytes, the limit is %d", len(text), maxText)
	}
	return nil
}

// startSupervisor starts the supervisor of an instance. The channel is closed when the supervisor exits.
func startSupervisor(dir string) (<-chan struct{}, error) {
	output, err := os.OpenFile(filepath.Join(dir, "output"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = output.Close() }() // the supervisor has its own copy
	// The program of this process, even if its file has been replaced.
	cmd := exec.Command("/proc/self/exe", superviseCommand, dir)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals to the driver do not reach the supervisor
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	gone := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the files of the instance have the result
		close(gone)
	}()
	return gone, nil
}

// supervisor returns the pid of the supervisor of an instance, or 0 if there is none. It asks the kernel who holds
// the lock.
func supervisor(dir string) (int, error) {
	f, err := os.Open(filepath.Join(dir, "lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // read only
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock); err != nil || lock.Type == syscall.F_UNLCK {
		return 0, err
	}
	return int(lock.Pid), nil
}

// signalSupervisor sends a signal to the supervisor of an instance. It cannot reach another process that has got the
// same pid, because that one does not hold the lock.
func signalSupervisor(dir string, s os.Signal) (alive bool, err error) {
	pid, err := supervisor(dir)
	if err != nil || pid == 0 {
		return false, err
	}
	p, err := os.FindProcess(pid) // refers to this process even if the pid is used again, if the kernel supports that
	if err != nil {
		return false, err
	}
	defer func() { _ = p.Release() }()
	if now, err := supervisor(dir); err != nil || now != pid {
		return now != 0, err
	}
	if err := p.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return true, err
	}
	return true, nil
}

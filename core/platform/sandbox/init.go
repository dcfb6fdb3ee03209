package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// launch is the argument of process 1.
type launch struct {
	Command
	Dir string
}

// runInit is process 1 of a sandbox. When it ends, the kernel kills all others.
func runInit(argument string) error {
	var l launch
	if err := json.Unmarshal([]byte(argument), &l); err != nil {
		return err
	}
	if os.Getpid() != 1 {
		return errors.New("this process has no namespaces of its own")
	}
	unix.Umask(0o022)

	runtime.LockOSThread() // the cgroup namespace and the capabilities belong to the thread that starts the command
	if err := enterGroups(l.Dir); err != nil {
		return err
	}
	for _, step := range []func() error{keepFiles, l.enterRoot, raiseLoopback, restrict} {
		if err := step(); err != nil {
			return err
		}
	}

	files := []*os.File{os.Stdin, os.Stdout, os.Stderr}
	command, err := os.StartProcess(l.Args[0], l.Args, &os.ProcAttr{Env: l.Env, Files: files})
	if err != nil {
		return err
	}
	return reapUntil(command.Pid)
}

// keepFiles keeps the command from inheriting open files of the machine, such as its namespaces.
func keepFiles() error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		if fd, _ := strconv.Atoi(entry.Name()); fd > unix.Stderr {
			unix.CloseOnExec(fd)
		}
	}
	return err
}

func raiseLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()

	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}

// restrict protects the clock and the hardware, which have no namespace. If the machine lacks memory, the sandbox is
// killed first.
func restrict() error {
	for _, capability := range []uintptr{unix.CAP_SYS_TIME, unix.CAP_SYS_RAWIO} {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil {
			return fmt.Errorf("drop a capability: %w", err)
		}
	}
	return set("/proc/self", "oom_score_adj", "1000")
}

// reapUntil collects ended processes until the command is among them.
func reapUntil(command int) error {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return err
		case pid != command:
		case status.Signaled():
			return fmt.Errorf("the command was ended by %s", unix.SignalName(status.Signal()))
		case status.ExitStatus() != 0:
			return fmt.Errorf("the command exited with status %d", status.ExitStatus())
		default:
			return nil
		}
	}
}

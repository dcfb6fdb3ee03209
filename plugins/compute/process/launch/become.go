package launch

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxFiles is the limit of open files for a workload, if the machine allows it.
	maxFiles = 65536
	// busyTimeout is how long an exec is retried while the program's file is open for writing. A concurrent fork of the
	// driver may keep a newly unpacked file open for a moment.
	busyTimeout = 2 * time.Second
)

// runWorkload connects the output and executes the workload. It returns only after an error.
func runWorkload(p Plan) *StageError {
	if !p.Terminal {
		if f := openOutput(p); f != nil {
			return f
		}
	}
	return isolateAndExecute(p)
}

func isolateAndExecute(p Plan) *StageError {
	if f := enterGroups(p); f != nil {
		return f
	}
	crash("grouped")
	if p.View != nil {
		if err := p.View.enter(); err != nil {
			return fail(StepView, "create the instance's mount namespace", err)
		}
	}
	if f := setLimits(); f != nil {
		return f
	}
	if f := changeUser(p); f != nil {
		return f
	}
	if err := os.Chdir(p.Dir); err != nil {
		return fail(StepDir, "enter the working directory", err)
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fail(StepLimit, "set no_new_privs", err)
	}
	crash("confined")
	return execute(p)
}

func enterGroups(p Plan) *StageError {
	groups := p.Limits
	if p.Group != "" && len(os.Args) == 1 { // otherwise argGrouped: it was started there
		groups = append([]string{p.Group}, groups...)
	}
	for _, group := range groups {
		if err := os.WriteFile(group, []byte("0"), 0); err != nil {
			return fail(StepGroup, "enter control group "+group, err)
		}
	}
	return nil
}

// keepReaders is the first descriptor that keeps the workload's output pipes open for reading. Otherwise SIGPIPE would
// end the workload if it wrote while neither the driver nor the collector had the pipes open. Programs and shells do
// not use such high numbers.
const keepReaders = 250

// openOutput opens the output pipes as standard output and error. Plans of earlier versions have log files instead.
func openOutput(p Plan) *StageError {
	for fd, path := range map[int]string{1: p.Stdout, 2: p.Stderr} {
		if err := errors.Join(keepReader(path, keepReaders+fd), openStream(path, fd, p.GID)); err != nil {
			return fail(StepLogs, "set up the output", err)
		}
	}
	return nil
}

func keepReader(path string, as int) error {
	var st unix.Stat_t
	if unix.Stat(path, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
		return openAs(path, unix.O_RDONLY|unix.O_NONBLOCK, as)
	}
	return nil // a log file, which may not exist yet
}

func openStream(path string, as int, gid *int) error {
	if err := openAs(path, unix.O_WRONLY|unix.O_CREAT|unix.O_APPEND, as); err != nil || gid == nil {
		return err
	}
	// Programs may open this file again as /dev/stdout.
	return errors.Join(unix.Fchown(as, os.Getuid(), *gid), unix.Fchmod(as, 0o620))
}

// openAs opens a file as a certain descriptor that the workload inherits. It does not use package os, which would make
// a pipe non-blocking.
func openAs(path string, flags, as int) error {
	fd, err := unix.Open(path, flags|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return &os.PathError{Op: "open", Path: path, Err: err}
	}
	return errors.Join(unix.Dup3(fd, as, 0), unix.Close(fd))
}

// setLimits sets the same limits for every workload: no core dumps, because they may contain secrets; enough open
// files; the default OOM score instead of the daemon's; and no ignored signals.
func setLimits() *StageError {
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil {
		return fail(StepLimit, "forbid core dumps", err)
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return fail(StepLimit, "read the limit of open files", err)
	}
	files.Cur = min(maxFiles, files.Max)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return fail(StepLimit, "set the limit of open files", err)
	}
	// Only privileged processes can lower it. Otherwise it does not change.
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0); err != nil && !errors.Is(err, os.ErrPermission) {
		return fail(StepLimit, "set oom_score_adj", err)
	}
	unix.Umask(0o022)
	// Exec resets handled signals to their default action, but keeps ignored signals ignored.
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGPIPE)
	return nil
}

// changeUser drops the driver's privileges. The saved user id stays root until exec, so that the stage can still remove
// its marker if exec fails. Exec replaces the saved user id and drops all capabilities.
func changeUser(p Plan) *StageError {
	if p.UID == nil || p.GID == nil {
		return nil
	}
	// Exec would keep ambient capabilities.
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fail(StepUser, "clear the ambient capabilities", err)
	}
	if err := syscall.Setgroups([]int{*p.GID}); err != nil && !groupsAreFixed() {
		return fail(StepUser, "give up the driver's groups", err)
	}
	if err := syscall.Setresgid(*p.GID, *p.GID, *p.GID); err != nil {
		return fail(StepUser, fmt.Sprintf("change to group %d", *p.GID), err)
	}
	if err := syscall.Setresuid(*p.UID, *p.UID, 0); err != nil {
		return fail(StepUser, fmt.Sprintf("change to user %d", *p.UID), err)
	}
	return nil
}

// groupsAreFixed reports whether the process is in the user namespace of an unprivileged user, where it cannot change
// its groups.
func groupsAreFixed() bool {
	data, err := os.ReadFile("/proc/self/setgroups")
	return err == nil && strings.TrimSpace(string(data)) == "deny"
}

func execute(p Plan) *StageError {
	for deadline := time.Now().Add(busyTimeout); ; <-time.After(5 * time.Millisecond) {
		err := syscall.Exec(p.Path, p.Args, p.Env)
		if !errors.Is(err, syscall.ETXTBSY) || time.Now().After(deadline) {
			return fail(StepExec, "execute "+p.Path, err)
		}
	}
}

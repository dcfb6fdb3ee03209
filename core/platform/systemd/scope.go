// Package systemd has what instard does as a service of systemd: it keeps drivers and instances outside the service's
// control group, reports when it is ready, and gives its log lines priorities. Without systemd it does nothing.
package systemd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
)

const (
	scopeDir = cgroup.Mount + "/" + cgroup.Slice + "/" + cgroup.Scope
	// driversDir has all processes except instances. A group with limits below it cannot have processes itself.
	driversDir = scopeDir + "/drivers"
	// callTimeout is for one request to systemd.
	callTimeout = 20 * time.Second
)

// scopeLock lets one goroutine at a time create the scope.
var scopeLock sync.Mutex

// ownService returns the directories of the control groups of this process and of its service. It returns false unless
// the process runs as root, is the main process of a service of the system, and the machine has only cgroup v2.
func ownService() (own, service string, ok bool) {
	if !isMainProcess() || !isUnified() {
		return "", "", false
	}
	membership, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", false
	}
	own, service, ok = serviceOf(string(membership))
	return cgroup.Mount + own, cgroup.Mount + service, ok
}

func isUnified() bool {
	_, err := os.Stat(cgroup.Mount + "/cgroup.controllers")
	return err == nil
}

// serviceOf reads /proc/PID/cgroup. The groups of a user's manager belong to no service of the system.
func serviceOf(membership string) (own, service string, ok bool) {
	for line := range strings.Lines(membership) {
		own, ok = strings.CutPrefix(strings.TrimSpace(line), "0::")
		if ok {
			break
		}
	}
	before, _, found := strings.Cut(own+"/", ".service/")
	if !ok || !found || strings.HasPrefix(filepath.Base(before), "user@") {
		return "", "", false
	}
	return own, before + ".service", true
}

// Release moves a child that leads a session, with the processes of that session, from instard's service to the scope.
// If that fails, they work where they are, and the next start of instard tries again.
func Release(leader int, logger hclog.Logger) {
	own, service, ok := ownService()
	if !ok {
		return
	}
	err := withScope(service, func() error {
		return cgroup.MoveProcesses(own, driversDir, func(pid int) bool {
			session, err := unix.Getsid(pid)
			return err == nil && session == leader
		})
	})
	if err != nil {
		logger.Warn("cannot move a process to "+cgroup.Scope+"; it stays in the service of instard",
			"pid", leader, "error", err)
	}
}

// Prepare moves what an earlier instard has left in the service to the scope, and gives the scope the service's limits.
// The daemon calls it before it starts any process.
func Prepare(logger hclog.Logger) {
	_, service, ok := ownService()
	if !ok {
		return
	}
	if err := releaseAll(service); err != nil {
		logger.Warn("cannot move drivers and instances to "+cgroup.Scope+"; they stay in the service of instard",
			"error", err)
	}
	if limits := limitsOf(service).set(); len(limits) > 0 {
		logger.Warn("the limits of the service apply once to instard, and once more to all drivers and instances. "+
			"To limit only those, remove the limits from the service and run: systemctl set-property "+cgroup.Slice+" "+
			strings.Join(limits, " "),
			"service", filepath.Base(service))
	}
}

// ErrRunning means that ReleaseStopped has done nothing, because the service runs.
var ErrRunning = errors.New("the service is running: stop it first (drivers and instances keep running)")

// ReleaseStopped moves all processes of a stopped service to the scope. systemd 258 and later cannot start the service
// before.
func ReleaseStopped(ctx context.Context, unit string) error {
	out, err := systemctl(ctx, "show", "--property=LoadState,MainPID,ControlGroup", "--", unit)
	if err != nil {
		return err
	}
	properties := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	switch {
	case properties["LoadState"] != "loaded" || properties["MainPID"] == "":
		return fmt.Errorf("systemd has no service named %q", unit)
	case properties["MainPID"] != "0":
		return ErrRunning
	case properties["ControlGroup"] == "" || !isUnified():
		return nil
	}
	return releaseAll(cgroup.Mount + properties["ControlGroup"])
}

// releaseAll moves all processes of a service to the scope, except this one.
func releaseAll(service string) error {
	return withScope(service, func() error {
		if err := copyLimits(service); err != nil {
			return err
		}
		if err := cgroup.MoveInstances(service); err != nil {
			return err
		}
		entries, err := os.ReadDir(service)
		if errors.Is(err, os.ErrNotExist) {
			return nil // systemd removes the group of a stopped service when it becomes empty
		}
		errs := []error{err, cgroup.DisableControllers(service)}
		groups := []string{service}
		for _, entry := range entries {
			if entry.IsDir() && entry.Name() != ".control" { // that has systemd's own commands, such as ExecStartPost=
				groups = append(groups, filepath.Join(service, entry.Name()))
			}
		}
		for _, group := range groups {
			errs = append(errs, cgroup.MoveProcesses(group, driversDir, func(pid int) bool { return pid != os.Getpid() }))
		}
		return errors.Join(errs...)
	})
}

// anchor is the input of a `cat` in the scope. systemd removes a scope without processes, so cat keeps it until this
// process ends, or an operator stops the scope.
var anchor *os.File

// withScope calls do while the scope exists. A new scope gets the limits of the service.
func withScope(service string, do func() error) error {
	scopeLock.Lock()
	defer scopeLock.Unlock()
	if isPopulated() {
		return errors.Join(os.MkdirAll(driversDir, 0o755), do())
	}
	if err := startScope(); err != nil {
		return err
	}
	return errors.Join(copyLimits(service), do())
}

func isPopulated() bool {
	events, err := os.ReadFile(scopeDir + "/cgroup.events")
	return err == nil && bytes.Contains(events, []byte("populated 1"))
}

func startScope() error {
	// An empty scope may still be stopping, and then its name is not free.
	_, _ = systemctl(context.Background(), "stop", cgroup.Scope) // fails if there is none
	input, keep, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = input.Close() }() // the child has its own copy
	pid, err := runAnchor(input, keep)
	if err == nil {
		err = os.MkdirAll(driversDir, 0o755)
	}
	if err == nil {
		err = cgroup.MoveProcesses(scopeDir, driversDir, func(p int) bool { return p == pid })
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", cgroup.Scope, err), keep.Close())
	}
	if anchor != nil {
		_ = anchor.Close() // its cat has ended
	}
	anchor = keep
	return nil
}

// runAnchor starts the scope with cat as its first process, and returns when cat has repeated a line.
func runAnchor(input, keep *os.File) (pid int, err error) {
	cmd := exec.Command("systemd-run", "--quiet", "--scope", "--collect", "--unit="+cgroup.Scope, "--slice="+cgroup.Slice,
		"--description=Drivers and instances of instar", "--property=Delegate=yes", "--property=TasksMax=infinity",
		// When the machine stops, the scope ends after the orderly shutdown, and before disks and network.
		"--property=Before=instar-shutdown.service", "--property=After=local-fs.target network.target",
		"--property=TimeoutStopSec=30",
		"cat")
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = "/", input, &stderr
	echo, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if _, err := keep.WriteString("\n"); err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	late := time.AfterFunc(callTimeout, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	if _, err := bufio.NewReader(echo).ReadByte(); err != nil {
		err = errors.Join(err, cmd.Wait())
		return 0, fmt.Errorf("systemd-run: %s: %w", bytes.TrimSpace(stderr.Bytes()), err)
	}
	go func() { _ = cmd.Wait() }()
	return cmd.Process.Pid, nil
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", args[0], err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

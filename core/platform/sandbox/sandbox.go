// Package sandbox runs a command that sees the programs of the machine, but can neither change nor reach anything. It
// guards against accidents, not against a hostile root.
//
// The command has its own namespaces, and only the loopback interface. Its root is an overlay of the machine's with
// memory on top, so writes vanish and the machine's sockets refuse. Only the directory of the sandbox is real. Control
// groups limit it. A program that uses this package must call Main first.
package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The names under which this program starts itself.
const (
	initName    = "instar-sandbox"
	cleanerName = "instar-sandbox-cleaner"
)

// Main does the work of a helper process and exits, if this process is one. Otherwise it returns.
func Main() {
	helper := map[string]func(string) error{initName: runInit, cleanerName: runCleaner}[os.Args[0]]
	if helper == nil || len(os.Args) != 2 {
		return
	}

	if err := helper(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "sandbox:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func helperCommand(ctx context.Context, name, argument string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", argument)
	cmd.Args[0], cmd.Dir, cmd.Env = name, "/", []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// Sandbox is a directory with control groups. They are removed by Close, or when this process ends.
type Sandbox struct {
	Dir string // it has the same path inside

	lock    *os.File
	cleaner *exec.Cmd
	alive   io.Closer // the input of the cleaner
}

// Create makes a sandbox below a directory.
func Create(parent string, limits Limits) (*Sandbox, error) {
	lock, err := makeDir(parent)
	if err != nil {
		return nil, fmt.Errorf("directory of the sandbox: %w", err)
	}
	s := &Sandbox{Dir: lock.Name(), lock: lock}

	if err := s.startCleaner(); err != nil {
		return nil, errors.Join(err, os.Remove(s.Dir), lock.Close())
	}
	if err := createGroups(s.Dir, limits); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot limit the sandbox: %w", err), s.Close())
	}
	return s, nil
}

func (s *Sandbox) startCleaner() (err error) {
	s.cleaner = helperCommand(context.Background(), cleanerName, s.Dir)
	s.cleaner.ExtraFiles = []*os.File{s.lock}
	s.alive, err = s.cleaner.StdinPipe()
	if err != nil {
		return err
	}
	return s.cleaner.Start()
}

// Close removes the sandbox.
func (s *Sandbox) Close() error {
	err := errors.Join(remove(s.Dir), s.alive.Close())
	_ = s.cleaner.Wait() // nothing was left for it
	return errors.Join(err, s.lock.Close())
}

// Command is what runs in a sandbox.
type Command struct {
	Args []string // the first one is an absolute path
	Env  []string // every user of the machine can read it
	Hide []string // directories that look empty

	Stdin          io.Reader `json:"-"`
	Stdout, Stderr io.Writer `json:"-"`
}

// Run runs a command. When it returns, all processes of the sandbox have ended.
func (s *Sandbox) Run(ctx context.Context, c Command) error {
	argument, err := json.Marshal(launch{Command: c, Dir: s.Dir})
	if err != nil {
		return err
	}
	network, err := os.Open("/proc/self/ns/net")
	if err != nil {
		return err
	}
	defer func() { _ = network.Close() }()
	mounts, err := os.Open("/proc/self/ns/mnt")
	if err != nil {
		return err
	}
	defer func() { _ = mounts.Close() }()

	cmd := helperCommand(ctx, initName, string(argument))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, c.Stderr
	cmd.ExtraFiles, cmd.WaitDelay = []*os.File{network, mounts}, time.Minute
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWIPC |
		unix.CLONE_NEWUTS
	cmd.Cancel = func() error {
		defer thaw(s.Dir)
		return cmd.Process.Kill()
	}

	runtime.LockOSThread() // the signal is sent when the thread ends that has started the command
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// The files of process 1 with the namespaces of the machine.
const (
	outerNetwork = 3
	outerMounts  = 4
)

// Outside returns the words with which root in a sandbox runs a program with the files and the network of the machine.
// It stays within the limits, and ends with the sandbox.
func Outside() ([]string, error) {
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return nil, fmt.Errorf("install util-linux: %w", err)
	}
	file := func(fd int) string { return filepath.Join("/proc/1/fd", fmt.Sprint(fd)) }
	return []string{nsenter, "--net=" + file(outerNetwork), "--mount=" + file(outerMounts), "--"}, nil
}

// IsInside reports whether this process runs in a sandbox.
func IsInside() bool { return strings.HasPrefix(get("/proc/1", "cmdline"), initName+"\x00") }

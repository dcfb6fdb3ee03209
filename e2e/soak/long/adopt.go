package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// adoptFlag is the first argument of this program when it runs as the parent of one job.
const adoptFlag = "-adopt"

// adopting returns a command whose processor time includes that of all its descendants. Drivers and instances outlive
// the daemon that has started them, and the kernel adds the time of a process only to the one that waits for it.
func adopting(ctx context.Context, command ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{adoptFlag}, command...)...)
	cmd.Env = os.Environ()
	return cmd
}

// adoptIfAsked does not return in a process that adopting has started.
func adoptIfAsked() {
	if len(os.Args) < 3 || os.Args[1] != adoptFlag {
		return
	}

	if err := adopt(os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// adopt runs a command, and meanwhile waits for the orphans among its descendants, as init would.
func adopt(command []string) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return err
	}

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), pausesVariable+"=")
	if err := cmd.Start(); err != nil {
		return err
	}

	if os.Getenv(pausesVariable) != "" {
		go pauseAtRandom(cmd.Process)
	}

	var status unix.WaitStatus
	for ended := 0; ended != cmd.Process.Pid; {
		var err error
		ended, err = unix.Wait4(-1, &status, 0, nil)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
	}

	// What the command has killed last may not have been waited for yet.
	for ended := 1; ended > 0; {
		ended, _ = unix.Wait4(-1, nil, unix.WNOHANG, nil) // it fails when no child is left
	}

	if status.Signaled() {
		return fmt.Errorf("signal: %s", status.Signal())
	}
	if status.ExitStatus() != 0 {
		return fmt.Errorf("exit status %d", status.ExitStatus())
	}
	return nil
}

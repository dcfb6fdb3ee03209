package lab

import (
	"context"
	"os"
	"syscall"
)

// Stopped are processes that hang. They are handles, because a process may be replaced, and its id be used again.
type Stopped []*os.Process

// Stop stops the processes of some programs on host i.
func (l *Lab) Stop(ctx context.Context, i int, programs ...string) (Stopped, error) {
	var stopped Stopped
	for _, program := range programs {
		pids, err := l.ProcessesOf(ctx, i, program)
		if err != nil {
			return stopped, err
		}

		for _, pid := range pids {
			process, _ := os.FindProcess(pid) // it fails only on Windows
			if process.Signal(syscall.SIGSTOP) == nil {
				stopped = append(stopped, process)
			}
		}
	}
	return stopped, nil
}

// Continue lets those go on that have not been killed.
func (s Stopped) Continue() {
	for _, process := range s {
		_ = process.Signal(syscall.SIGCONT)
	}
}

package scanner

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// Limits for the memory of the program. Between them it is a quarter of the machine's.
const (
	leastMemory = 512 << 20
	mostMemory  = 4 << 30
)

func memoryLimit() int64 {
	var system unix.Sysinfo_t
	if unix.Sysinfo(&system) != nil {
		return leastMemory
	}
	return min(max(int64(system.Totalram)*int64(system.Unit)/4, leastMemory), mostMemory) // no machine has that much
}

// lowPriority gives a scan a tenth of the CPU time of a service when both need it. With the lowest priority, a scan of
// a second would take minutes on a busy node, and would delay patches.
const lowPriority = 10

// lowerPriority lowers the priority of this thread and its child processes.
func lowerPriority() { _ = unix.Setpriority(unix.PRIO_PROCESS, 0, lowPriority) }

// limitMemory limits the writable memory of a process. The address space is not a useful limit, because Go reserves
// much more than it uses.
func limitMemory(pid int, most int64) {
	_ = unix.Prlimit(pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: uint64(most), Max: uint64(most)}, nil) // it is positive
}

func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

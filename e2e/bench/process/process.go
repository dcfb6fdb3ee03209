// Package process reads the resource usage of processes from /proc.
package process

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of CPU times in /proc. It is 100 Hz on all architectures that instar supports (USER_HZ; see
// proc_pid_stat(5)).
const clockTick = 10 * time.Millisecond

// Usage is the resource usage of a process.
type Usage struct {
	CPU time.Duration // user and system time since its start
	RSS int64         // resident bytes
}

// Read returns the usage of a process.
func Read(pid int) (Usage, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Usage{}, err
	}
	// The second field is the name of the program in parentheses, which can contain any characters.
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	if len(fields) < 22 {
		return Usage{}, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields)+2)
	}
	numbers := make([]int64, 0, 3)
	for _, i := range []int{11, 12, 21} { // utime, stime, rss: fields 14, 15 and 24
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			return Usage{}, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
		numbers = append(numbers, n)
	}
	return Usage{CPU: time.Duration(numbers[0]+numbers[1]) * clockTick, RSS: numbers[2] * int64(os.Getpagesize())}, nil
}

// ReadProgram returns the total usage of the processes that run the binary at path. A driver can have several: that for
// processes collects their output in a second one.
func ReadProgram(path string) (total Usage, err error) {
	pids, err := Of(path)
	if err != nil {
		return Usage{}, err
	}
	if len(pids) == 0 {
		return Usage{}, fmt.Errorf("no process runs %s", path)
	}
	for _, pid := range pids {
		usage, err := Read(pid)
		if err != nil {
			return Usage{}, err
		}
		total.CPU += usage.CPU
		total.RSS += usage.RSS
	}
	return total, nil
}

// Of returns the processes that run the binary at path. Each run of the benchmark has its own path.
func Of(path string) ([]int, error) {
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, link := range links {
		target, err := os.Readlink(link)
		if err != nil || target != path {
			continue // exited in the meantime, or of another user
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(link)))
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

package verify

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Left is a process that the driver has started and that still runs after all checks, when the driver has ended. That
// is correct for a data plane, but not for an instance. The verification does not end it.
type Left struct {
	PID     int    `json:"pid"`
	Command string `json:"command"`
	Check   string `json:"check"` // the check after which it was seen first
}

// String describes the process in one line.
func (l Left) String() string {
	return fmt.Sprintf("left running: process %d, seen since %s: %s", l.PID, l.Check, l.Command)
}

// leftovers are the remaining processes of a verification. Their environment, arguments, working directory or output
// contain the path of its folder, as for every driver and target.
type leftovers struct {
	folder string // its name is unique
	seen   map[string]Left
	checks []string // in the order in which they ran
}

// note remembers the processes that run after a check.
func (l *leftovers) note(check string) {
	l.checks = append(l.checks, check)
	for key, p := range l.running() {
		if _, known := l.seen[key]; !known {
			p.Check = check
			l.seen[key] = p
		}
	}
}

// rest returns the noted processes that still run, in the order of their checks.
func (l *leftovers) rest() []Left {
	var list []Left
	for key := range l.running() {
		if p, known := l.seen[key]; known {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b Left) int {
		return cmp.Or(slices.Index(l.checks, a.Check)-slices.Index(l.checks, b.Check), a.PID-b.PID)
	})
	return list
}

// running returns the current processes of the verification by pid and start time. Without /proc, it finds none.
func (l *leftovers) running() map[string]Left {
	found := map[string]Left{}
	folders, _ := filepath.Glob("/proc/[0-9]*") // fails only for an invalid pattern
	mark := []byte(filepath.Base(l.folder))
	for _, folder := range folders {
		pid, err := strconv.Atoi(filepath.Base(folder))
		if err != nil || pid == os.Getpid() {
			continue
		}
		// A process that cannot be read has ended, or belongs to another user.
		environment, _ := os.ReadFile(filepath.Join(folder, "environ"))
		arguments, _ := os.ReadFile(filepath.Join(folder, "cmdline"))
		traces := [][]byte{environment, arguments}
		for _, link := range []string{"cwd", "fd/1", "fd/2"} {
			path, _ := os.Readlink(filepath.Join(folder, link))
			traces = append(traces, []byte(path))
		}
		if !slices.ContainsFunc(traces, func(trace []byte) bool { return bytes.Contains(trace, mark) }) {
			continue
		}
		if bytes.Contains(environment, []byte("VERIFY_STATE_DIR=")) {
			continue // a background process of a command in the options
		}
		stat, _ := os.ReadFile(filepath.Join(folder, "stat"))
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) < 20 || len(arguments) == 0 {
			continue // it has ended
		}
		command := strings.TrimSpace(strings.ReplaceAll(strings.ToValidUTF8(string(arguments), "\uFFFD"), "\x00", " "))
		if cut := 200; len(command) > cut {
			command = strings.ToValidUTF8(command[:cut], "") + "…"
		}
		found[strconv.Itoa(pid)+" "+string(fields[19])] = Left{PID: pid, Command: command}
	}
	return found
}

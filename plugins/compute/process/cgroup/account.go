package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// CPU returns the CPU time that the group has used since its creation. It works without the cpu controller, too.
func (g Group) CPU() (time.Duration, error) {
	usec, err := g.counter("cpu.stat", "usage_usec")
	return time.Duration(usec) * time.Microsecond, err
}

// Memory returns the used bytes without inactive file cache, which the kernel can free. It needs the memory controller.
func (g Group) Memory() (int64, error) {
	data, err := os.ReadFile(filepath.Join(g.path(), "memory.current"))
	if err != nil {
		return 0, err
	}
	current, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("memory.current of %s: %w", g.dir, err)
	}
	idle, err := g.counter("memory.stat", "inactive_file")
	if err != nil {
		return 0, err
	}
	return max(current-idle, 0), nil
}

// OOMKills returns how many processes of the group the kernel has killed for lack of memory.
func (g Group) OOMKills() (int64, error) {
	if dir := g.legacy["memory"]; dir != "" {
		return counter(filepath.Join(dir, "memory.oom_control"), "oom_kill")
	}
	return g.counter("memory.events", "oom_kill")
}

func (g Group) counter(file, name string) (int64, error) {
	return counter(filepath.Join(g.path(), file), name)
}

// counter reads a value from a file with "name value" lines.
func counter(path, name string) (int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", path, name)
}

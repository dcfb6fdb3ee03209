package machine

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
)

// facts describe the operating system.
type facts struct {
	system, kernel string
	restart        []string
	broken         string
	packages       core.Digest
	status         dpkgStatus
}

// readFacts reads the facts of the machine whose file system is at root. changed: the package databases have changed
// since before was read.
func readFacts(root string, changed bool, before facts, programs ...program) (f facts, err error) {
	f = facts{system: systemName(root), kernel: runningKernel(root), packages: before.packages, status: before.status}
	if changed {
		f.status = readStatus(root)
		f.packages, err = digestOf(root, programs...)
		if err != nil {
			return before, err
		}
	}
	f.broken = describeInterruption(root, f.status.unfinished)
	f.restart = restartReasons(root, f.kernel, &f.status)
	return f, nil
}

// systemName returns the name and version of the distribution.
func systemName(root string) string {
	for _, name := range releaseFiles {
		data, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(data)) {
			if value, is := strings.CutPrefix(strings.TrimSpace(line), "PRETTY_NAME="); is {
				return strings.Trim(value, `"'`)
			}
		}
	}
	return ""
}

// readProc reads a file of /proc below root, or else of the container's own /proc, which shows the same kernel.
func readProc(root, name string) string {
	data, err := os.ReadFile(filepath.Join(root, "proc", name))
	if err != nil {
		data, err = os.ReadFile(filepath.Join("/proc", name))
	}
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

func runningKernel(root string) string { return readProc(root, "sys/kernel/osrelease") }

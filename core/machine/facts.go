package machine

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// readFacts reads the facts of the machine whose file system is at root. changed: the package databases have changed since
// before was read.
func readFacts(root string, changed bool, before facts, programs ...program) (f facts, err error) {
	f = facts{system: systemName(root), kernel: runningKernel(root), packages: before.packages, status: before.status}
	if changed {
		f.status = readStatus(root)
		if f.packages, err = digestOf(root, programs...); err != nil {
			return before, err
		}
	}
	f.broken = f.status.broken()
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

// bootID returns an id that changes with each start of the machine.
func bootID(root string) string { return readProc(root, "sys/kernel/random/boot_id") }

// dpkgStatus is the needed part of dpkg's database.
type dpkgStatus struct {
	versions   map[string]string // of installed kernel images, by package
	unfinished []string          // packages whose installation was interrupted
}

// readStatus reads dpkg's database; empty if there is none.
func readStatus(root string) dpkgStatus {
	out := dpkgStatus{versions: map[string]string{}}
	file, err := os.Open(filepath.Join(root, "var/lib/dpkg/status"))
	if err != nil {
		return out
	}
	defer func() { _ = file.Close() }() // only read
	var name, state string
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Bytes()
		switch {
		case bytes.HasPrefix(line, []byte("Package: ")):
			name = string(line[len("Package: "):])
		case bytes.HasPrefix(line, []byte("Status: ")):
			state = string(line[bytes.LastIndexByte(line, ' ')+1:])
			if slices.Contains([]string{"unpacked", "half-configured", "half-installed"}, state) {
				out.unfinished = append(out.unfinished, name)
			}
		case bytes.HasPrefix(line, []byte("Version: ")) && strings.HasPrefix(name, imagePrefix) && state == "installed":
			out.versions[name] = string(line[len("Version: "):])
		}
	}
	return out
}

// broken describes problems of the installed packages; empty: none are known.
func (s *dpkgStatus) broken() string {
	if len(s.unfinished) == 0 {
		return ""
	}
	return fmt.Sprintf("the installation of %s was interrupted: `dpkg --configure -a` finishes it", listSome(s.unfinished))
}

// listSome returns the first names, and the number of the others.
func listSome(names []string) string {
	const most = 3
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

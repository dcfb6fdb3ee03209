package machine

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/instarhq/instar/sdk/kit/english"
)

// dpkgDir has dpkg's database.
const dpkgDir = "var/lib/dpkg"

// dpkgStatus is the needed part of dpkg's database.
type dpkgStatus struct {
	versions   map[string]string // of installed kernel images, by package
	unfinished []string          // packages whose installation was interrupted
}

// readStatus reads dpkg's database; empty if there is none.
func readStatus(root string) dpkgStatus {
	out := dpkgStatus{versions: map[string]string{}}
	file, err := os.Open(filepath.Join(root, dpkgDir, "status"))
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

// describeInterruption describes an installation that dpkg has not finished; empty: there is none, or it is still
// running.
func describeInterruption(root string, unfinished []string) string {
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(unfinished, readJournal(root)))))
	if len(names) == 0 || isDpkgRunning(root) {
		return ""
	}
	return fmt.Sprintf("the installation of %s was interrupted: `dpkg --configure -a` finishes it", english.Some(names, 3))
}

// readJournal returns the packages in dpkg's journal. dpkg moves the journal into its database when it ends, so after a
// kill or a loss of power the database does not show the interruption.
func readJournal(root string) (names []string) {
	files, _ := filepath.Glob(filepath.Join(root, dpkgDir, "updates", "[0-9]*")) // the pattern is valid
	for _, file := range files {
		data, _ := os.ReadFile(file) // dpkg may have removed it
		for line := range strings.Lines(string(data)) {
			if name, is := strings.CutPrefix(line, "Package: "); is {
				names = append(names, strings.TrimSpace(name))
			}
		}
	}
	return names
}

// isDpkgRunning reports whether dpkg, or a program such as apt that calls it, has locked the database.
func isDpkgRunning(root string) bool {
	return slices.ContainsFunc([]string{"lock-frontend", "lock"}, func(name string) bool {
		file, err := os.Open(filepath.Join(root, dpkgDir, name))
		if err != nil {
			return false
		}
		defer func() { _ = file.Close() }() // only read
		holder := syscall.Flock_t{Type: syscall.F_WRLCK}
		return syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &holder) == nil && holder.Type != syscall.F_UNLCK
	})
}

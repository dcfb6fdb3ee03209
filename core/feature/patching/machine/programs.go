package machine

import (
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// programsDir is the directory of instar's own programs in the SBOM of a machine.
const programsDir = "instar"

// program is one of instar's own programs. Package databases do not list the Go modules in it, so the scanner reads the
// file.
type program struct {
	name, path string
	build      string // the version of Go and the modules
}

// ownPrograms returns this program and the other programs of instar in its directory.
func ownPrograms() []program {
	self, err := os.Executable()
	if err != nil {
		return nil
	}
	return programsBeside(self)
}

// programsBeside returns the Go programs in the directory of self whose names begin with "instar". For self it returns
// the running version, which is older than the file between an upgrade and the restart.
func programsBeside(self string) (programs []program) {
	entries, _ := os.ReadDir(filepath.Dir(self)) // after an error it has those that were read
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "instar") {
			continue
		}
		path := filepath.Join(filepath.Dir(self), entry.Name())
		if path == self {
			path = "/proc/self/exe"
		}
		if file, err := os.Stat(path); err != nil || !file.Mode().IsRegular() {
			continue
		}
		if info, err := buildinfo.ReadFile(path); err == nil {
			programs = append(programs, program{name: entry.Name(), path: path, build: info.String()})
		}
	}
	return programs
}

// copy adds the build information of the program to a digest, which is much faster than its content. If into is not
// empty, it also copies the program below that directory.
func (p *program) copy(into string, sum io.Writer) error {
	_, _ = fmt.Fprintln(sum, p.name, p.build) // it cannot fail
	if into == "" {
		return nil
	}
	return copyFile(p.path, into, filepath.Join(programsDir, p.name), io.Discard)
}

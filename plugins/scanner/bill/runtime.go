package bill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/scan"
)

// runtime are the paths that syft skips silently, because it expects only devices and locks there.
var runtime = []string{"/dev", "/run", "/sys", "/proc", "/var/run", "/var/lock"}

func isRuntime(path string) bool {
	return slices.ContainsFunc(runtime, func(place string) bool {
		return path == place || strings.HasPrefix(path, place+"/")
	})
}

// outsideRuntime returns a path at which syft can read an artifact, and a function that removes the copy, if it made
// one. It copies a directory below runtime. For archives, it makes sure that temporary files are outside of runtime.
func outsideRuntime(kind scan.Kind, path string) (readable string, done func(), err error) {
	done = func() {}
	if at, err := filepath.EvalSymlinks(os.TempDir()); err == nil && isRuntime(at) {
		if err := os.Setenv("TMPDIR", "/var/tmp"); err != nil {
			return "", done, err
		}
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return "", done, err
	}
	at, err := filepath.EvalSymlinks(path)
	if err != nil || !isDirectory(kind) || !isRuntime(at) {
		return path, done, err
	}
	copied, err := os.MkdirTemp("", "instar-scanner-")
	if err != nil {
		return "", done, err
	}
	if err := os.CopyFS(copied, os.DirFS(at)); err != nil {
		return "", done, errors.Join(fmt.Errorf("copy %s to a readable path: %w", path, err), os.RemoveAll(copied))
	}
	return copied, func() { os.RemoveAll(copied) }, nil //nolint:errcheck // it is in a temporary folder
}

package nodeconfig

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// CheckPath refuses a path that is written for a shell: a directory called ~ would be made. One that is there is
// meant. name is what the path was given as.
func CheckPath(name, path string) error {
	shell := spec.ShellDirectory(path)
	if shell == "" {
		return nil
	}
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	whole := "/var/lib/instar"
	if home, err := os.UserHomeDir(); err == nil && (shell == "~" || strings.Trim(shell, "${}") == "HOME") {
		whole = filepath.Join(home, strings.TrimPrefix(path, shell))
	}
	return core.Errorf(core.CodeInvalid, "%s %q is written for a shell, which would put a directory in the place of %s",
		name, path, shell).
		WithHint("write the whole path, as in %s", whole)
}

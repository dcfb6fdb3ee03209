package nodefile

import (
	"os"
	"path/filepath"
)

// Contains reports whether a path is a directory, or is below it. It compares only the names, so the caller must have
// resolved the links of both.
func Contains(dir, path string) bool {
	inside, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(inside)
}

// ContainsOnDisk is Contains for paths that may lead through links and bind mounts. Of a directory that does not
// exist, only the name is compared. An empty path is in no directory.
func ContainsOnDisk(dir, path string) bool {
	if dir == "" || path == "" {
		return false
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}

	top, err := os.Stat(dir)
	if err != nil {
		return Contains(dir, path)
	}

	// A bind mount has another name, but the same inode.
	for at := filepath.Clean(path); ; at = filepath.Dir(at) {
		if info, err := os.Stat(at); err == nil && os.SameFile(top, info) {
			return true
		}
		if at == filepath.Dir(at) {
			return false
		}
	}
}

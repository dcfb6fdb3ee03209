// Package localdisk gives the converter of compose files the files of this machine. Only the client may import it: the
// leader converts the files of a commit, which must not reach the leader's own.
package localdisk

import (
	"archive/tar"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/instarhq/instar/sdk/textfile"
)

// Disk implements compose.Disk.
type Disk struct{}

// Mode returns the type and the permissions of a file. It follows symbolic links.
func (Disk) Mode(name string) (fs.FileMode, error) {
	info, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Mode(), nil
}

// Owner returns the user and the group of a file. Only those of Linux can be the same on a node.
func (Disk) Owner(name string) (uid, gid int, isKnown bool) {
	info, err := os.Stat(name)
	if err != nil || runtime.GOOS != "linux" {
		return 0, 0, false
	}
	header, err := tar.FileInfoHeader(info, "") // it has the owner, and compiles for every system
	if err != nil {
		return 0, 0, false
	}
	return header.Uid, header.Gid, true
}

// ReadFile returns a file of at most limit bytes.
func (Disk) ReadFile(name string, limit int64) ([]byte, error) {
	return textfile.ReadBytes(name, limit)
}

// List returns the sorted names in a directory.
func (Disk) List(dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Abs returns a name as an absolute path.
func (Disk) Abs(name string) (string, error) { return filepath.Abs(name) }

// Home returns the directory that ~ stands for.
func (Disk) Home() (string, error) { return os.UserHomeDir() }

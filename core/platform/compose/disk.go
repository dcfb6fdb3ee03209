package compose

import (
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk/textfile"
)

// Disk has the files of a project: those of the client's machine (localdisk), or those of a commit (Checkout). The
// converter reads nothing in another way.
type Disk interface {
	// Mode returns the type and the permissions of a file. It follows symbolic links.
	Mode(name string) (fs.FileMode, error)
	// Owner returns the user and the group of a file, if they mean something on a node.
	Owner(name string) (uid, gid int, isKnown bool)
	// ReadFile refuses a file with more than limit bytes.
	ReadFile(name string, limit int64) ([]byte, error)
	// List returns the sorted names in a directory.
	List(dir string) ([]string, error)
	Abs(name string) (string, error)
	// Home returns the directory that ~ stands for.
	Home() (string, error)
}

// disk has the ways in which the converter reads a Disk.
type disk struct{ Disk }

func (d disk) isFile(name string) bool {
	mode, err := d.Mode(name)
	return err == nil && mode.IsRegular()
}

// readText returns a text file in UTF-8, with the line ends of Unix. The result is never nil, because compose-go reads
// a file without content from the machine.
func (d disk) readText(file string) ([]byte, error) {
	data, err := d.ReadFile(file, textfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, textfile.Problem(file, err)
	}
	return append([]byte{}, textfile.Lines(text)...), nil
}

// readSmall returns the content of a file that fits into a config, or nothing.
func (d disk) readSmall(file string) string {
	if !d.isFile(file) {
		return ""
	}
	data, err := d.ReadFile(file, maxConfig)
	if err != nil {
		return ""
	}
	return string(data)
}

// joinPath returns a path of a compose file as seen from the working directory.
func (d disk) joinPath(dir, name string) string {
	if home, err := d.Home(); err == nil && isInHome(name) {
		return filepath.Join(home, name[1:])
	}
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

func isInHome(name string) bool { return strings.HasPrefix(name+"/", "~/") }

// relativePath returns a file as seen from a directory, or else its absolute path.
func (d disk) relativePath(dir, file string) string {
	dir, _ = d.Abs(dir) // the loader has got the working directory
	file, _ = d.Abs(file)
	relative, err := filepath.Rel(dir, file)
	if err != nil {
		return file
	}
	return filepath.ToSlash(relative)
}

package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// systemDirs have the installed programs and their configuration, or belong to the sandbox.
var systemDirs = []string{
	"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/etc", "/opt", "/nix", "/gnu", "/snap",
	"/var/lib/ca-certificates", "/proc", "/sys", "/dev", "/run",
}

// varLevels is how many levels of /var keep their directories. Packages expect their own, such as /var/lib/nginx/body.
const varLevels = 3

var errOutside = errors.New("files are concealed only in a sandbox")

// ConcealAll makes all directories of this sandbox empty, except those of the system and some more paths.
func ConcealAll(except []string) error {
	if !IsInside() {
		return errOutside
	}
	entries, err := os.ReadDir("/")
	if err != nil {
		return err
	}

	kept := withTargets(slices.Concat(systemDirs, except))
	for _, entry := range entries {
		dir, levels := "/"+entry.Name(), 0
		if !entry.IsDir() || slices.Contains(kept, dir) {
			continue
		}
		if dir == "/var" {
			levels = varLevels
		}
		if err := cover(dir, levels, kept); err != nil {
			return fmt.Errorf("conceal %s: %w", dir, err)
		}
	}
	return nil
}

// Conceal makes one directory or file of this sandbox empty, except some paths in it. It ignores one that does not
// exist, and a whole directory of the system.
func Conceal(path string, except []string) error {
	if !IsInside() {
		return errOutside
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil //nolint:nilerr // no program can open it, either
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}

	kept := withTargets(slices.Concat(systemDirs, except))
	switch {
	case path == "/" || slices.Contains(kept, path):
		return nil
	case info.IsDir():
		return cover(path, 0, kept)
	}
	return unix.Mount(os.DevNull, path, "", unix.MS_BIND, "")
}

// Installation returns the paths that the programs in a directory need. Data may be beside them.
func Installation(bin string) (paths []string) {
	for _, name := range []string{filepath.Base(bin), "bin", "sbin", "lib", "lib64", "libexec", "pyvenv.cfg"} {
		paths = append(paths, filepath.Join(filepath.Dir(bin), name))
	}
	return paths
}

// withTargets returns the paths that exist, each also without symbolic links.
func withTargets(paths []string) (all []string) {
	for _, path := range paths {
		target, err := filepath.EvalSymlinks(path)
		if err == nil {
			all = append(all, filepath.Clean(path), target)
		}
	}
	return all
}

// cover replaces a directory in one step, so that running programs never miss what is kept.
func cover(dir string, levels int, kept []string) error {
	staging, err := os.MkdirTemp("/run", "cover-")
	if err != nil {
		return err
	}
	empty := filepath.Join(staging, "top")
	if err := mirror(dir, empty, levels, kept); err != nil {
		return err
	}
	return mount(empty, dir, "", unix.MS_BIND|unix.MS_REC, "")
}

// mirror creates a directory like another one. It gets the kept paths, and some levels of directories and links.
func mirror(from, to string, levels int, kept []string) error {
	if err := copyDir(from, to); err != nil {
		return err
	}
	hasKept := func(dir string) bool {
		return slices.ContainsFunc(kept, func(path string) bool { return strings.HasPrefix(path+"/", dir+"/") })
	}
	if from == "/var/tmp" {
		levels = 0
	}
	if levels <= 0 && !hasKept(from) {
		return nil
	}

	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source, target := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		switch {
		case entry.Type() == fs.ModeSymlink: // it may be on the way to a kept path
			err = copyLink(source, target)
		case slices.Contains(kept, source):
			err = show(source, target, entry.IsDir())
		case entry.IsDir() && (levels > 0 || hasKept(source)):
			err = mirror(source, target, levels-1, kept)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the machine goes on deleting files
			return err
		}
	}
	return nil
}

func copyLink(from, to string) error {
	target, err := os.Readlink(from)
	if err != nil {
		return err
	}
	return os.Symlink(target, to)
}

func show(from, to string, isDir bool) error {
	if isDir {
		return mount(from, to, "", unix.MS_BIND|unix.MS_REC, "")
	}
	if err := os.WriteFile(to, nil, 0o600); err != nil {
		return err
	}
	return unix.Mount(from, to, "", unix.MS_BIND, "")
}

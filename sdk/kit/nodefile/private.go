package nodefile

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// privateFiles recognizes the files of private directories under all their paths.
type privateFiles struct {
	dirs  []string          // their paths without links
	names []string          // dirs, and the paths where other mounts show the same files
	links map[file]struct{} // files in dirs with more than one hard link; nil until needed
}

// file identifies a file independent of its path.
type file struct{ device, inode uint64 }

func fileOf(info fs.FileInfo) (_ file, links uint64) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return file{}, 1
	}
	return file{st.Dev, st.Ino}, uint64(st.Nlink) //nolint:unconvert // it is smaller on some architectures
}

func findPrivate(dirs []string) (privateFiles, error) {
	var h privateFiles
	mounts, err := readMounts()
	if err != nil {
		return h, err
	}
	for _, dir := range dirs {
		opened, err := os.OpenFile(dir, unix.O_PATH|unix.O_DIRECTORY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return h, err
		}
		place, err := os.Readlink(handle(opened))
		if err == nil {
			h.dirs, h.names = append(h.dirs, place), append(h.names, place)
			var names []string
			names, err = mounts.namesOf(opened, place)
			h.names = append(h.names, names...)
		}
		if err := errors.Join(err, opened.Close()); err != nil {
			return h, fmt.Errorf("find the mounts of %s: %w", dir, err)
		}
	}
	return h, nil
}

// contains reports whether a file is private. place is its path without links.
func (h *privateFiles) contains(place string, info fs.FileInfo) (bool, error) {
	if h.covers(place) {
		return true, nil
	}
	is, links := fileOf(info)
	if len(h.names) == 0 || links < 2 || !info.Mode().IsRegular() {
		return false, nil
	}
	if h.links == nil {
		if err := h.findLinks(); err != nil {
			return false, err
		}
	}
	_, linked := h.links[is]
	return linked, nil
}

// covers reports whether a path is in a private directory.
func (h *privateFiles) covers(place string) bool {
	return slices.ContainsFunc(h.names, func(name string) bool { return Contains(name, place) })
}

// findLinks finds the private files that have several hard links.
func (h *privateFiles) findLinks() error {
	h.links = map[file]struct{}{}
	for _, dir := range h.dirs {
		err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // it has just been deleted
			}
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			info, err := entry.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			if is, links := fileOf(info); links > 1 {
				h.links[is] = struct{}{}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("look for hard links: %w", err)
		}
	}
	return nil
}

// mount is a line of mountinfo.
type mount struct {
	id     string
	system string // major:minor
	root   string // path of the mounted directory in its file system
	at     string // mount point
}

type mounts []mount

func readMounts() (_ mounts, err error) {
	table, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, table.Close()) }()
	var all mounts
	lines := bufio.NewScanner(table)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if f := strings.Fields(lines.Text()); len(f) > 4 {
			all = append(all, mount{id: f[0], system: f[2], root: unescape(f[3]), at: unescape(f[4])})
		}
	}
	return all, lines.Err()
}

// unescape replaces the octal codes that the kernel writes for blanks and backslashes.
func unescape(text string) string {
	for i := strings.IndexByte(text, '\\'); i >= 0 && i+3 < len(text); {
		if code, err := strconv.ParseUint(text[i+1:i+4], 8, 8); err == nil {
			text = text[:i] + string([]byte{byte(code)}) + text[i+4:]
		}
		next := strings.IndexByte(text[i+1:], '\\')
		if next < 0 {
			break
		}
		i += 1 + next
	}
	return text
}

// namesOf returns the paths where other mounts show a directory, or a part of it.
func (m mounts) namesOf(dir *os.File, place string) ([]string, error) {
	id, err := mountOf(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, own := range m {
		if own.id != id {
			continue
		}
		inside, err := filepath.Rel(own.at, place)
		if err != nil {
			return nil, err
		}
		path := filepath.Join(own.root, inside) // in the file system
		for _, other := range m {
			switch {
			case other.system != own.system || other.id == id:
			case Contains(path, other.root):
				names = append(names, other.at)
			case Contains(other.root, path):
				below, err := filepath.Rel(other.root, path)
				if err != nil {
					return nil, err
				}
				names = append(names, filepath.Join(other.at, below))
			}
		}
	}
	return names, nil
}

// mountOf returns the id of the mount of an open file.
func mountOf(opened *os.File) (string, error) {
	data, err := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(int(opened.Fd())))
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(data)) {
		if id, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			return strings.TrimSpace(id), nil
		}
	}
	return "", errors.New("/proc/self/fdinfo has no mnt_id")
}

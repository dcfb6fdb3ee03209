package volumedirtest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// T is the part of testing.TB that properties have, too.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Must ends the test after an error.
func Must(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// RequireEqual ends the test unless a copy has everything of its source, and nothing else. Sockets do not count.
func RequireEqual(t T, source, copied string) {
	t.Helper()
	want, got := describe(t, source), describe(t, copied)
	var differences []string
	for _, line := range want {
		if !slices.Contains(got, line) {
			differences = append(differences, "source: "+line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			differences = append(differences, "copy:   "+line)
		}
	}
	if differences != nil {
		t.Fatalf("the copy differs:\n%s", strings.Join(differences, "\n"))
	}
}

// describe returns a line for each entry of a tree.
func describe(t T, dir string) (lines []string) {
	t.Helper()
	first := map[uint64]string{}
	Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSocket {
			return err
		}
		var stat syscall.Stat_t
		Must(t, syscall.Lstat(path, &stat))
		name, content := strings.TrimPrefix(path, dir), ""
		switch entry.Type() {
		case 0:
			data, err := os.ReadFile(path)
			Must(t, err)
			if first[stat.Ino] == "" {
				first[stat.Ino] = name
			}
			content = fmt.Sprintf("%d bytes %.6x, first name %q", len(data), sha256.Sum256(data), first[stat.Ino])
			if stat.Size >= holeSize && stat.Blocks*512 > holeSize/2 {
				content += ", no hole"
			}
		case fs.ModeSymlink:
			content, err = os.Readlink(path)
			Must(t, err)
		}
		lines = append(lines, fmt.Sprintf("%q %o %d:%d at %d %s %q", name, stat.Mode, stat.Uid, stat.Gid,
			stat.Mtim.Nano(), content, attributes(t, path)))
		return nil
	}))
	return lines
}

func attributes(t T, path string) (all []string) {
	t.Helper()
	buffer := make([]byte, 4096)
	n, err := unix.Llistxattr(path, buffer)
	Must(t, err)
	for _, name := range strings.FieldsFunc(string(buffer[:n]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Lgetxattr(path, name, buffer)
		Must(t, err)
		all = append(all, name+"="+string(buffer[:n]))
	}
	slices.Sort(all)
	return all
}

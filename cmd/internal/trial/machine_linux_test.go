package trial

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
)

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMachine returns a machine with the file "old", and a trial of the file "new".
func newMachine(t *testing.T, mode fs.FileMode) (Machine, Trial) {
	dir := t.TempDir()
	m := Machine{
		Config: filepath.Join(dir, "instard.hcl"), Guard: func(string) error { return nil },
		Restart: func() error { return nil },
	}
	failOn(t, errors.Join(os.WriteFile(m.Config, []byte("old"), mode), os.Chmod(m.Config, mode)))

	request := Request{ID: "a", Change: Change{Run: "1", Before: []byte("old")}, After: []byte("new"), Timeout: time.Hour}
	return m, Trial{Request: request, DataDir: dir}
}

// setImmutable does what chattr +i and chattr -i do.
func setImmutable(path string, isImmutable bool) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()

	const immutable = 0x10
	flags, err := unix.IoctlGetUint32(int(file.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return err
	}
	flags &^= immutable
	if isImmutable {
		flags |= immutable
	}
	return unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, int(flags))
}

func protect(t *testing.T, path string) {
	need.Root(t)
	if err := setImmutable(path, true); err != nil {
		t.Fatalf("the file system of TMPDIR cannot protect a file: %v", err)
	}
	t.Cleanup(func() { failOn(t, setImmutable(path, false)) })
}

func TestATrialOfAProtectedFileEnds(t *testing.T) {
	m, trial := newMachine(t, 0o640)
	m.Restart = func() error {
		t.Error("instard restarts although its file is the same")
		return nil
	}
	protect(t, m.Config)
	if m.Begin(trial) == nil {
		t.Fatal("the trial has begun")
	}

	failOn(t, setImmutable(m.Config, false))
	failOn(t, os.WriteFile(m.Config, []byte("edited"), 0o600))
	m.Boot = "later"
	failOn(t, m.Recover())
	if text, _ := os.ReadFile(m.Config); string(text) != "edited" {
		t.Errorf("the administrator's edit has become %q", text)
	}
}

func TestAnOpenTrialEndsIfTheProtectedFileIsTheOldOne(t *testing.T) {
	m, trial := newMachine(t, 0o640)
	failOn(t, m.save(&State{Open: &trial}))
	protect(t, m.Config)

	failOn(t, m.Undo("a", ""))
	if err := m.Confirm("a"); !errors.Is(err, ErrNone) {
		t.Errorf("a confirmation afterwards: %v", err)
	}
}

// writableBy returns the ACL of setfacl -m u::rw,u:UID:rw,g::r,o::-, as the kernel stores it.
func writableBy(uid uint32) []byte {
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, entry := range [][3]uint32{{1, 6, 0}, {2, 6, uid}, {4, 4, 0}, {0x10, 6, 0}, {0x20, 0, 0}} {
		acl = binary.LittleEndian.AppendUint32(acl, entry[0]|entry[1]<<16)
		acl = binary.LittleEndian.AppendUint32(acl, entry[2])
	}
	return acl
}

// accessTo describes who may use a file.
func accessTo(t *testing.T, path string) string {
	var stat unix.Stat_t
	failOn(t, unix.Stat(path, &stat))
	acl := make([]byte, 256)
	size, _ := unix.Getxattr(path, "system.posix_acl_access", acl)
	return fmt.Sprintf("%d:%d %o %x", stat.Uid, stat.Gid, stat.Mode, acl[:max(0, size)])
}

func TestAFileKeepsItsOwnerModeAndACL(t *testing.T) {
	need.Root(t)
	for name, prepare := range map[string]func(path string) error{
		"an owner": func(path string) error { return os.Chown(path, 12, 34) },
		"a mode":   func(path string) error { return os.Chmod(path, 0o744) },
		"an ACL":   func(path string) error { return unix.Setxattr(path, "system.posix_acl_access", writableBy(12), 0) },
		"no ACL, in a directory that gives one": func(path string) error {
			return unix.Setxattr(filepath.Dir(path), "system.posix_acl_default", writableBy(12), 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, trial := newMachine(t, 0o640)
			failOn(t, prepare(m.Config))
			want := accessTo(t, m.Config)

			trial.KeepsReaders = true
			failOn(t, m.Begin(trial))
			during := accessTo(t, m.Config)
			failOn(t, m.Undo("a", ""))
			if after := accessTo(t, m.Config); during != want || after != want {
				t.Errorf("before: %s\nduring: %s\nafter:  %s", want, during, after)
			}
		})
	}
}

func TestNotEveryUserMayReadANewCredential(t *testing.T) {
	m, trial := newMachine(t, 0o644)
	wantMode := func(want fs.FileMode) {
		t.Helper()
		if info, err := os.Stat(m.Config); err != nil || info.Mode() != want {
			t.Fatalf("the file is %v, %v; want the mode %v", info, err, want)
		}
	}

	failOn(t, m.Begin(trial))
	wantMode(0o640)
	failOn(t, m.Undo("a", ""))
	wantMode(0o644)
}

package collector

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A pipe is opened through a process only if this user has created it and it had the expected name before its file was
// deleted.
func TestOpenLost(t *testing.T) {
	instances := filepath.Join(t.TempDir(), "instances")
	self, err := procfs.Self() // plays the instance
	if err != nil {
		t.Fatal(err)
	}
	nothing := func(string) error { return nil }
	for _, tt := range []struct {
		name   string
		make   func(path string) error
		change func(path string) error // when it is open
		found  bool
		want   error
	}{
		{name: "lost", make: makePipe, change: os.Remove, found: true},
		{name: "named", make: makePipe, change: nothing, want: errNotLost},
		{
			name: "moved", make: makePipe, change: func(path string) error { return os.Rename(path, path+"x") },
			want: errNotLost,
		},
		{
			name: "file", make: func(path string) error { return os.WriteFile(path, nil, 0o600) }, change: os.Remove,
			found: true, want: errNotLost,
		},
		{name: "stranger", make: makePipe, change: func(path string) error {
			return errors.Join(os.Chown(path, 65534, 65534), os.Remove(path))
		}, found: true, want: errNotLost},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.name == "stranger" && os.Geteuid() != 0 {
				t.Skip("only root can give a file away")
			}
			dir := filepath.Join(instances, tt.name)
			path := logfile.PipePath(dir, logfile.Stdout)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), tt.make(path),
				durable.WriteJSON(filepath.Join(dir, launch.MarkerFile), self)); err != nil {
				t.Fatal(err)
			}
			held, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = held.Close() }()
			if err := tt.change(path); err != nil {
				t.Fatal(err)
			}
			link := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), held.Fd())
			if found := len(lostPipes(instances)[path]) > 0; found != tt.found {
				t.Errorf("found: %t, want %t", found, tt.found)
			}
			fd, err := openLost(link, path)
			if !errors.Is(err, tt.want) {
				t.Fatalf("opened with error %v, want %v", err, tt.want)
			}
			if err != nil {
				return
			}
			defer func() { _ = unix.Close(fd) }()
			if _, err := held.WriteString("x"); err != nil {
				t.Fatal(err)
			}
			if n, err := unix.Read(fd, make([]byte, 2)); n != 1 || err != nil {
				t.Errorf("read %d bytes, %v", n, err)
			}
		})
	}
}

func makePipe(path string) error { return unix.Mkfifo(path, 0o600) }

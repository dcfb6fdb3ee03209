package nodefile_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// tree creates files below a directory that every user may enter. Names that end with / are directories, and a text
// that begins with -> creates a link.
func tree(t *testing.T, files [][3]string) string {
	t.Helper()
	top, err := os.MkdirTemp("", "nodefile-") //nolint:usetesting // t.TempDir is not for everyone
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(top); err != nil {
			t.Error(err)
		}
	})
	top, err = filepath.EvalSymlinks(top)
	if err != nil {
		t.Fatal(err)
	}
	modes := map[string]fs.FileMode{"open": 0o755, "closed": 0o700, "read": 0o644, "secret": 0o600, "pass": 0o711}
	set := func(path, mode string) {
		if err := os.Chmod(path, modes[mode]); err != nil {
			t.Fatal(err)
		}
	}
	set(top, "open")
	for _, f := range files {
		path := filepath.Join(top, f[0])
		target, link := strings.CutPrefix(f[2], "->")
		switch {
		case link:
			err = os.Symlink(strings.ReplaceAll(target, "TOP", top), path)
		case strings.HasSuffix(f[0], "/"):
			if err = os.Mkdir(path, 0o700); err == nil {
				set(path, f[1])
			}
		default:
			if err = os.WriteFile(path, []byte(f[2]), 0o600); err == nil {
				set(path, f[1])
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return top
}

// node creates a data directory with wider permissions than those that instard sets.
func node(t *testing.T) string {
	t.Helper()
	return tree(t, [][3]string{
		{"data/", "open"},
		{"data/identity/", "closed", ""},
		{"data/identity/ca.key", "secret", "the key"},
		{"data/pub", "read", "a key"},
		{"srv/", "open", ""},
		{"srv/app", "read", "program"},
		{"srv/env", "secret", "password"},
		{"srv/pass/", "pass", ""},
		{"srv/pass/app", "read", "program"},
		{"home/", "closed", ""},
		{"home/app", "read", "program"},
		{"srv/link", "", "->app"},
		{"srv/up", "", "->../data"},
		{"srv/key", "", "->TOP/data/identity/ca.key"},
		{"srv/pub", "", "->TOP/srv/../data/pub"},
		{"srv/home", "", "->/proc/self/root/TOP/home"},
		{"srv/loop", "", "->loop"},
	})
}

func TestOpen(t *testing.T) {
	top := node(t)
	if err := os.Link(filepath.Join(top, "data/pub"), filepath.Join(top, "srv/hard")); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(filepath.Join(top, "srv/pipe"), 0o666); err != nil {
		t.Fatal(err)
	}
	const ok, daemon, others, missing = "", "belongs to the daemon", "not every user", "no such file"
	for path, want := range map[string][2]string{ // for an administrator, for everyone else
		"srv/app": {ok, ok}, "srv/link": {ok, ok}, "srv": {ok, ok}, "srv/pass/app": {ok, ok},
		"srv/pass/../app": {ok, ok}, "srv/up/../srv/app": {ok, ok},
		"srv/env": {ok, others}, "srv/pass": {ok, others}, "home/app": {ok, others}, "srv/home/app": {ok, others},
		"home": {ok, others},
		"data": {daemon, daemon}, "data/pub": {daemon, daemon}, "srv/up": {daemon, daemon},
		"srv/up/pub": {daemon, daemon}, "srv/pub": {daemon, daemon},
		"srv/hard": {daemon, daemon}, "data/identity": {daemon, daemon}, "srv/key": {daemon, daemon},
		"data/identity/ca.key": {daemon, daemon},
		"srv/none":             {missing, missing}, "home/none": {missing, others}, "data/identity/none": {missing, daemon},
		"srv/loop": {"too many levels", "too many levels"}, "srv/pipe": {"neither a file", "neither a file"},
		"srv/app/x": {"not a directory", "not a directory"},
	} {
		for i, public := range []bool{false, true} {
			reader, err := nodefile.NewReader(nodefile.Rule{
				Private: []string{filepath.Join(top, "data"), filepath.Join(top, "none")}, Public: public,
			})
			if err != nil {
				t.Fatal(err)
			}
			file, place, err := reader.Open(top + "/" + path) // as it is written: Join would take .. out
			if err == nil {
				err = errors.Join(file.Close(), realOf(top+"/"+path, place))
			}
			if (err == nil) != (want[i] == ok) || err != nil && !strings.Contains(err.Error(), want[i]) {
				t.Errorf("%s, public %v: %v, want %q", path, public, err, want[i])
			}
		}
	}
}

func realOf(path, got string) error {
	want, err := filepath.EvalSymlinks(path)
	if err == nil && want != got {
		err = errors.New(path + " is " + want + ", not " + got)
	}
	return err
}

// Files in a directory follow the same rule as the directory.
func TestCheck(t *testing.T) {
	top := node(t)
	reader, err := nodefile.NewReader(nodefile.Rule{Private: []string{filepath.Join(top, "data")}, Public: true})
	if err != nil {
		t.Fatal(err)
	}
	for path, ok := range map[string]bool{
		"srv/app": true, "srv/env": false, "srv/pass": false, "srv/link": true, "srv/key": true, "data/pub": false,
	} {
		info, err := os.Lstat(filepath.Join(top, path))
		if err != nil {
			t.Fatal(err)
		}
		if err := reader.Check(filepath.Join(top, path), info); (err == nil) != ok {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// A link may change its target between the check and the read. No protected file may be read then.
func TestRace(t *testing.T) {
	top := node(t)
	link, next := filepath.Join(top, "srv/now"), filepath.Join(top, "srv/next")
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(ended)
		for n := 0; ; n++ {
			select {
			case <-stop:
				return
			default:
			}
			target := []string{"app", "env", "../data/pub"}[n%3]
			if err := errors.Join(os.Symlink(target, next), os.Rename(next, link)); err != nil {
				ended <- err
				return
			}
		}
	}()
	read := 0
	for range 500 {
		reader, err := nodefile.NewReader(nodefile.Rule{Private: []string{filepath.Join(top, "data")}, Public: true})
		if err != nil {
			t.Fatal(err)
		}
		file, _, err := reader.Open(link)
		if err != nil {
			continue
		}
		data, err := io.ReadAll(file)
		if err := errors.Join(err, file.Close()); err != nil || string(data) != "program" {
			t.Fatalf("read %q, %v", data, err)
		}
		read++
	}
	close(stop)
	if err := <-ended; err != nil || read == 0 {
		t.Fatalf("%d times read, %v", read, err)
	}
}

const mountedEnv = "NODEFILE_TEST_TOP"

// A bind mount of the data directory, or of a part of it, is protected too.
func TestMounts(t *testing.T) {
	if top := os.Getenv(mountedEnv); top != "" {
		mounted(t, top)
		return
	}
	top := node(t)
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestMounts$")
	cmd.Env = append(os.Environ(), mountedEnv+"="+top)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWNS | syscall.CLONE_NEWUSER, // a user may mount in a namespace of its own
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func mounted(t *testing.T, top string) {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	for name, of := range map[string]string{"whole": "data", "part": "data/identity", "above": ".", "with space": "data"} {
		at := filepath.Join(top, "srv", name)
		if err := os.Mkdir(at, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Mount(filepath.Join(top, of), at, "", syscall.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
	}
	reader, err := nodefile.NewReader(nodefile.Rule{Private: []string{filepath.Join(top, "data")}})
	if err != nil {
		t.Fatal(err)
	}
	for path, ok := range map[string]bool{
		"srv/whole": false, "srv/whole/pub": false, "srv/part/ca.key": false, "srv/above/data/pub": false,
		"srv/with space/pub": false,
		"srv/above/home/app": true, "srv/above": true, "srv/app": true,
	} {
		file, _, err := reader.Open(filepath.Join(top, path))
		if err == nil {
			err = file.Close()
		}
		var forbidden *nodefile.ForbiddenError
		if (err == nil) != ok || !ok && (!errors.As(err, &forbidden) || !forbidden.Private) {
			t.Errorf("%s: %v, allowed is %v", path, err, ok)
		}
	}
}

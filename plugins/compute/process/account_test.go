package process_test

import (
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// An instance's user has a name in the user database and in the environment. Users of the machine keep their names.
func TestUserHasAName(t *testing.T) {
	n := newNode(t)
	want := "instar"
	if self, err := user.Current(); os.Geteuid() != 0 && err == nil {
		want = self.Username
	}
	spec := n.spec("/bin/sh",
		"-c", `id -un; id -gn; echo "$USER $LOGNAME"; id -u root; [ "$HOME" = "$INSTAR_DIR" ] && echo home
		[ "$(getent passwd "$(id -u)" | cut -d: -f6)" = "$HOME" ] && echo the same; true`)
	lines := n.output(spec)
	if os.Geteuid() != 0 {
		if lines[0] != want || lines[2] != want+" "+want {
			t.Errorf("it is called %q, want %s", lines, want)
		}
		return
	}
	if expected := []string{want, want, want + " " + want, "0", "home", "the same"}; !slices.Equal(lines, expected) {
		t.Errorf("it says %q, want %q", lines, expected)
	}
}

// A user of the machine keeps its name.
func TestNamedUserKeepsItsName(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Log("the driver is not root: instances have the name of its user, as TestUserHasAName shows")
		return
	}
	n := newNodeAt(t, t.TempDir(), `{"user": "nobody"}`)
	if lines := n.output(n.spec("/bin/sh", "-c", `id -un; echo "$USER"`)); !slices.Equal(lines,
		[]string{"nobody", "nobody"}) {
		t.Errorf("it is called %q, want nobody", lines)
	}
}

// ownEtcEnv is set if the test runs in a mount namespace of its own.
const ownEtcEnv = "INSTAR_TEST_OWN_ETC"

// withOwnEtc runs the test again with a private /etc, and returns true in that run.
func withOwnEtc(t *testing.T) bool {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("it needs root")
	}
	if os.Getenv(ownEtcEnv) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), ownEtcEnv+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return false
	}
	if err := syscall.Mount("instar-test", "/etc", "tmpfs", 0, "mode=0755"); err != nil {
		t.Fatal(err)
	}
	replaceAccounts(t)
	return true
}

// replaceAccounts renames new files to /etc/passwd and /etc/group, as useradd does.
func replaceAccounts(t *testing.T) {
	t.Helper()
	for path, text := range map[string]string{"/etc/passwd": "root:x:0:0::/root:/bin/sh\n", "/etc/group": "root:x:0:\n"} {
		if err := errors.Join(os.WriteFile(path+"+", []byte(text), 0o644), os.Rename(path+"+", path)); err != nil {
			t.Fatal(err)
		}
	}
}

// The kernel removes a mount when its mount point is replaced. The instance gets its name back, and is not replaced.
func TestUserKeepsItsNameAfterUseradd(t *testing.T) {
	if !withOwnEtc(t) {
		return
	}
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", `while sleep 0.02; do
		read -r question <ask && [ "$(id -un):$(id -gn)" = instar:instar ] && touch "$question"; done 2>/dev/null`)
	made := n.create(spec)
	wantName := func(when string) {
		dir := filepath.Join(n.req.StateDir, "instances", spec.ID, "dir")
		if err := os.WriteFile(filepath.Join(dir, "ask"), []byte(when+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		n.eventually("the user has its name "+when, func() bool {
			_, err := os.Stat(filepath.Join(dir, when))
			return err == nil
		})
	}
	wantName("at first")
	replaceAccounts(t)
	wantName("after useradd")
	n.close()
	replaceAccounts(t)
	n.open()
	wantName("after useradd without a driver")
	if seen := n.inspect(spec.ID); seen.Fingerprint != made.Fingerprint {
		t.Errorf("it has drifted: %+v", seen.Drift)
	}
	if text, err := os.ReadFile("/etc/passwd"); err != nil || strings.Contains(string(text), "instar") {
		t.Errorf("the machine's file has %q, %v", text, err)
	}
}

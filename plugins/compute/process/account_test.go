package process_test

import (
	"os"
	"os/user"
	"slices"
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

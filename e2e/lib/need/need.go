// Package need gives a test what it needs from the machine: root, programs, a share of the processors, a closed port.
package need

import (
	"os"
	"os/exec"
)

// T is the part of testing.TB that conformance suites have, too.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
	Skipf(format string, args ...any)
}

// Root skips a test that does not run as root.
func Root(t T) {
	t.Helper()
	if os.Geteuid() != 0 {
		leaveOut(t, "root")
	}
}

// Program returns the path of a program, and skips the test if it is not installed. It also looks where only root has
// programs in its PATH.
func Program(t T, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	leaveOut(t, name)
	return ""
}

// leaveOut skips a test with a reason that the last lines of `make test` repeat. Root can install everything, and
// continuous integration must run everything, so there the test fails instead.
func leaveOut(t T, lacking string) {
	t.Helper()
	if os.Geteuid() == 0 || os.Getenv("CI") != "" {
		t.Fatalf("it needs %s; CONTRIBUTING.md says what the tests need", lacking)
	}
	t.Skipf("it needs %s", lacking)
}

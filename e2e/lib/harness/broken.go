package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// PathWithBroken returns PATH=… for the command env. With it, a program is installed, but only says "it is broken" and
// fails, also in the sandbox of a drill.
func PathWithBroken(t *testing.T, program string) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "broken-") //nolint:usetesting // a sandbox does not see /dev/shm
	FailOn(t, err)
	t.Cleanup(func() { FailOn(t, os.RemoveAll(dir)) })

	FailOn(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\necho it is broken; exit 1\n"), 0o700))
	return "PATH=" + dir + ":" + os.Getenv("PATH")
}

package hostcheck

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
)

func TestPrograms(t *testing.T) {
	need.Program(t, "rsync")
	need.Program(t, "restic")
	c := machine(t, map[string]string{"etc/debian_version": "13"}, nil)
	check := func(lines ...string) {
		t.Helper()
		c.checkRsync(t.Context())
		c.checkRestic(t.Context())
		c.want(t, lines...)
	}
	check("ok", "ok")

	dir := t.TempDir()
	t.Setenv("PATH", dir)
	check("warning apt-get install rsync", "warning apt-get install restic")

	for name, version := range map[string]string{"rsync": "rsync version 9.0.0", "restic": "restic 0.12.1"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho "+version), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	check("problem", "warning")
}

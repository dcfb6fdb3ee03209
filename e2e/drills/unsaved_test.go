package drills

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// directoryIn returns a new directory of the machine that all users can enter, after a script has run there.
func directoryIn(t *testing.T, parent, script string) string {
	t.Helper()
	need.Root(t)
	dir, err := os.MkdirTemp(parent, "drill-test-") //nolint:usetesting // a sandbox never sees /dev/shm
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	harness.ScriptIn(t, dir, "umask 0; chmod 777 .; "+script)
	return dir
}

// scripted declares a service that runs a script, and then serves.
func scripted(t *testing.T, name, script, more string) string {
	return harness.Declare(t, fmt.Sprintf(`service %q {
		artifact { source = %q }
		compute "process" { command = ["sh", "-ec", %q] }
		port "http" {}
		grace = "1s"
		health "tcp" {
		  interval    = "100ms"
		  healthy_for = "100ms"
		  failures    = 100
		}
		rollout { bake = "0s" }
		%s
	}`, name, harness.Built.Hello+"/hello", script+"\nexec ./hello 127.0.0.1:${port.http}", more))
}

func dataVolume(format string, args ...any) string {
	return "volume \"data\" {\npath = \"data\"\n" + fmt.Sprintf(format, args...) + "\n}\n"
}

// What no backup has is named before the bad day, and no service starts from live data.
func TestUnsavedIsNamedAndConcealed(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "busybox")
	wal := directoryIn(t, "/opt", "touch segment") // among the programs
	other := directoryIn(t, "/var/tmp", "mkdir fonts; touch rows fonts/serif")
	s := newSite(t, processTarget+fmt.Sprintf("volumes { allow = [%q, %q] }\n", wal, other))

	const readWAL = "test ! -L data/pg_wal || cat data/pg_wal/segment"
	for name, parts := range map[string][2]string{
		"plain":  {"true", dataVolume("")},
		"db":     {readWAL, dataVolume("")},
		"stray":  {"cat " + other + "/rows", ""},
		"reader": {"cat data/serif; busybox sleep 9999 &", dataVolume("source = %q\nread_only = true", other+"/fonts")},
		"pinned": {"true", "constraint {\nattribute = \"node.name\"\nvalue = \"n1\"\n}"},
	} {
		s.Must("apply", "-yes", scripted(t, name, parts[0], parts[1]))
	}
	harness.ScriptIn(t, s.Node.DataDir(), "ln -s "+wal+" volumes/db/data/1/pg_wal")
	s.initBackups()

	link := fmt.Sprintf(`the link "pg_wal" in volume data leads to %q, which is in no backup`, wal)
	named := []string{link, "its declaration names " + other + "/rows", "it reads " + other + "/fonts"}
	s.expect(0, "backup create", named...)
	s.expect(0, "backup show", named...)
	s.expect(0, "cluster check", named...)
	s.expect(1, "backup drill", append(named, "failed: db, stray;", "segment: No such file", "rows: No such file",
		"without its constraint node.name = n1", "bin/busybox, which is in no backup",
		"not checked: pinned, plain, reader; with remarks: pinned, reader)")...)

	// The hint works.
	s.Must("apply", "-yes", scripted(t, "db", readWAL,
		dataVolume("")+fmt.Sprintf("volume \"wal\" {\npath = \"wal\"\nsource = %q\n}", wal)))
	said := s.Must("backup", "create") + s.Must("backup", "drill", "db")
	_, check := s.Instar("cluster", "check")
	if strings.Contains(said+check, "pg_wal") || strings.Contains(said, "remark") {
		t.Error(said, check)
	}
}

// A process without a user can write to its own files in a source: after a restart, and in a drill.
func TestProcessKeepsItsFilesInASource(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for name, attributes := range map[string]string{"default": "", "range": `uid_range = "2032000000-2032000999"`} {
		dir := directoryIn(t, "/var/tmp", "true")
		t.Run(name, func(t *testing.T) {
			s := newSite(t, fmt.Sprintf("volumes { allow = [%q] }\ncompute \"process\" \"local\" { %s }\n", dir, attributes))
			s.Must("apply", "-yes", scripted(t, "db", "umask 077; printf x >>data/log", dataVolume("source = %q", dir)))
			s.Must("service", "restart", "db", "-wait")
			s.backUp()
			s.expect(0, "backup drill", "(started, data not checked: db)")
			harness.ScriptIn(t, dir, "test $(cat log) = xx")
		})
	}
}

package drills

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A change that takes over data is rehearsed on a copy of that data.
func TestRehearsalOfAnAdoption(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir := directoryIn(t, "/var/tmp", "for d in foreign bound; do mkdir $d; echo 15 >$d/version; done")
	s := newSite(t, processTarget+fmt.Sprintf("volumes { allow = [%q] }\n", dir))

	// Like a database, it begins anew in an empty directory, and refuses the data of another version.
	declare := func(name, version, attribute, original string) string {
		script := "test -e data/version || echo $V >data/version; echo found $(cat data/version); grep -q $V data/version"
		return scripted(t, name, "V="+version+"; "+script+"; touch data/version",
			dataVolume("%s = %q", attribute, dir+"/"+original))
	}
	s.Must("apply", "-yes", declare("old", "15", "source", "bound"))
	s.backUp()
	const list = "find . -printf '%p %u %s %C@\\n'"
	before := harness.ScriptIn(t, dir, list)

	const rehearse = "apply -rehearse "
	s.expect(1, rehearse+declare("new", "16", "adopt", "foreign"), "the change fails", "found 15")
	s.expect(1, rehearse+declare("new", "16", "source", "foreign"), "the change fails", "found 15")
	s.expect(0, rehearse+declare("new", "15", "adopt", "foreign"), "the change works", "a copy of "+dir+"/foreign")
	s.expect(1, rehearse+declare("old", "16", "adopt", "bound"), "the change fails", "found 15")
	s.expect(0, rehearse+declare("old", "1.", "adopt", "bound"), "the change works", "was applied with adopt")
	s.expect(0, rehearse+declare("old", "15", "adopt", "bound"), "the change works", "was applied with adopt")

	after := harness.ScriptIn(t, dir, list)
	if after != before {
		t.Errorf("the originals have changed from\n%s\nto\n%s", before, after)
	}
}

func TestRehearsalRunsTheTasksOfARollback(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	s.Must("apply", "-yes", scripted(t, "web", "true", ""))
	s.backUp()

	rehearse := func(script string) string {
		return "apply -rehearse " + scripted(t, "web", "true",
			fmt.Sprintf("task \"undo\" {\nwhen = \"on_rollback\"\ncommand = [\"sh\", \"-c\", %q]\n}", script))
	}
	s.expect(1, rehearse("echo irreversible; exit 3"), "no way back", "web: failed: task undo", "| irreversible")
	s.expect(0, rehearse("true"), "a rollback works")
}

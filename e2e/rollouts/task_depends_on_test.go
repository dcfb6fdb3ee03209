package rollouts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

// In the first apply, a task before the start waits for depends_on as the instances do.
func TestTaskWaitsForDependsOn(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	j := newJobs(t)
	j.Must("apply", "-yes", "-detach", "testdata/task_depends_on.hcl", "-var", "marks="+j.marks)
	if out := j.Must("task", "history", "jobs"); !strings.Contains(out, "no task has run yet") {
		t.Fatalf("the migration does not wait for the database:\n%s", out)
	}
	if err := os.WriteFile(filepath.Join(j.marks, "up"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	j.Await("the rollout ends", func() bool { return j.newest().Phase.Over() })
	if r := j.newest(); r.Phase != core.RolloutSucceeded {
		t.Errorf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Failure)
	}
}

package progress

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// A repeated rollback changes nothing, so the command that undoes a rollback has the number of the revision.
func TestRetiringShowsTheRollbackCommand(t *testing.T) {
	v := rollout(core.RolloutRetiring)
	v.Progress.KeepUntil = start.Add(time.Hour)
	for kind, want := range map[core.RolloutKind]string{
		core.RolloutDeploy: ": instar rollback shop", core.RolloutRollback: ": instar rollback shop -to 1",
	} {
		v.Rollout.Kind = kind
		if got := Line(&v); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %q does not end with %q", kind, got, want)
		}
	}
}

// The log shows immediately how an instance ended, and its last output only if that is new.
func TestLogShowsHowInstancesEnd(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, false, nil, table.Style{})
	for _, message := range []string{"", "shop-a on n1: exited with status 1", "shop-b on n1: exited with status 1"} {
		v := rollout(core.RolloutProvisioning)
		if message != "" {
			v.Rollout.Failure = &core.Failure{Message: message, Logs: []string{"no database"}}
		}
		if err := s.Show([]core.RolloutView{v}, start); err != nil {
			t.Fatal(err)
		}
	}
	want := starting +
		"shop/2: starting another instance after a failure: shop-a on n1: exited with status 1\n    | no database\n" +
		"shop/2: starting another instance after a failure: shop-b on n1: exited with status 1\n"
	if out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

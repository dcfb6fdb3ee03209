package state_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// play writes the history of the service web. A number is a deploy of that revision, whose artifact has the number as
// its digest. After "!" it fails, after "~" it rolls back by itself, and after "<" it is an operator's rollback.
// "point" creates a checkpoint, and "delete" deletes the service.
func play(t *testing.T, s *state.State, history string) {
	t.Helper()
	svc := core.Service{Format: core.Format, Name: "web"}
	for i, event := range strings.Fields(history) {
		seq := s.View().Seq()
		update(t, s, func(tx *state.Tx) {
			switch event {
			case "point":
				name := fmt.Sprint("point-", i)
				state.Checkpoints.Put(tx, name, core.Checkpoint{Format: core.Format, Name: name, Seq: seq})
			case "delete":
				state.Services.Delete(tx, "web")
				state.Revisions.Delete(tx, core.RevisionID("web", svc.Active))
			default:
				rollOut(tx, &svc, event)
			}
		})
	}
}

func rollOut(tx *state.Tx, svc *core.Service, event string) {
	digest := strings.TrimLeft(event, "!~<")
	to, _ := strconv.Atoi(digest)
	svc.Rollouts++
	r := core.Rollout{
		Format: core.Format, Service: "web", Number: svc.Rollouts, Kind: core.RolloutDeploy, From: svc.Active, To: to,
		Phase: core.RolloutSucceeded, SwitchedAt: time.Unix(1, 0).UTC(),
	}
	switch event[0] {
	case '!':
		r.Phase, r.SwitchedAt = core.RolloutFailed, time.Time{}
	case '~':
		r.Phase = core.RolloutRolledBack
	case '<':
		r.Kind = core.RolloutRollback
	}
	svc.Active, svc.Revision = r.LeadsTo(), r.LeadsTo()
	revision := core.Revision{Format: core.Format, Service: "web", Number: to}
	revision.Spec.Compute.Driver, revision.Spec.Artifact.Digest = "process", core.Digest(digest)
	state.Revisions.Put(tx, core.RevisionID("web", to), revision)
	state.Rollouts.Put(tx, r.ID(), r)
	state.Services.Put(tx, "web", *svc)
}

func TestKeptArtifacts(t *testing.T) {
	for name, c := range map[string]struct{ history, kept string }{
		"the last three deploys":               {"1 2 3 4 5", "3 4 5"},
		"failures displace nothing that works": {"1 2 3 !4 ~5 !6 ~7", "1 2 3 5 6 7"},
		"a revision counts once":               {"1 2 3 2 3 2 3", "1 2 3"},
		"what a plain rollback returns to":     {"1 2 3 4 5 <4 6 <1 <2 <6", "1 2 4 5 6"},
		"a checkpoint":                         {"1 point 2 3 4 5", "1 3 4 5"},
		"only the newest checkpoints":          {"1 point 2 point 3 point 4 point 5 6 7", "2 3 4 5 6 7"},
		"a deleted service":                    {"1 2 delete", ""},
		"a deleted service of a checkpoint":    {"1 2 point delete", "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := following(t, coretest.NewStore())
			play(t, s, c.history)
			kept, err := s.KeptArtifacts(t.Context(), s.View())
			if got := kept.Digests("process"); err != nil || !slices.Equal(got, strings.Fields(c.kept)) {
				t.Errorf("kept: %v, %v; want %s", got, err, c.kept)
			}
			if used := state.Artifacts(s.View()).Digests("process"); len(used) > 1 {
				t.Errorf("in use, and so scanned: %v", used)
			}
		})
	}
}

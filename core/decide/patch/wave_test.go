package patch_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
)

func TestPrimaryIsPatchedLast(t *testing.T) {
	t.Parallel()
	p := core.Patch{State: core.PatchRunning, AtOnce: 8}
	for _, service := range []string{"db-1", "db-2", "db-3"} {
		p.Steps = append(p.Steps, core.PatchStep{Service: service, State: core.StepReady})
	}
	look := func(s *core.PatchStep) patch.Situation {
		return patch.Situation{After: map[string][]string{"db-1": {"db-2", "db-3"}}[s.Service]}
	}

	for _, want := range []string{"[1]", "[2]", "[0]"} {
		var begin []int
		p, begin, _ = patch.Advance(p, look, time.Time{})
		if fmt.Sprint(begin) != want {
			t.Fatalf("the steps %v begin, want %s", begin, want)
		}
		p.Steps[begin[0]].State = core.StepPatched
	}
}

func TestStepNamesWhatItsReplacementLeaves(t *testing.T) {
	t.Parallel()
	open := []core.Vulnerability{
		{ID: "CVE-1", Severity: core.AdvisoryCritical, Package: "openssl", Version: "3"},
		{ID: "CVE-2", Severity: core.AdvisoryLow, Package: "sed", Version: "4"},
		{ID: "CVE-3", Severity: core.AdvisoryHigh, Package: "zlib", Version: "1"},
	}
	p := core.Patch{State: core.PatchPlanned, Vulnerability: "CVE-1", Steps: []core.PatchStep{
		{Service: "web", State: core.StepScanning, To: core.Artifact{Digest: "sha256:new"}},
	}}
	p, _, _ = patch.Advance(p, func(*core.PatchStep) patch.Situation {
		return patch.Situation{
			Was: patch.Contents{Assessed: true, Open: open}, Is: patch.Contents{Assessed: true, Open: open[1:]},
		}
	}, time.Time{})

	if s := p.Steps[0]; s.State != core.StepReady || fmt.Sprint(s.Left) != "[CVE-3 (high) in zlib 1]" {
		t.Errorf("the step is %+v", s)
	}
}

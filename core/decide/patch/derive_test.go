package patch

import (
	"errors"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestDerivedReplacementNeedsEvidence(t *testing.T) {
	upgraded := []core.PackageChange{{Name: "ssl", From: "1", To: "2"}}
	unseen := []core.PackageChange{{Name: "ssl", From: "1"}}
	for evidence, want := range map[*Evidence]core.PatchStepState{
		nil:                                  core.StepScanning,
		{Err: errors.New("unreachable")}:     core.StepScanning,
		{Changes: upgraded}:                  core.StepReady,
		{Changes: upgraded, IsForeign: true}: core.StepReady,
		{Changes: unseen, IsForeign: true}:   core.StepRefused,
	} {
		s := core.PatchStep{State: core.StepScanning, To: core.Artifact{Digest: "new", Parent: "old"}}
		was := Contents{Assessed: true, Open: []core.Vulnerability{{ID: "CVE-1", Package: "ssl"}}}
		follow(&s, &Situation{Was: was, Is: Contents{Assessed: true}, Evidence: evidence}, &core.Patch{}, time.Time{})
		if s.State != want {
			t.Errorf("%+v: %s, want %s", evidence, s.State, want)
		}
	}
}

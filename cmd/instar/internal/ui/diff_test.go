package ui

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestDiffHasUnitsAndBlocks(t *testing.T) {
	var out strings.Builder
	(&UI{Out: &out}).PrintDiff([]core.Diff{
		{Path: "artifact.source", Old: `"web:1"`, New: `"web:2"`},
		{Path: "artifact.digest", Old: "sha256:1", New: "sha256:2"},
		{Path: "resources.cpu", Old: "500", New: "2000"},
		{Path: "resources.memory", Old: "15032385536", New: "500000000"},
		{Path: "env.WAIT", New: `"10m0s"`},
		{Path: "rollout.step[0].pause", Old: "1h30m0s", New: "72h0m0s"},
		{Path: "rollout.step[1].weight", New: "50"},
		{Path: "rollout.step[1].analysis.cpu", New: "25%"},
		{Path: "port.old.number", Old: "80"},
		{Path: "port.old.early", Old: "true"},
	})

	const want = `  ~ artifact               "web:1" → "web:2" (sha256:2)
  ~ resources.cpu          0.5 cores → 2 cores
  ~ resources.memory       14GiB → 500MB
  + env.WAIT               "10m0s"
  ~ rollout.step[0].pause  1h30m → 3d
  + rollout.step[1]        weight = 50, analysis.cpu = 25%
  - port.old               number = 80, early = true
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

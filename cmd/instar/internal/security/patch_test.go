package security

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestPatchFailure(t *testing.T) {
	services := func(states ...core.PatchStepState) (p core.Patch) {
		for i, state := range states {
			p.Steps = append(p.Steps, core.PatchStep{Service: []string{"web", "api"}[i], State: state})
		}
		return p
	}
	for name, c := range map[string]struct {
		patch  core.Patch
		hasRun bool
		want   string
	}{
		"all patched":         {services(core.StepPatched, core.StepPatched), true, ""},
		"one refused":         {services(core.StepPatched, core.StepRefused), true, "not patched: service api"},
		"two refused":         {services(core.StepRefused, core.StepRefused), true, "not patched: service web, service api"},
		"refused in a plan":   {services(core.StepRefused), false, ""},
		"refused, and failed": {services(core.StepRefused, core.StepFailed), true, "service api was rolled back"},
		"a node refused": {
			core.Patch{Nodes: []core.PatchNode{{Node: "n2", State: core.StepRefused}}}, true, "not patched: node n2",
		},
	} {
		err := patchFailure(&c.patch, c.hasRun)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

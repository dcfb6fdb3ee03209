package targets_test

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/targets"
)

func TestReaches(t *testing.T) {
	eu, plain := core.Backend{Identity: "eu", Settings: "a"}, core.Backend{Settings: "a"}
	for name, c := range map[string]struct {
		stored   core.Backend
		node     string
		reported core.Backend
		want     bool
	}{
		"a lease of an earlier release": {core.Backend{}, "n2", eu, true},
		"not healthy since the start":   {eu, "n1", core.Backend{}, false},
		"another path to it":            {eu, "n2", core.Backend{Identity: "eu", Settings: "b"}, true},
		"equal blocks, two backends":    {eu, "n2", core.Backend{Identity: "us", Settings: "a"}, false},
		"the holder changes it":         {eu, "n1", core.Backend{Identity: "us", Settings: "b"}, false},
		"and cannot name it":            {eu, "n1", core.Backend{Settings: "b"}, false},
		"a former identity":             {eu, "n1", core.Backend{Identity: "new", Former: "eu", Settings: "b"}, true},
		"an older driver":               {eu, "n2", plain, true},
		"a newer driver":                {plain, "n2", eu, true},
		"no identity, another block":    {plain, "n2", core.Backend{Settings: "b"}, false},
		"the holder edits its block":    {plain, "n1", core.Backend{Settings: "b"}, true},
	} {
		if got := targets.Reaches(&core.Lease{Backend: c.stored, BackendFrom: "n1"}, c.node, c.reported); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

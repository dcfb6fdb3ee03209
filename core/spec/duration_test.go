package spec_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core/spec"
)

// The error about a duration names neither a default that it refuses, nor a limit that does not apply.
func TestDurationErrorsDoNotContradictThemselves(t *testing.T) {
	for block, want := range map[string]string{
		`health "tcp" { healthy_for = "0s" }`:  `"healthy_for" must be greater than 0. You can also leave it out.`,
		`rollout { hold = "0s" }`:              `"hold" must be greater than 0. You can also leave it out.`,
		`rollout { bake = "-1s" }`:             `"bake" must not be negative.`,
		`rollout { progress_deadline = "0s" }`: `"progress_deadline" must be greater than 0. The default is 10m`,
	} {
		source := "service \"web\" {\n compute \"process\" { command = [\"x\"] }\n port \"http\" {}\n" + block + "\n}"
		_, sources, diags := tryEvaluate(t, source, spec.Options{})
		if got := strings.Join(strings.Fields(text(t, diags, sources.Files())), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %s", block, got)
		}
	}
}

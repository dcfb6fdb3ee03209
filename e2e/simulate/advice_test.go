package simulate

import (
	"strings"
	"testing"
)

func TestCommandsInAdvice(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"if it is off: instar cluster remove n1 -wait; then restore again": "cluster remove n1 -wait",
		"instar cluster remove n1. Then `instar backup restore db`":        "cluster remove n1, backup restore db -yes",
		"to prevent that: instar volume failover db -cancel":               "",
		"to use it: `instar volume restore db s`":                          "volume restore db s -yes",
		"`instar volume restore db SNAPSHOT` brings back data":             "",
		"begin with an empty volume: instar volume remove db/data":         "",
	} {
		var lines []string
		for _, s := range commandsIn(text) {
			lines = append(lines, strings.Join(s.Words, " "))
		}
		if got := strings.Join(lines, ", "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestHintsInOutput(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"to return to it: instar rollback web -to 2\n✔ done":   "rollback web -to 2",
		"`instar policy show p` shows it (instar status web)":  "policy show p, status web",
		"first: instar apply web.hcl. Then instar wait web.":   "apply web.hcl, wait web",
		"`instar policy except p web -reason TEXT`":            "policy except p web -reason hint",
		"instard runs; for another one: instar rollback -to N": "rollback -to 1",
	} {
		var lines []string
		for _, h := range hintsIn(Step{}, text) {
			lines = append(lines, h.line())
		}
		if got := strings.Join(lines, ", "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

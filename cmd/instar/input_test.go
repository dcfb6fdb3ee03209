package main

import (
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// For a plan, the exit code 2 means only that it has changes.
func TestPlanWithAMistakeFails(t *testing.T) {
	isolate(t)
	for _, line := range []string{
		"plan", "plan x.hcl -vra a=b", "plan x.hcl -var", "plan x.hcl -context nope", "-context nope plan x.hcl",
		"-contxt prod plan x.hcl",
		"plan x.hcl -o jsno", "source plan", "source plan x.hcl -nonsense", "source -o json plan x.hcl",
	} {
		if got := runLine(t.Context(), strings.Fields(line)...); got.code != ui.ExitFailed {
			t.Errorf("instar %s: %+v", line, got)
		}
	}
	if got := runLine(t.Context(), "plan", "-o", "markdown", "-vra"); !strings.Contains(got.stdout, "unknown flag -vra") {
		t.Errorf("the comment lacks the error: %+v", got)
	}
}

func TestMistakesAreFoundBeforeTheChange(t *testing.T) {
	f := isolate(t)
	f.Shop(t)
	for _, line := range []string{
		"service scale shop 1 -o jsno", "service scale a shop 1 -reason", "run shop apt-get install -y curl",
	} {
		got := runLine(t.Context(), strings.Fields(line)...)
		if calls, _ := f.Ops.Calls(); got.code != ui.ExitUsage || len(calls) > 0 {
			t.Errorf("instar %s: %+v, calls %v", line, got, calls)
		}
	}
}

func TestCommitMessageAsReason(t *testing.T) {
	f := isolate(t)
	f.Shop(t)
	if err := os.WriteFile("set.hcl", []byte(`config "c" { data = "x" }`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, reason := range []string{"größer\n\n\tbecause of 100%\nTicket: OPS-7", strings.Repeat("ü", 2000)} {
		for _, line := range []string{"rollback shop -detach -reason", "plan set.hcl -reason"} {
			got := runLine(t.Context(), append(strings.Fields(line), reason+"\n")...)
			if _, metas := f.Ops.Calls(); got.stderr != "" || len(metas) == 0 || metas[len(metas)-1].Reason != reason {
				t.Errorf("instar %s: %+v", line, got)
			}
		}
	}
}

func TestHugeFilesAreRefused(t *testing.T) {
	isolate(t)
	if err := os.WriteFile("huge", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate("huge", 256<<20+1); err != nil {
		t.Fatal(err)
	}
	for line, limit := range map[string]string{
		"report verify huge": "256 MiB", "audit prove huge": "64 MiB", "audit verify -key huge": "64 MiB",
	} {
		if got := runLine(t.Context(), strings.Fields(line)...); got.code != ui.ExitFailed ||
			!strings.Contains(got.stderr, "limit of "+limit) {
			t.Errorf("instar %s: %+v", line, got)
		}
	}
}

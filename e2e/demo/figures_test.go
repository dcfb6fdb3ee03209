package main

import (
	"strings"
	"testing"
)

// A disruption that customers do not notice is reported, but is not a failure.
func TestVerdict(t *testing.T) {
	sound := figures{
		Requests: 9661, Switches: 4, RollbackMS: 80, P99Steady: 63.4, P99Switching: 90, AuditRecords: 200,
		AuditVerified: true,
	}
	for name, c := range map[string]struct {
		change func(*figures)
		missed string // the name of a missed target
		fails  string
	}{
		"sound":                    {func(*figures) {}, "", ""},
		"a little over the target": {func(f *figures) { f.P99Switching = 95.6 }, "p99 while switching was 95.60 ms", ""},
		"a rollback over a second": {func(f *figures) { f.RollbackMS = 1200 }, "the rollback took 1200 ms", ""},
		"slow answers": {
			func(f *figures) { f.P99Switching = 1500 }, "p99 while switching", "p99 while switching is 1500.00 ms",
		},
		"a machine slow all along": {func(f *figures) { f.P99Steady, f.P99Switching = 1400, 1500 }, "", ""},
		"a bad revision for long": {
			func(f *figures) { f.RollbackMS = 12_000 }, "the rollback took", "the rollback took 12000 ms",
		},
		"a failed request":           {func(f *figures) { f.Failed = 1 }, "", "1 requests failed"},
		"an answer of the old one":   {func(f *figures) { f.WrongRevision = 1 }, "", "not active"},
		"a log that does not verify": {func(f *figures) { f.AuditVerified = false }, "", "does not verify"},
	} {
		t.Run(name, func(t *testing.T) {
			f := sound
			c.change(&f)
			if missed := strings.Join(f.missed(), "\n"); (missed == "") != (c.missed == "") ||
				!strings.Contains(missed, c.missed) {
				t.Errorf("missed targets: %q, want %q", missed, c.missed)
			}
			if err := f.verdict(); (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) {
				t.Errorf("verdict: %v, want %q", err, c.fails)
			}
		})
	}
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
)

// figures are the results of the demo in build/demo.json.
type figures struct {
	Requests int `json:"requests"`
	Failed   int `json:"failed"`
	// responses from a revision that was not active when the request was sent
	WrongRevision int `json:"wrong_revision"`
	WebSocketLost int `json:"websocket_lost"` // sessions that were not closed properly
	Switches      int `json:"switches"`
	// the maximum time from the committed switch to the last request to the old revision
	SwitchMS float64 `json:"switch_ms"`
	// from the command until every data plane has confirmed and the last request has reached the bad revision
	RollbackMS    float64 `json:"rollback_ms"`
	P99Steady     float64 `json:"p99_ms_steady"`
	P99Switching  float64 `json:"p99_ms_switching"`
	Restarted     int     `json:"instances_restarted_by_daemon_restart"`
	AuditRecords  uint64  `json:"audit_records"`
	AuditVerified bool    `json:"audit_verified"`
	MachineBusy   float64 `json:"machine_busy_percent"`

	broken   []string // violated invariants in the log
	failures []string
	wrong    []string
	result   *load.Result
}

// around is the time before the commit of a switch and after its confirmation in which requests count as sent during
// the switch.
const (
	justBefore = 250 * time.Millisecond
	justAfter  = 750 * time.Millisecond
)

// judge stops the load and compares the responses with the log.
func (s *stage) judge(ctx context.Context) (*figures, error) {
	result := s.customers.Stop()
	s.customers = nil
	records, err := judge.Read(ctx, s.node.API)
	if err != nil {
		return nil, err
	}
	switches, err := judge.Switches(records, "shop")
	if err != nil {
		return nil, err
	}
	f := &figures{
		Requests: len(result.Records), Failed: result.Failed(), WebSocketLost: result.Lost,
		Restarted: s.restarted, failures: result.Failures(20), result: result,
		MachineBusy: readProcessor().since(s.processor),
	}
	served, err := judge.Serving(records, "shop") // during a canary two revisions serve
	if err != nil {
		return nil, err
	}
	f.wrong = result.WrongRevision(served)
	f.WrongRevision = len(f.wrong)
	f.timings(switches, s)
	f.broken, err = judge.All(records)
	if err != nil {
		return nil, err
	}
	err = f.verifyLog(ctx, s)
	return f, err
}

func (f *figures) timings(switches []judge.Switch, s *stage) {
	var windows []load.Window
	for i, w := range switches {
		if w.From == 0 {
			continue // the first deployment, before there were customers
		}
		f.Switches++
		windows = append(windows, load.Window{From: w.Committed.Add(-justBefore), To: w.Confirmed.Add(justAfter)})
		until := time.Now()
		if i+1 < len(switches) {
			until = switches[i+1].Committed
		}
		last := f.result.LastTo(w.From, load.Window{From: w.Committed, To: until})
		if !last.IsZero() {
			f.SwitchMS = max(f.SwitchMS, milliseconds(last.Sub(w.Committed)))
		}
		if f.RollbackMS == 0 && w.Committed.After(s.asked) {
			done := w.Confirmed
			if last.After(done) {
				done = last
			}
			f.RollbackMS = milliseconds(done.Sub(s.asked))
		}
	}
	f.P99Steady = milliseconds(f.result.Percentile(0.99, s.quiet...))
	f.P99Switching = milliseconds(f.result.Percentile(0.99, windows...))
}

func milliseconds(d time.Duration) float64 {
	return float64(d.Round(10*time.Microsecond)) / float64(time.Millisecond)
}

// verifyLog verifies the exported log without the daemon, like an auditor.
func (f *figures) verifyLog(ctx context.Context, s *stage) error {
	export, err := s.node.API.Export(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = export.Close() }()
	report, err := audit.VerifyExport(export, audit.Trust{})
	f.AuditRecords = report.Records
	f.AuditVerified = err == nil && report.Failure == nil && report.Records > 0
	return err
}

// onTarget reports whether the switches had no measurable effect on customers.
func (f *figures) onTarget() bool {
	return f.P99Switching < 1.5*f.P99Steady || f.P99Switching <= f.P99Steady+5
}

// The limits above which customers notice something, in milliseconds: the time for a response, and the time with a
// bad revision.
const (
	slowAnswer   = 1000
	slowRollback = 10_000
)

// quickRollback is the target for a rollback, in milliseconds.
const quickRollback = 1000

// missed returns the missed targets that customers do not notice. They usually depend on the machine.
func (f *figures) missed() []string {
	var missed []string
	if !f.onTarget() {
		missed = append(missed,
			fmt.Sprintf("p99 while switching was %.2f ms, in steady state %.2f ms", f.P99Switching, f.P99Steady))
	}
	if f.RollbackMS >= quickRollback {
		missed = append(missed, fmt.Sprintf("the rollback took %.0f ms, the target is %d", f.RollbackMS, quickRollback))
	}
	return missed
}

// verdict returns nil only if customers noticed nothing.
func (f *figures) verdict() error {
	var wrong []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	check(f.Requests > 0, "no request was made")
	check(f.Failed == 0, "%d requests failed", f.Failed)
	check(f.WrongRevision == 0, "%d answers came from a revision that was not active", f.WrongRevision)
	check(f.WebSocketLost == 0, "%d WebSocket sessions were lost", f.WebSocketLost)
	check(f.Switches > 0, "no switch happened")
	check(f.Restarted == 0, "%d instances were restarted by the daemon's restart", f.Restarted)
	check(f.RollbackMS > 0 && f.RollbackMS < slowRollback, "the rollback took %.0f ms", f.RollbackMS)
	check(f.onTarget() || f.P99Switching < slowAnswer, "p99 while switching is %.2f ms, in steady state %.2f ms",
		f.P99Switching, f.P99Steady)
	check(f.AuditVerified, "the audit log does not verify")
	check(len(f.broken) == 0, "%d invariants are broken in the log", len(f.broken))
	return errors.Join(wrong...)
}

func (f *figures) write(path string) error {
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, append(data, '\n'), 0o644)
}

// print prints the table at the end, and all failures.
func (f *figures) print(s *stage) {
	for _, lines := range [][]string{f.failures, f.wrong[:min(20, len(f.wrong))], f.broken} {
		for _, line := range lines {
			s.say("✘ %s", line)
		}
	}
	fmt.Println()
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "customers\trequests\tfailed\tp50\tp99\tmax")
	for _, row := range f.result.Summary() {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", row.Kind, row.Requests, row.Failed, short(row.P50), short(row.P99),
			short(row.Max))
	}
	fmt.Fprintf(w, "all\t%d\t%d\t\t\t\n\n", f.Requests, f.Failed)
	_ = w.Flush()
	mark := func(ok bool, otherwise string) string {
		if ok {
			return "✔"
		}
		return otherwise
	}
	row := func(name, value, want string, ok bool) {
		fmt.Fprintf(w, "%s %s\t%s\t%s\n", mark(ok, "✘"), name, value, want)
	}
	target := func(name, value, want string, ok bool) {
		fmt.Fprintf(w, "%s %s\t%s\t%s\n", mark(ok, "!"), name, value, want)
	}
	row("failed requests", fmt.Sprint(f.Failed), "0", f.Failed == 0)
	row("answers from a revision that was not active", fmt.Sprint(f.WrongRevision), "0", f.WrongRevision == 0)
	row("WebSocket sessions lost", fmt.Sprintf("%d of %d", f.WebSocketLost, f.result.Sessions), "0", f.WebSocketLost == 0)
	row("switches", fmt.Sprint(f.Switches), "", f.Switches > 0)
	row("last request to the old revision after a switch", fmt.Sprintf("%.1f ms", f.SwitchMS), "", true)
	target("rollback, from asking to the last request", fmt.Sprintf("%.0f ms", f.RollbackMS),
		fmt.Sprint("under ", quickRollback), f.RollbackMS > 0 && f.RollbackMS < quickRollback)
	row("p99 in steady state", fmt.Sprintf("%.2f ms", f.P99Steady), "", true)
	target("p99 while switching", fmt.Sprintf("%.2f ms", f.P99Switching),
		"under 1.5 × steady, or within 5 ms", f.onTarget())
	row("instances restarted with the daemon", fmt.Sprint(f.Restarted), "0", f.Restarted == 0)
	row("invariants I1, I3, I5, I7 in the log", fmt.Sprintf("%d broken", len(f.broken)), "0", len(f.broken) == 0)
	row("audit log", fmt.Sprintf("%d records", f.AuditRecords), "verified", f.AuditVerified)
	_ = w.Flush()
	fmt.Println()
	if missed := f.missed(); len(missed) > 0 {
		s.say("%s; %s", strings.Join(missed, "; "), busy(f.MachineBusy))
	}
}

func short(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }

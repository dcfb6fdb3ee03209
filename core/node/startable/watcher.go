package startable

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Refusal says why a node would not start an instance that it runs.
type Refusal struct {
	Service  string `json:"service"`
	Revision int    `json:"revision"`
	Reason   string `json:"reason"`
}

// Watcher checks the instances that a node finds at its start. Later ones have started with its current settings.
type Watcher struct {
	Node    string
	Checker Checker

	refusals atomic.Pointer[[]Refusal]
}

// Refusals returns the result of the last check.
func (w *Watcher) Refusals() []Refusal {
	if refusals := w.refusals.Load(); refusals != nil {
		return *refusals
	}
	return nil
}

// running is a revision with instances on a target.
type running struct {
	service, target string
	revision        int
}

// Run checks until ctx ends. It asks again while a driver does not answer or refuses, because the cause may be on the
// machine, such as a missing account.
func (w *Watcher) Run(ctx context.Context, view func() *state.View) error {
	open := w.findRunning(view())
	pause := retry.Backoff{First: 500 * time.Millisecond, Most: 30 * time.Second}
	for len(open) > 0 {
		w.check(ctx, view(), open)
		if err := retry.Pause(ctx, pause.Next()); err != nil {
			return err
		}
	}

	<-ctx.Done()
	return ctx.Err()
}

// findRunning returns the revisions that run on the node, each without a reason.
func (w *Watcher) findRunning(v *state.View) map[running]string {
	all := map[running]string{}
	for _, inst := range state.Instances.By(v, state.ByNode, w.Node) {
		svc, _ := state.Services.Get(v, inst.Service)
		if inst.Desired == core.DesiredRun && Needs(&svc, inst.Revision) {
			all[running{inst.Service, inst.Target, inst.Revision}] = ""
		}
	}
	return all
}

// check notes the reason for each open revision that is refused, and removes those that can start or run no more.
func (w *Watcher) check(ctx context.Context, v *state.View, open map[running]string) {
	current := w.findRunning(v)
	maps.DeleteFunc(open, func(r running, _ string) bool {
		_, stillRuns := current[r]
		return !stillRuns
	})

	var refusals []Refusal
	for r := range open {
		revision, _ := state.Revisions.Get(v, core.RevisionID(r.service, r.revision))
		workload := Workload{Service: r.service, Spec: revision.Spec}
		switch err := workload.Check(ctx, w.Checker, r.target); {
		case err == nil, core.CodeOf(err) == core.CodeUnsupported:
			delete(open, r)
		case core.CodeOf(err) == core.CodeInvalid:
			open[r] = err.Error()
		}

		if open[r] != "" {
			refusals = append(refusals, Refusal{Service: r.service, Revision: r.revision, Reason: open[r]})
		}
	}
	w.refusals.Store(&refusals)
}

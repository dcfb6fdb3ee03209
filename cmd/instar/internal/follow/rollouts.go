package follow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/progress"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Redraw is the interval at which a live display is drawn again when nothing changes.
const Redraw = time.Second

const (
	// replicationDelay is how long a node may not know a rollout yet that another node has started.
	replicationDelay = 10 * time.Second
	// unreachableAfter is how long the daemon may not answer before the user is told.
	unreachableAfter = 5 * time.Second
)

// Expectation returns the revision that should serve when a rollout is over; 0: none.
type Expectation func(*core.Rollout) int

// ToSucceed expects every rollout to succeed.
func ToSucceed(r *core.Rollout) int { return r.To }

// AsPlanned expects the revisions of a plan to serve.
func AsPlanned(plan *core.Plan) Expectation {
	revisions := map[string]int{}
	for i := range plan.Services {
		revisions[plan.Services[i].Service] = plan.Services[i].To
	}
	return func(r *core.Rollout) int {
		if revision, ok := revisions[r.Service]; ok {
			return revision
		}
		return r.To
	}
}

// Rollouts follows rollouts until all of them are done. It returns an error if one does not end as expected, and one
// with exit code 3 after -timeout (0: none) or when the user interrupts.
func Rollouts(u *ui.UI, c *cli.Context, api *client.Client, ids []string, want Expectation) error {
	ctx, timeout, quiet := c.Context, c.Duration("timeout"), ui.ForPrograms(c)
	waiting := ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	w := &waiter{
		UI: u, client: api, ids: ids, want: want, quiet: quiet, began: time.Now(), seen: map[string]bool{},
		troubles: map[string][]core.Trouble{},
	}
	w.answered = w.began
	if !quiet {
		w.screen = progress.NewScreen(u.Out, u.IsTerminal, ui.TerminalWidth, u.Style)
	}
	err := w.follow(waiting)
	switch {
	case err == nil:
		return w.outcome(ctx)
	case ctx.Err() != nil:
		return ui.StoppedWaiting("stopped waiting; the rollout continues").
			WithHint("instar rollout watch %s", ids[0])
	case errors.Is(err, context.DeadlineExceeded):
		return ui.StoppedWaiting("not done after %s; the rollout continues", timeout).
			WithHint("instar rollout watch %s", ids[0])
	}
	return err
}

// waiter follows a set of rollouts.
type waiter struct {
	*ui.UI
	client   *client.Client
	ids      []string
	want     Expectation
	quiet    bool            // the output is for a program: print only failures
	screen   progress.Screen // nil: show nothing
	views    []core.RolloutView
	began    time.Time
	seen     map[string]bool           // rollouts that the node has returned
	answered time.Time                 // the last answer of the daemon
	warned   bool                      // the user knows that the daemon does not answer
	troubles map[string][]core.Trouble // the last ones of each rollout: the API drops them together with their instances
}

// follow reads the rollouts again at every change of the cluster, and once a second.
func (w *waiter) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan struct{}, 1)
	go func() {
		for _, err := range w.client.Watch(ctx, client.Watch{}) {
			if err != nil {
				return // the ticker continues, and its requests report the error
			}
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	}()
	tick := time.NewTicker(Redraw)
	defer tick.Stop()
	for {
		done, err := w.poll(ctx)
		if done || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// poll reads all rollouts and shows them.
func (w *waiter) poll(ctx context.Context) (done bool, err error) {
	w.views, done = w.views[:0], true
	for _, id := range w.ids {
		v, err := w.client.Rollout(ctx, id)
		if err != nil {
			return false, w.retryable(ctx, id, err)
		}
		w.seen[id], w.answered, w.warned = true, time.Now(), false
		if len(v.Progress.Troubles) > 0 {
			w.troubles[id] = v.Progress.Troubles
		}
		w.views = append(w.views, v)
		done = done && v.Rollout.Phase.Done()
	}
	if w.screen != nil {
		if err := w.screen.Show(w.views, time.Now()); err != nil {
			return false, fmt.Errorf("show the progress: %w", err)
		}
	}
	return done, nil
}

// retryable returns nil if another poll may succeed: the daemon restarts, or its node does not have the rollout yet.
func (w *waiter) retryable(ctx context.Context, id string, err error) error {
	switch {
	case ctx.Err() != nil:
		return err
	case core.IsNotFound(err) && !w.seen[id] && time.Since(w.began) < replicationDelay:
		return nil
	case core.IsNotFound(err) && w.seen[id]:
		return ui.Failed("rollout %s was deleted together with its service, or by a restore of the cluster", id)
	case !core.Retryable(err):
		return err
	}
	if !w.warned && time.Since(w.answered) > unreachableAfter {
		w.warned = true
		w.SayErr("%s %v; still trying, and the rollout continues\n", w.Style.Warn("no answer:"), err)
	}
	return nil
}

// outcome prints which revisions serve now, and why rollouts did not end as expected.
func (w *waiter) outcome(ctx context.Context) error {
	failed := 0
	for i := range w.views {
		r := &w.views[i].Rollout
		result, isWell := w.describeResult(ctx, r)
		switch {
		case !r.Reached(w.want(r)):
			failed++
			w.explain(r, result)
		case !isWell:
			w.SayWarnings([]string{result})
		default:
			w.sayServing(r, result)
		}
	}
	if failed > 0 {
		return ui.ErrReported
	}
	return nil
}

// describeResult says what serves after a rollout. One that is undone has not verified the old revision.
func (w *waiter) describeResult(ctx context.Context, r *core.Rollout) (result string, isWell bool) {
	v, _ := w.client.Service(ctx, r.Service, 0) // without it, the rollout is all that is known
	if v.Service.Rollouts > r.Number && v.Service.Active != r.LeadsTo() {
		return fmt.Sprintf("service %s: a later rollout has given the traffic to revision %d",
			r.Service, v.Service.Active), false
	}
	if v.Service.Active != 0 && v.Service.Count == 0 {
		return fmt.Sprintf("service %s: revision %d is active, without instances", r.Service, v.Service.Active), true
	}
	if isUndone := r.From != 0 && r.LeadsTo() != r.To; isUndone {
		why := MemberLeft(&v)
		if why == "" && v.Service.Count > 0 && v.Healthy == 0 {
			why = "no instance is healthy"
		}
		if why != "" {
			return fmt.Sprintf("service %s has revision %d, but %s", r.Service, r.LeadsTo(), why), false
		}
	}
	return fmt.Sprintf("service %s: %s", r.Service, serves(r.LeadsTo())), true
}

func serves(revision int) string {
	if revision == 0 {
		return "no revision serves"
	}
	return fmt.Sprintf("revision %d serves", revision)
}

func (w *waiter) explain(r *core.Rollout, result string) {
	message, logs := r.Reason, []string(nil)
	switch {
	case r.Phase == core.RolloutSuperseded:
		message = r.LastNote()
	case r.Failure != nil:
		message, logs = r.Failure.Message, r.Failure.Logs
	}
	w.TellErr("%s %s\n", w.Style.Bad(fmt.Sprintf("rollout %s %s:", r.ID(), r.Phase)), table.Clean(message))
	troubles := w.troubles[r.ID()]
	for _, t := range troubles[:min(3, len(troubles))] {
		if !strings.Contains(message, t.Message) {
			w.TellErr("  %s on %s: %s\n", t.Instance, t.Node, table.Clean(t.Message))
		}
		w.printLogs(t.Logs)
	}
	if more := len(troubles) - 3; more > 0 {
		w.TellErr("  and %d more\n", more)
	}
	if len(troubles) == 0 {
		w.printLogs(logs)
	}
	if r.Phase != core.RolloutSuperseded {
		w.TellErr("  %s\n", result)
	}
	w.TellErr("  more: instar rollout show %s\n", r.ID())
}

func (w *waiter) printLogs(lines []string) {
	for _, line := range lines {
		w.SayErr("    | %s\n", table.Clean(line))
	}
}

package gitsource

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/rights"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// roundTimeout limits one round of a worker, which may include downloads of artifacts.
	roundTimeout = 15 * time.Minute
	// minPause is the time between two rounds, however many webhooks arrive.
	minPause = 250 * time.Millisecond
	// The back-off after failures.
	firstRetry = 2 * time.Second
	maxRetry   = 5 * time.Minute
)

// signal wakes a worker. Signals that arrive during a round cause one more round.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// follower runs the workers for one generation of a source.
type follower struct {
	*Feature
	source *core.Source
	seq    uint64 // of the source
	http   *http.Client
	log    hclog.Logger

	wakeBranch, wakeReport, wakePlans signal
}

func newFollower(feature *Feature, source core.Source, seq uint64) *follower {
	return &follower{
		Feature: feature, source: &source, seq: seq, http: git.NewHTTPClient(source.Spec.CA),
		log:        feature.Logger.Named("source").With("source", source.Name),
		wakeBranch: make(signal, 1), wakeReport: make(signal, 1), wakePlans: make(signal, 1),
	}
}

// worker is a task that a follower repeats.
type worker struct {
	round func(context.Context) error
	wake  signal
	// record puts the result of a round into the status.
	record func(status *core.SourceStatus, err error)
}

func (f *follower) start(ctx context.Context, group *sync.WaitGroup) {
	run := func(w worker) { group.Go(func() { f.repeat(ctx, w) }) }
	if f.source.Paused == "" {
		run(worker{(&branch{follower: f}).poll, f.wakeBranch, func(s *core.SourceStatus, err error) {
			s.Generation, s.Failing = f.source.Generation, f.failing(s.Failing, err)
		}})
	}
	if f.source.Spec.Forge == nil {
		return
	}
	run(worker{
		(&reporter{follower: f}).report, f.wakeReport,
		func(s *core.SourceStatus, err error) { s.Reporting = f.failing(s.Reporting, err) },
	})
	if !f.source.Spec.Forge.NoPlans {
		run(worker{
			(&planner{follower: f}).planAll, f.wakePlans,
			func(s *core.SourceStatus, err error) { s.Planning = f.failing(s.Planning, err) },
		})
	}
}

// notice wakes the workers that a change of the state concerns.
func (f *follower) notice(change state.Change) {
	switch {
	case change.Kind == core.KindRollout:
		f.wakeReport.send()
		if r, _ := state.Rollouts.Get(f.State.View(), change.ID); f.source.Spec.Prune && r.Phase.Good() &&
			f.mayPruneAfter(r.Service) {
			f.wakeBranch.send()
		}
	case change.Kind == core.KindSecret && slices.Contains(f.source.Spec.Secrets(), change.ID):
		f.wakeBranch.send()
		f.wakeReport.send()
		f.wakePlans.send()
	}
}

// mayPruneAfter reports whether an undeclared service may have waited for the rollout of a service.
func (f *follower) mayPruneAfter(service string) bool {
	status := f.status()
	return len(status.Undeclared) > 0 && slices.Contains(status.Services, service)
}

// repeat runs a worker at the interval of the source, when it is woken, and with back-off after a failure.
func (f *follower) repeat(ctx context.Context, w worker) {
	defer f.http.CloseIdleConnections()
	again := retry.Backoff{First: firstRetry, Most: maxRetry}
	for ctx.Err() == nil {
		err := f.runRound(ctx, w.round)
		if ctx.Err() != nil {
			return
		}
		err = errors.Join(err,
			f.updateStatus(ctx, core.VerbSourceObserve, func(status *core.SourceStatus) { w.record(status, err) }))
		pause, wait := minPause, time.Duration(f.source.Spec.Interval)
		if err != nil || w.wake == f.wakeBranch && f.status().Refused != nil {
			// a refused commit is retried before a long interval ends
			wait = min(wait, again.Next())
		} else {
			again.Reset()
		}
		if err != nil {
			f.log.Warn("failed", "error", err)
		}
		if answer, is := errors.AsType[*forge.Error](err); is {
			pause = max(firstRetry, answer.RetryAfter)
		}
		sleep(ctx, pause, nil)
		sleep(ctx, wait-pause, w.wake)
	}
}

func sleep(ctx context.Context, d time.Duration, wake signal) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	case <-wake:
	}
}

// runRound runs a round with the rights of the source. It recovers from a panic: a commit that hits a bug in a parser
// would otherwise end one leader after the other.
func (f *follower) runRound(ctx context.Context, round func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			f.log.Error("panic", "cause", value, "stack", string(debug.Stack()))
			err = errors.New("internal error; the log of the leader has the cause")
		}
	}()
	ctx = identity.WithCaller(ctx, identity.Caller{
		Principal: f.source.Principal(), Role: core.AccessDeployer, Services: f.source.Spec.Services,
	})
	return round(rights.WithMembers(ctx, f.State))
}

func (f *follower) status() core.SourceStatus {
	status, _ := state.SourceStates.Get(f.State.View(), f.source.Name)
	return status
}

func (f *follower) updateStatus(ctx context.Context, verb core.Verb, change func(*core.SourceStatus)) error {
	return f.updateSourceStatus(ctx, verb.By(f.source.Principal(), ""), f.source,
		func(_ *state.Tx, status *core.SourceStatus) error {
			change(status)
			return nil
		})
}

// failing returns the failure to store after a round that has ended with err.
func (f *follower) failing(was *core.Failing, err error) *core.Failing {
	if err == nil {
		return nil
	}
	switch text := spec.Line(err.Error(), maxError); {
	case was == nil:
		return &core.Failing{Since: f.Now().UTC().Round(0), Error: text}
	case !cause.IsSame(was.Error, text):
		return &core.Failing{Since: was.Since, Error: text}
	}
	return was
}

// label names the cluster and the source on a forge.
func (f *follower) label() string { return fmt.Sprintf("instar/%s/%s", f.Cluster(), f.source.Name) }

func (f *follower) openForge(ctx context.Context) (*forge.Client, error) {
	token, err := f.readSecret(ctx, f.source.Spec.Forge.Token)
	return &forge.Client{Spec: *f.source.Spec.Forge, Token: token, HTTP: f.http}, err
}

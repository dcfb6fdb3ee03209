// Package gitsource is the leader's loop over Git sources. Each source has three workers, so that a slow forge delays no rollout: one applies
// the branch (branch.go), one reports the results on the commits (report.go), and one puts plans on merge requests (plans.go).
//
// A source acts as a deployer. Its changes pass the same checks as those of a token with that role.
package gitsource

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Verbs are the operations that the loop uses.
type Verbs interface {
	Schemas() spec.Schemas
	AdmitSource(d core.DeclaredSource) (core.DeclaredSource, error)
	PlanCommit(ctx context.Context, source *core.Source, commit core.Commit, set core.Set) (plan core.Plan, prunes []string, err error)
	ApplyCommit(ctx context.Context, source *core.Source, commit core.Commit, set core.Set) error
	PruneUndeclared(ctx context.Context, source *core.Source, commit core.Commit) error
	UpdateSourceStatus(ctx context.Context, meta core.Meta, source *core.Source, change func(*state.Tx, *core.SourceStatus) error) error
}

// Secrets decrypts values of secrets.
type Secrets interface {
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
}

// Config configures the loop. All fields are required.
type Config struct {
	State   *state.State
	Verbs   Verbs
	Secrets Secrets
	// Authorize refuses a set that the caller in ctx may not apply.
	Authorize func(ctx context.Context, set core.Set) error
	Cluster   func() string // its name, which distinguishes the results of several clusters on a forge
	Now       func() time.Time
	Logger    hclog.Logger
}

// Controller follows the sources while its loop runs. It also answers webhooks and plans sources.
type Controller struct {
	Config

	mu        sync.Mutex
	followers map[string]*follower // by source
}

// New returns a Controller.
func New(c Config) *Controller {
	return &Controller{Config: c, followers: map[string]*follower{}}
}

// Loops returns the loop over sources. It waits for the approval of a recovery, so that a test of a backup does not
// write to the forge.
func (c *Controller) Loops() []loop.Loop {
	return []loop.Loop{{
		Name:    "sources",
		Watches: []core.Kind{core.KindSource, core.KindRollout, core.KindSecret},
		Writes:  deploy.Writes(core.KindSourceStatus),
		Start: func(term *loop.Term) loop.Reconciler {
			return loop.RoundFunc(func(_ context.Context, due loop.Due) (time.Duration, error) {
				c.match(term.Jobs, due.Changes)
				return 0, nil
			})
		},
	}}
}

// match tells the followers about changes, stops those of changed and deleted sources, and starts missing ones. Each
// follower is a job with the name of its source.
func (c *Controller) match(jobs *loop.Jobs, changes []state.Change) {
	view := c.State.View()
	c.mu.Lock()
	followers := maps.Clone(c.followers)
	c.mu.Unlock()
	for name, f := range followers {
		if state.Sources.Seq(view, name) != f.seq {
			jobs.Stop(name)
			continue
		}
		for _, change := range changes {
			f.notice(change)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, source := range state.Sources.All(view) {
		if c.followers[name] == nil {
			f := newFollower(&c.Config, source, state.Sources.Seq(view, name))
			c.followers[name] = f
			jobs.Start(name, func(ctx context.Context) { c.follow(ctx, f) })
		}
	}
}

// follow runs a follower until ctx ends, and then forgets it.
func (c *Controller) follow(ctx context.Context, f *follower) {
	var workers sync.WaitGroup
	f.start(ctx, &workers)
	<-ctx.Done()
	workers.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.followers, f.source.Name)
}

// Notify authenticates a webhook, and polls its source now. An anonymous caller does not learn which sources exist.
func (c *Controller) Notify(ctx context.Context, name string, hook forge.Webhook) error {
	source, _ := state.Sources.Get(c.State.View(), name)
	secret, err := c.readSecret(ctx, source.Spec.WebhookSecret)
	if err != nil {
		c.Logger.Debug("cannot authenticate a webhook", "source", name, "error", err)
	}
	if !hook.IsAuthentic(secret) {
		return core.Errorf(core.CodeDenied, "no source named %q has a webhook with this secret", name).
			WithHint("the secret in the forge must be the value of the secret that webhook_secret names")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.followers[name]; f != nil { // otherwise it polls when it starts
		f.wakeBranch.send()
		f.wakePlans.send()
	}
	return nil
}

// PlanSource returns what declaring a source would change, in the source and in the services.
func (c *Controller) PlanSource(ctx context.Context, d core.DeclaredSource) (core.SourcePlan, error) {
	d, err := c.Verbs.AdmitSource(d)
	if err != nil {
		return core.SourcePlan{}, err
	}
	out := core.SourcePlan{Source: d.Name, Action: core.ActionCreate, Diff: spec.DiffSource(nil, &d.Spec)}
	if stored, exists := state.Sources.Get(c.State.View(), d.Name); exists {
		if out.Action, out.Diff = core.ActionUpdate, spec.DiffSource(&stored.Spec, &d.Spec); len(out.Diff) == 0 {
			out.Action = core.ActionNone
		}
	}
	f := newFollower(&c.Config, core.Source{Name: d.Name, Spec: d.Spec}, 0)
	defer f.http.CloseIdleConnections()
	if err := f.runRound(ctx, func(ctx context.Context) error { return f.planBranch(ctx, &out) }); err != nil {
		out.Error = explanation(newRefusal(core.Commit{}, err))
	}
	return out, nil
}

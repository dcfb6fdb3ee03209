// Package copies makes parallel environments from the revisions that serve.
package copies

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Engine is what a Maker needs of deploy.Engine.
type Engine interface {
	Execute(ctx context.Context, meta core.Meta, fn func(*state.Tx) (core.Applied, error)) (core.Applied, error)
	SubmitDerived(ctx context.Context, tx *state.Tx, meta core.Meta, set core.Set, reason string) (core.Applied, error)
}

// Maker makes and updates copies of environments.
type Maker struct {
	state  *state.State
	engine Engine
	now    func() time.Time
}

// NewMaker makes a Maker.
func NewMaker(st *state.State, engine Engine, now func() time.Time) *Maker {
	return &Maker{state: st, engine: engine, now: now}
}

// CopyEnvironment makes a parallel environment from the revisions that serve: with services, configs and routes of its
// own, and fewer instances. A copy that exists already keeps its services, unless the caller asks for an update.
func (m *Maker) CopyEnvironment(
	ctx context.Context, meta core.Meta, name string, asked core.EnvironmentCopy,
) (core.Applied, error) {
	if err := completeCopy(&asked); err != nil {
		return core.Applied{}, err
	}
	if !asked.Plan {
		return m.engine.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
			return m.copyIn(ctx, tx, meta, name, &asked)
		})
	}
	var planned core.Applied
	err := m.state.Rehearse(func(tx *state.Tx) (err error) {
		if err := state.CheckNotFrozen(tx); err != nil {
			return err
		}
		planned, err = m.copyIn(ctx, tx, meta, name, &asked)
		return err
	})
	return core.Applied{Plan: planned.Plan}, err
}

// completeCopy checks and normalises the description of a copy.
func completeCopy(asked *core.EnvironmentCopy) (err error) {
	if err := core.CheckName("environment", asked.As); err != nil {
		return err
	}
	if asked.TTL < 0 || asked.Count < 0 {
		return core.Errorf(core.CodeInvalid, "the time and the number of instances of a copy cannot be negative")
	}
	if asked.TTL != 0 && asked.Forever {
		return core.Errorf(core.CodeInvalid, "a copy cannot have a time and live for ever").WithHint("leave one of them out")
	}
	if asked.Outside == nil {
		asked.Outside = &core.CopyOutside{}
	}
	if asked.Host != "" {
		asked.Host, err = spec.CheckHost(asked.Host)
	}
	return err
}

// copyIn is the part of CopyEnvironment in its transaction.
func (m *Maker) copyIn(
	ctx context.Context, tx *state.Tx, meta core.Meta, name string, asked *core.EnvironmentCopy,
) (core.Applied, error) {
	from, exists := state.Environments.Get(tx, name)
	if !exists {
		return core.Applied{}, state.ErrNoEnvironment(name)
	}
	was, exists := state.Environments.Get(tx, asked.As)
	if exists && was.CopyOf != name {
		return core.Applied{}, core.Errorf(core.CodeConflict, "there is an environment named %q already", asked.As).
			WithObject(core.KindEnvironment, asked.As).WithHint("choose another name: instar environment copy %s -as NAME", name)
	}
	c := copier{r: tx, caller: identity.CallerOf(ctx), from: &from, was: &was, asked: asked}
	next, err := c.environment(m.now())
	if err != nil {
		return core.Applied{}, err
	}
	diff := diffCopies(&was, &next)
	if exists && !asked.Update {
		return c.extend(tx, &next, diff)
	}
	set, err := c.copy(&next)
	if err != nil {
		return core.Applied{}, err
	}
	if len(diff) > 0 || !slices.Equal(was.Services, next.Services) {
		state.Environments.Put(tx, next.Name, next) // first, so that admission knows that the services are those of a copy
	}
	data, err := c.fill(tx, meta, m.now().UTC().Round(0))
	if err != nil {
		return core.Applied{}, err
	}
	applied, err := m.engine.SubmitDerived(ctx, tx, meta, set, "copy of environment "+name)
	if err != nil {
		return core.Applied{}, err
	}
	c.describe(applied.Plan, &next, slices.Concat(diff, data.diff))
	if asked.WithData {
		applied.Restores, applied.Note = data.restores, ""
	}
	return applied, nil
}

// copier makes the declaration of a copy.
type copier struct {
	r      state.Reader
	caller identity.Caller
	from   *core.Environment
	was    *core.Environment // the copy before the change; without a name if it is new
	asked  *core.EnvironmentCopy
	with   []string // the copied services outside the environment
	set    core.Set
}

// named returns the name that the copy of something has.
func (c *copier) named(name string) string { return c.asked.As + "-" + name }

// isCopied reports whether the copy has a service of its own instead of a service.
func (c *copier) isCopied(service string) bool {
	return slices.Contains(c.from.Services, service) || slices.Contains(c.with, service)
}

// environment returns the copy as it will be stored. Its Services are still those that it has now.
func (c *copier) environment(now time.Time) (core.Environment, error) {
	next, outside := *c.was, c.asked.Outside
	if next.Name == "" {
		next = core.Environment{Format: core.Format, Name: c.asked.As, CopyOf: c.from.Name, Created: now.UTC().Round(0)}
	}
	if c.asked.TTL != 0 || c.asked.Forever {
		next.Until = until(now, c.asked.TTL.Std())
	}
	if err := c.checkOutside(outside); err != nil {
		return next, err
	}
	c.with = slices.Clone(outside.With)
	for _, own := range next.Own {
		c.with = append(c.with, strings.TrimPrefix(own, c.named("")))
	}
	c.with = slices.DeleteFunc(sortedSet(c.with), func(service string) bool {
		return slices.Contains(c.from.Services, service)
	})
	next.Own = nil
	for _, service := range c.with {
		next.Own = append(next.Own, c.named(service))
	}
	isReplaced := func(service string) bool { return slices.Contains(outside.With, service) }
	next.Shared = slices.DeleteFunc(sortedSet(slices.Concat(next.Shared, outside.Share)), isReplaced)
	if len(next.Own) > 0 {
		return next, state.CheckLevel(c.r, "a copy with services from outside its environment", core.LevelGuards)
	}
	return next, nil
}

// checkOutside refuses names that -with and -share cannot take.
func (c *copier) checkOutside(outside *core.CopyOutside) error {
	for _, service := range outside.With {
		switch svc, exists := state.Services.Get(c.r, service); {
		case !exists || svc.Deleting:
			return state.ErrNoService(service)
		case slices.Contains(c.from.Services, service):
			return core.Errorf(core.CodeInvalid, "service %q belongs to environment %q, so the copy has its own anyway",
				service, c.from.Name).
				WithObject(core.KindService, service).WithHint("-with is for services outside the environment, such as a database")
		case slices.Contains(outside.Share, service):
			return core.Errorf(core.CodeInvalid, "the copy cannot share the service %q and have its own", service).
				WithHint("leave out -share %s", service)
		}
	}
	for _, shared := range outside.Share {
		if err := c.checkShared(shared); err != nil {
			return err
		}
	}
	return nil
}

// checkShared refuses a value of -share that names neither a service nor a secret.
func (c *copier) checkShared(shared string) error {
	name, isSecret := strings.CutPrefix(shared, admission.SharedSecret)
	secret, stored := state.Secrets.Get(c.r, name)
	hasSecret := stored && secret.Removed.IsZero()
	switch svc, exists := state.Services.Get(c.r, shared); {
	case isSecret && hasSecret, exists && !svc.Deleting:
		return nil
	case isSecret:
		return secrets.ErrNoSecret(name)
	case hasSecret:
		return core.Errorf(core.CodeNotFound, "no service named %q", name).WithObject(core.KindService, name).
			WithHint("for the secret, write -share %s%s", admission.SharedSecret, name)
	}
	return state.ErrNoService(name)
}

// diffCopies compares what a copy has besides the services of its environment.
func diffCopies(was, next *core.Environment) (diff []core.Diff) {
	end := func(is *core.Environment) string {
		if is.Until.IsZero() {
			return ""
		}
		return is.Until.UTC().Format(time.RFC3339)
	}
	for _, d := range []core.Diff{
		{Path: "ends", Old: end(was), New: end(next)},
		{Path: "with", Old: strings.Join(was.Own, ", "), New: strings.Join(next.Own, ", ")},
		{Path: "share", Old: strings.Join(was.Shared, ", "), New: strings.Join(next.Shared, ", ")},
	} {
		if d.Old != d.New {
			diff = append(diff, d)
		}
	}
	return diff
}

// extend changes the end of a copy and what it shares, and none of its services.
func (c *copier) extend(tx *state.Tx, next *core.Environment, diff []core.Diff) (core.Applied, error) {
	for _, service := range c.was.AllServices() {
		if c.caller.Role == core.AccessDeployer && !admission.MayChangeOrOwns(c.r, c.caller, service) {
			return core.Applied{}, c.denied(service, "which belongs to the copy")
		}
	}
	for _, service := range c.from.Services { // their tasks may use the shared services, so their owner decides
		if !slices.Equal(next.Shared, c.was.Shared) && !c.mayChange(service) {
			return core.Applied{}, c.denied(service, "whose access to other services the copy would get")
		}
	}
	if flag := c.unmetFlag(next); flag != "" {
		return core.Applied{}, core.Errorf(core.CodeConflict, "the copy %q exists, and %s would change its services",
			next.Name, flag).
			WithObject(core.KindEnvironment, next.Name).
			WithHint("add -update, which also gives them the versions that serve in %s", c.from.Name)
	}
	plan := core.EnvironmentPlan{Environment: next.Name, Action: core.ActionUpdate, Stays: next.Services, Diff: diff}
	applied := core.Applied{}
	if len(diff) == 0 {
		plan.Action = core.ActionNone
		applied.Note = fmt.Sprintf("the copy %s exists; -update gives it the versions that serve in %s",
			next.Name, c.from.Name)
	} else {
		state.Environments.Put(tx, next.Name, *next)
	}
	applied.Plan = &core.Plan{Services: []core.ServicePlan{}, Environments: []core.EnvironmentPlan{plan}}
	return applied, nil
}

// unmetFlag returns an option that the services of an existing copy do not have; empty: none.
func (c *copier) unmetFlag(next *core.Environment) string {
	hasHost, hasCount := c.asked.Host == "", c.asked.Count <= 1
	for _, service := range next.Services {
		svc, _ := state.Services.Get(c.r, service)
		rev, _ := state.Revisions.Get(c.r, core.RevisionID(service, svc.Revision))
		hasHost = hasHost ||
			slices.ContainsFunc(rev.Spec.Routes, func(r core.RouteSpec) bool { return r.Host == c.asked.Host })
		hasCount = hasCount || svc.Count == c.asked.Count
	}
	switch {
	case !slices.Equal(next.Own, c.was.Own):
		return "-with"
	case c.asked.WithData && !c.hasData():
		return "-with-data"
	case !hasHost:
		return "-host"
	case !hasCount:
		return "-count"
	}
	return ""
}

func (c *copier) mayChange(service string) bool {
	return c.caller.Role != core.AccessDeployer || c.caller.MayChange(service)
}

func (c *copier) denied(service, why string) error {
	return core.Errorf(core.CodeDenied, "%s may not change the service %q, %s", c.caller.Principal, service, why).
		WithObject(core.KindService, service).
		WithHint("a copy needs a token that names the services of both the original and the copy")
}

// until returns when a copy ends that lives for ttl from now on; zero: never.
func until(now time.Time, ttl time.Duration) time.Time {
	if ttl == 0 {
		return time.Time{}
	}
	return now.Add(ttl).UTC().Round(time.Second)
}

func sortedSet(names []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

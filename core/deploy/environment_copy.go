package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// CopyEnvironment makes a parallel environment from the revisions that serve: with services, configs and routes of its own, and fewer
// instances. A copy that exists already keeps its services, unless the caller asks for an update.
func (e *Engine) CopyEnvironment(ctx context.Context, meta core.Meta, name string, asked core.EnvironmentCopy) (core.Applied, error) {
	if err := completeCopy(&asked); err != nil {
		return core.Applied{}, err
	}
	if asked.Plan {
		meta.RequestID = "" // a plan is never the repetition of a request
	}
	var plan *core.Plan
	applied, err := e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		applied, err := e.copyIn(ctx, tx, meta, name, &asked)
		if err == nil && asked.Plan {
			plan, err = applied.Plan, errOnlyPlanned
		}
		return applied, err
	})
	if errors.Is(err, errOnlyPlanned) {
		return core.Applied{Plan: plan}, nil
	}
	return applied, err
}

// errOnlyPlanned discards the transaction of a plan.
var errOnlyPlanned = errors.New("only planned")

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
func (e *Engine) copyIn(ctx context.Context, tx *state.Tx, meta core.Meta, name string, asked *core.EnvironmentCopy) (core.Applied, error) {
	from, exists := state.Environments.Get(tx, name)
	if !exists {
		return core.Applied{}, errNoEnvironment(name)
	}
	was, exists := state.Environments.Get(tx, asked.As)
	if exists && was.CopyOf != name {
		return core.Applied{}, core.Errorf(core.CodeConflict, "there is an environment named %q already", asked.As).
			WithObject(core.KindEnvironment, asked.As).WithHint("choose another name: instar environment copy %s -as NAME", name)
	}
	c := copier{r: tx, caller: identity.CallerOf(ctx), from: &from, was: &was, asked: asked}
	next, err := c.environment(e.now())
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
	change := Change{Meta: meta, Set: set, Reason: "copy of environment " + name, Derived: true, Quiet: asked.Plan}
	applied, err := e.SubmitIn(ctx, tx, change)
	if err != nil {
		return core.Applied{}, err
	}
	c.describe(applied.Plan, &next, diff)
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
	c.with = slices.DeleteFunc(sortedSet(c.with), func(service string) bool { return slices.Contains(c.from.Services, service) })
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

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// checkOutside refuses names that -with and -share cannot take.
func (c *copier) checkOutside(outside *core.CopyOutside) error {
	for _, service := range outside.With {
		switch svc, exists := state.Services.Get(c.r, service); {
		case !exists || svc.Deleting:
			return ErrNoService(service)
		case slices.Contains(c.from.Services, service):
			return core.Errorf(core.CodeInvalid, "service %q belongs to environment %q, so the copy has its own anyway", service, c.from.Name).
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
	name, isSecret := strings.CutPrefix(shared, sharedSecret)
	secret, stored := state.Secrets.Get(c.r, name)
	hasSecret := stored && secret.Removed.IsZero()
	switch svc, exists := state.Services.Get(c.r, shared); {
	case isSecret && hasSecret, exists && !svc.Deleting:
		return nil
	case isSecret:
		return errNoSecret(name)
	case hasSecret:
		return core.Errorf(core.CodeNotFound, "no service named %q", name).WithObject(core.KindService, name).
			WithHint("for the secret, write -share %s%s", sharedSecret, name)
	}
	return ErrNoService(name)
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
		if c.caller.Role == core.AccessDeployer && !mayChangeOrOwns(c.r, c.caller, service) {
			return core.Applied{}, c.denied(service, "which belongs to the copy")
		}
	}
	for _, service := range c.from.Services { // their tasks may use the shared services, so their owner decides
		if !slices.Equal(next.Shared, c.was.Shared) && !c.mayChange(service) {
			return core.Applied{}, c.denied(service, "whose access to other services the copy would get")
		}
	}
	if flag := c.unmetFlag(next); flag != "" {
		return core.Applied{}, core.Errorf(core.CodeConflict, "the copy %q exists, and %s would change its services", next.Name, flag).
			WithObject(core.KindEnvironment, next.Name).WithHint("add -update, which also gives them the versions that serve in %s", c.from.Name)
	}
	plan := core.EnvironmentPlan{Environment: next.Name, Action: core.ActionUpdate, Stays: next.Services, Diff: diff}
	applied := core.Applied{}
	if len(diff) == 0 {
		plan.Action = core.ActionNone
		applied.Note = fmt.Sprintf("the copy %s exists; -update gives it the versions that serve in %s", next.Name, c.from.Name)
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
		hasHost = hasHost || slices.ContainsFunc(rev.Spec.Routes, func(r core.RouteSpec) bool { return r.Host == c.asked.Host })
		hasCount = hasCount || svc.Count == c.asked.Count
	}
	switch {
	case !slices.Equal(next.Own, c.was.Own):
		return "-with"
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
		WithObject(core.KindService, service).WithHint("a copy needs a token that names the services of both the original and the copy")
}

// copy returns the declaration of the copy, and adds its services to next.
func (c *copier) copy(next *core.Environment) (core.Set, error) {
	d := core.DeclaredEnvironment{Name: c.asked.As}
	for _, service := range c.from.Services {
		d.Services = append(d.Services, c.named(service))
	}
	for _, service := range slices.Concat(c.from.Services, c.with) {
		if !c.mayChange(service) {
			return core.Set{}, c.denied(service, "whose secrets and access the copy would get")
		}
		if !c.mayChange(c.named(service)) {
			return core.Set{}, c.denied(c.named(service), "which the copy would have")
		}
		if err := c.service(service); err != nil {
			return core.Set{}, err
		}
	}
	next.Services = sortedSet(slices.Concat(next.Services, d.Services)) // the apply removes those that the original has lost
	c.set.Environments = []core.DeclaredEnvironment{d}
	c.set = spec.NormaliseSet(c.set)
	c.awaitOwnServices(next)
	return c.set, nil
}

// awaitOwnServices lets the services of the environment wait for those of the copy that they call, so that a migration finds its database.
func (c *copier) awaitOwnServices(next *core.Environment) {
	for _, own := range c.set.Services {
		if !slices.Contains(next.Own, own.Name) || len(own.Spec.DependsOn) > 0 { // it may wait for its callers
			continue
		}
		for i := range c.set.Services {
			d := &c.set.Services[i]
			if !slices.Contains(next.Own, d.Name) && slices.ContainsFunc(d.Spec.Calls, func(call core.Call) bool { return call.Service == own.Name }) {
				d.Spec.DependsOn = sortedSet(append(slices.Clip(d.Spec.DependsOn), own.Name))
			}
		}
	}
}

// describe adds to the plan what the copy has in common with its original.
func (c *copier) describe(plan *core.Plan, next *core.Environment, diff []core.Diff) {
	for i := range plan.Environments {
		e := &plan.Environments[i]
		if e.Environment != next.Name {
			continue
		}
		e.Diff = append(e.Diff, diff...)
		if c.was.Name == "" {
			e.Action = core.ActionCreate
		} else if len(diff) > 0 {
			e.Action = core.ActionUpdate
		}
	}
	stored, _ := state.Environments.Get(c.r, next.Name)
	scope := copyScope{r: c.r, is: &stored}
	for i := range plan.Services {
		sp := &plan.Services[i]
		at := slices.IndexFunc(c.set.Services, func(d core.Declared) bool { return d.Name == sp.Service })
		if at < 0 || sp.Action == core.ActionNone {
			continue
		}
		sp.Warnings = append(sp.Warnings, scope.warnings(sp.Service, &c.set.Services[at].Spec)...)
	}
}

func (c *copier) service(name string) error {
	svc, _ := state.Services.Get(c.r, name)
	rev, exists := state.Revisions.Get(c.r, core.RevisionID(name, svc.Active))
	if !exists {
		return core.Errorf(core.CodeConflict, "service %q does not serve yet, so it cannot be copied", name).WithObject(core.KindService, name).
			WithHint("wait until its first rollout has ended: instar rollout list %s", name)
	}
	copied := c.named(name)
	if err := c.checkFree(copied, &rev.Spec); err != nil {
		return err
	}
	s, err := c.renamed(&rev.Spec)
	if err != nil {
		return err
	}
	if err := c.volumes(name, &s); err != nil {
		return err
	}
	if err := c.mounts(&s); err != nil {
		return err
	}
	c.routes(&s)
	removeSchedules(&s)
	removeCanary(&s.Rollout)
	if err := c.secrets(copied, &s); err != nil {
		return err
	}
	count := max(1, c.asked.Count)
	if slices.Contains(c.with, name) {
		count = 1
	}
	c.set.Services = append(c.set.Services, core.Declared{
		Name: copied, Count: count, Spec: s, NoScale: true, NoPatch: true,
		StartWithout: []string{core.WithoutAny}, // a copy has data of its own, which it need not keep
	})
	return nil
}

// checkFree refuses the name of a new service of the copy if another service has it, or has left data under it.
func (c *copier) checkFree(copied string, s *core.Spec) error {
	if err := core.CheckName("service", copied); err != nil || slices.Contains(c.was.AllServices(), copied) {
		return err
	}
	if state.Services.Seq(c.r, copied) != 0 {
		return core.Errorf(core.CodeConflict, "there is a service named %q already, which the copy would replace", copied).
			WithObject(core.KindService, copied).WithHint("choose another name: instar environment copy %s -as NAME", c.from.Name)
	}
	for i := range s.Volumes {
		if vol, exists := state.Volumes.Get(c.r, core.VolumeID(copied, s.Volumes[i].Name)); exists && vol.Exists() {
			return core.Errorf(core.CodeConflict, "the volume %s has data of a deleted service, which the copy would get", vol.ID()).
				WithObject(core.KindVolume, vol.ID()).WithHint("choose another name for the copy, or: instar volume remove %s", vol.ID())
		}
	}
	return nil
}

// volumes makes sure that the copy uses no directory of the original. A service that was named gets a new volume instead.
func (c *copier) volumes(service string, s *core.Spec) error {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.Source != "" && !slices.Contains(c.with, service) {
			return core.Errorf(core.CodeInvalid, "service %q has the volume %q at %s, which its copy would share", service, v.Name, v.Source).
				WithObject(core.KindService, service).
				WithHint("remove the service from the environment: the copy then calls the same service, or has its own with -with %s", service)
		}
		v.Source, v.ReadOnly = "", false
	}
	return nil
}

// removeSchedules lets the scheduled tasks of a copy run only on request. They would repeat the work of the original, often in the same
// database. A task without a command of its own needs a schedule, so it is removed.
func removeSchedules(s *core.Spec) {
	s.Tasks = slices.DeleteFunc(s.Tasks, func(t core.TaskSpec) bool { return len(t.Command) == 0 })
	for i := range s.Tasks {
		t := &s.Tasks[i]
		t.Schedule, t.Zone, t.Overlap = "", "", ""
	}
}

// removeCanary removes the parts of a rollout that wait for requests, because a copy gets too few. An approval stays.
func removeCanary(r *core.RolloutSpec) {
	for i := range r.Canary {
		r.Approval = cmp.Or(r.Approval, r.Canary[i].Approval)
	}
	if r.Strategy == core.StrategyCanary {
		r.Strategy = core.StrategyBlueGreen
	}
	r.Canary, r.Sticky, r.Analysis = nil, 0, nil
}

// renamed returns a spec that calls the services of the copy instead of those of the environment.
func (c *copier) renamed(s *core.Spec) (out core.Spec, err error) {
	data, err := json.Marshal(s.WithoutPins())
	if err != nil {
		return out, err
	}
	if err := json.Unmarshal([]byte(core.ReplaceAddresses(string(data), c.address)), &out); err != nil {
		return out, err
	}
	out.Calls = nil // they follow from the addresses
	for _, list := range [][]string{out.AllowFrom, out.DependsOn} {
		for i, service := range list {
			if c.isCopied(service) {
				list[i] = c.named(service)
			}
		}
	}
	return out, nil
}

// address returns the placeholder for the address of a service in the copy.
func (c *copier) address(service string) string {
	if c.isCopied(service) {
		service = c.named(service)
	}
	return core.AddressPlaceholder(service)
}

// mounts gives the copy configs of its own.
func (c *copier) mounts(s *core.Spec) error {
	for i := range s.Mounts {
		m := &s.Mounts[i]
		config, err := state.Configs.Find(c.r, core.ConfigID(m.Config, m.Digest))
		if err != nil {
			return err
		}
		config.Name = c.named(m.Config)
		if len(m.Calls) > 0 {
			config.Data = []byte(core.ReplaceAddresses(string(config.Data), c.address))
			config.Digest = core.DigestBytes(config.Data)
			for j, service := range m.Calls {
				if c.isCopied(service) {
					m.Calls[j] = c.named(service)
				}
			}
			slices.Sort(m.Calls)
		}
		c.useOwnSecrets(m, &config)
		m.Config, m.Digest = config.Name, config.Digest
		if !slices.ContainsFunc(c.set.Configs, func(other core.Config) bool { return other.Name == config.Name }) {
			c.set.Configs = append(c.set.Configs, config)
		}
	}
	return nil
}

// routes gives the routes of the copy names and hosts of their own. TCP routes have no host, so the copy has none.
func (c *copier) routes(s *core.Spec) {
	s.Routes = slices.DeleteFunc(s.Routes, func(r core.RouteSpec) bool { return r.Protocol != core.ProtocolHTTP })
	for i := range s.Routes {
		r := &s.Routes[i]
		r.Name = c.named(r.Name)
		r.Host = cmp.Or(c.asked.Host, c.asked.As+"."+cmp.Or(r.Host, "localhost"))
	}
	for i := range s.Rollout.Smoke {
		s.Rollout.Smoke[i].Route = c.named(s.Rollout.Smoke[i].Route)
	}
	s.Rollout.Smoke = slices.DeleteFunc(s.Rollout.Smoke, func(check core.SmokeCheck) bool {
		return !slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Name == check.Route })
	})
}

// secrets lets a service of the copy use the secrets of the original, or those of its own: if there is a secret review-42-db, the copy review-42 uses
// it instead of db.
func (c *copier) secrets(service string, s *core.Spec) error {
	for _, pin := range s.Secrets {
		name := pin.Name
		if own, exists := state.Secrets.Get(c.r, c.named(name)); exists && own.Removed.IsZero() {
			if c.caller.Role == core.AccessDeployer && !slices.ContainsFunc(own.Services, c.caller.MayChange) {
				return core.Errorf(core.CodeDenied, "%s may not give the secret %q to the copy: it is for none of the services of the token",
					c.caller.Principal, own.Name).WithObject(core.KindSecret, own.Name).
					WithHint("choose another name for the copy, or let an operator add the service %s to the secret", service)
			}
			if err := c.checkOwnSecret(&own, service); err != nil {
				return err
			}
			name = own.Name
			for key, value := range s.Env {
				s.Env[key] = strings.ReplaceAll(value, core.SecretPlaceholder(pin.Name), core.SecretPlaceholder(name))
			}
			for i := range s.SecretMounts {
				if s.SecretMounts[i].Secret == pin.Name {
					s.SecretMounts[i].Secret = name
				}
			}
		}
		stored, err := state.Secrets.Find(c.r, name)
		if err != nil {
			return fmt.Errorf("service %q: %w", service, err)
		}
		i := slices.IndexFunc(c.set.Secrets, func(d core.DeclaredSecret) bool { return d.Name == name })
		if i < 0 {
			i = len(c.set.Secrets)
			c.set.Secrets = append(c.set.Secrets, core.DeclaredSecret{Name: name, Services: slices.Clone(stored.Services)})
		}
		c.set.Secrets[i].Services = append(c.set.Secrets[i].Services, service)
	}
	return nil
}

// useOwnSecrets replaces the secrets in a config of a copy by those of the copy, if it has them.
func (c *copier) useOwnSecrets(m *core.Mount, config *core.Config) {
	for _, name := range m.Secrets() {
		own, exists := state.Secrets.Get(c.r, c.named(name))
		if !exists || !own.Removed.IsZero() {
			continue
		}
		parts := strings.Split(string(config.Data), "$${") // an escaped placeholder is text
		for i := range parts {
			parts[i] = strings.ReplaceAll(parts[i], core.SecretPlaceholder(name), core.SecretPlaceholder(own.Name))
		}
		config.Data = []byte(strings.Join(parts, "$${"))
		config.Digest = core.DigestBytes(config.Data)
		m.Values[slices.Index(m.Values, "secret."+name)] = "secret." + own.Name
	}
	slices.Sort(m.Values)
}

// checkOwnSecret refuses a secret that replaces one of the original only by its name: another deployer has chosen its services, and none of
// them belongs to the copy or the original. That deployer would choose a value for services that it may not change (I12).
func (c *copier) checkOwnSecret(own *core.Secret, service string) error {
	isRelated := func(name string) bool { return c.isCopied(name) || c.isCopied(strings.TrimPrefix(name, c.named(""))) }
	if !IsUnconfirmed(c.r, own, c.caller.Principal) || slices.ContainsFunc(own.Services, isRelated) {
		return nil
	}
	return core.Errorf(core.CodeConflict, "service %q would get the secret %q, which a deployer has set for other services: %s",
		service, own.Name, strings.Join(own.Services, ", ")).WithObject(core.KindSecret, own.Name).
		WithHint("choose another name for the copy, or add the service %s to the secret", service)
}

// until returns when a copy ends that lives for ttl from now on; zero: never.
func until(now time.Time, ttl time.Duration) time.Time {
	if ttl == 0 {
		return time.Time{}
	}
	return now.Add(ttl).UTC().Round(time.Second)
}

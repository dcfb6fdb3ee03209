package copies

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/deploy/sensitive"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// The services of a copy are those of its original, with other names, addresses, secrets and volumes.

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
	// the apply removes those that the original has lost
	next.Services = sortedSet(slices.Concat(next.Services, d.Services))
	c.set.Environments = []core.DeclaredEnvironment{d}
	c.set = spec.NormaliseSet(c.set)
	c.awaitOwnServices(next)
	return c.set, nil
}

// awaitOwnServices lets the services of the environment wait for those of the copy that they call, so that a migration
// finds its database.
func (c *copier) awaitOwnServices(next *core.Environment) {
	for _, own := range c.set.Services {
		if !slices.Contains(next.Own, own.Name) || len(own.Spec.DependsOn) > 0 { // it may wait for its callers
			continue
		}
		for i := range c.set.Services {
			d := &c.set.Services[i]
			if !slices.Contains(next.Own, d.Name) &&
				slices.ContainsFunc(d.Spec.Calls, func(call core.Call) bool { return call.Service == own.Name }) {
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
	for i := range plan.Services {
		sp := &plan.Services[i]
		at := slices.IndexFunc(c.set.Services, func(d core.Declared) bool { return d.Name == sp.Service })
		if at < 0 || sp.Action == core.ActionNone {
			continue
		}
		sp.Warnings = append(sp.Warnings, admission.WarningsOfCopy(c.r, &stored, &c.set.Services[at])...)
	}
}

func (c *copier) service(name string) error {
	svc, _ := state.Services.Get(c.r, name)
	rev, exists := state.Revisions.Get(c.r, core.RevisionID(name, svc.Active))
	if !exists {
		return core.Errorf(core.CodeConflict, "service %q does not serve yet, so it cannot be copied", name).
			WithObject(core.KindService, name).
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
		Name: copied, Count: count, Spec: s, NoScale: true, NoPatch: true, IgnoreErrors: svc.IgnoreErrors,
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
			WithObject(core.KindService, copied).
			WithHint("choose another name: instar environment copy %s -as NAME", c.from.Name)
	}
	for i := range s.Volumes {
		if vol, exists := state.Volumes.Get(c.r, core.VolumeID(copied, s.Volumes[i].Name)); exists && vol.Exists() {
			return core.Errorf(core.CodeConflict,
				"the volume %s has data of a deleted service, which the copy would get", vol.ID()).
				WithObject(core.KindVolume, vol.ID()).
				WithHint("choose another name for the copy, or: instar volume remove %s", vol.ID())
		}
	}
	return nil
}

// volumes makes sure that the copy uses no directory of the original. A service that was named gets a new volume
// instead.
func (c *copier) volumes(service string, s *core.Spec) error {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.From != "" {
			if !c.isCopied(v.From) {
				return core.Errorf(core.CodeInvalid, "service %q has the volume %s, which its copy would share",
					service, v.ID(service)).WithObject(core.KindService, service).
					WithHint("give the copy a volume of its own: add -with %s", v.From)
			}
			v.From = c.named(v.From)
			continue
		}
		if v.Source != "" && !slices.Contains(c.with, service) {
			return core.Errorf(core.CodeInvalid, "service %q has the volume %q at %s, which its copy would share",
				service, v.Name, v.Source).
				WithObject(core.KindService, service).
				WithHint("remove the service from the environment: the copy then calls the same service, or has its "+
					"own with -with %s", service)
		}
		v.Source, v.ReadOnly = "", false
		v.Copies, v.Failover, v.CopyEvery, v.MaxLoss = 0, "", 0, 0 // its data is disposable
	}
	return nil
}

// removeSchedules lets the scheduled tasks of a copy run only on request. They would repeat the work of the original,
// often in the same database. A task without a command of its own needs a schedule, so it is removed.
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
	err = json.Unmarshal([]byte(core.ReplaceServiceValues(string(data), c.placeholder)), &out)
	if err != nil {
		return out, err
	}
	out.Calls, out.ServiceValues = nil, nil // they follow from the placeholders and names
	if out.Project != "" {
		out.Project = c.named(out.Project)
	}
	for name, service := range out.Names {
		out.Names[name] = c.called(service)
	}
	for _, list := range [][]string{out.AllowFrom, out.DependsOn} {
		for i, service := range list {
			if c.isCopied(service) {
				list[i] = c.named(service)
			}
		}
	}
	return out, nil
}

// called returns the service that the copy calls where the original calls the given one.
func (c *copier) called(service string) string {
	if c.isCopied(service) {
		return c.named(service)
	}
	return service
}

// placeholder returns the placeholder for a value of a service in the copy.
func (c *copier) placeholder(v core.ServiceValue) string {
	v.Service = c.called(v.Service)
	return v.Placeholder()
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
			config.Data = []byte(core.ReplaceServiceValues(string(config.Data), c.placeholder))
			config.Digest = core.DigestBytes(config.Data)
			for j, service := range m.Calls {
				m.Calls[j] = c.called(service)
			}
			for j, v := range m.ServiceValues {
				m.ServiceValues[j].Service = c.called(v.Service)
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
	copied := routeset.Copy{Name: c.asked.As, Host: c.asked.Host}
	for _, service := range slices.Concat(c.from.Services, c.with) {
		svc, _ := state.Services.Get(c.r, service)
		rev, _ := state.Revisions.Get(c.r, core.RevisionID(service, svc.Active))
		copied.Routes = append(copied.Routes, rev.Spec.Routes...)
	}

	s.Routes = copied.RoutesFor(s.Routes)
	first := map[string]string{} // by the original's block
	for i := range s.Routes {
		r, block := &s.Routes[i], s.Routes[i].BlockName()
		r.Name = c.named(r.Name)
		first[block] = cmp.Or(first[block], r.Name)
	}

	for i := range s.Rollout.Smoke {
		checked := core.RouteSpec{Name: s.Rollout.Smoke[i].Route}
		s.Rollout.Smoke[i].Route = first[checked.BlockName()]
	}
	s.Rollout.Smoke = slices.DeleteFunc(s.Rollout.Smoke, func(check core.SmokeCheck) bool {
		return !slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Name == check.Route })
	})
}

// secrets lets a service of the copy use the secrets of the original, or those of its own: if there is a secret
// review-42-db, the copy review-42 uses it instead of db.
func (c *copier) secrets(service string, s *core.Spec) error {
	for _, pin := range s.Secrets {
		name := pin.Name
		if own, exists := state.Secrets.Get(c.r, c.named(name)); exists && own.Removed.IsZero() {
			if c.caller.Role == core.AccessDeployer && !slices.ContainsFunc(own.Services, c.caller.MayChange) {
				return core.Errorf(core.CodeDenied,
					"%s may not give the secret %q to the copy: it is for none of the services of the token",
					c.caller.Principal, own.Name).WithObject(core.KindSecret, own.Name).
					WithHint("choose another name for the copy, or let an operator add the service %s to the secret", service)
			}
			if err := c.checkOwnSecret(&own, service); err != nil {
				return err
			}
			name = own.Name
			sensitive.Rename(s, pin.Name, name)
			for _, route := range s.Routes {
				if route.Filters.UsersSecret() == pin.Name {
					route.Filters.BasicAuth.Secret = name
				}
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

// checkOwnSecret refuses a secret that replaces one of the original only by its name: another deployer has chosen its
// services, and none of them belongs to the copy or the original. That deployer would choose a value for services that
// it may not change (I12).
func (c *copier) checkOwnSecret(own *core.Secret, service string) error {
	isRelated := func(name string) bool { return c.isCopied(name) || c.isCopied(strings.TrimPrefix(name, c.named(""))) }
	if !secrets.IsUnconfirmed(c.r, own, c.caller.Principal) || slices.ContainsFunc(own.Services, isRelated) {
		return nil
	}
	return core.Errorf(core.CodeConflict,
		"service %q would get the secret %q, which a deployer has set for other services: %s",
		service, own.Name, strings.Join(own.Services, ", ")).WithObject(core.KindSecret, own.Name).
		WithHint("choose another name for the copy, or add the service %s to the secret", service)
}

// Package ensembles checks the ensembles of a set against the cluster.
package ensembles

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Expand returns a set that has the members of the cluster's ensembles wherever it names one of these.
func Expand(r state.Reader, set core.Set) core.Set {
	return spec.NameMembers(set, func(name string) *core.EnsembleSpec { return state.EnsembleNamed(r, name) })
}

// Members replaces each ensemble in a list of services by its members.
func Members(r state.Reader, services []string) []string {
	return Expand(r, core.Set{Secrets: []core.DeclaredSecret{{Services: services}}}).Secrets[0].Services
}

// checker has a normalised set, and the state before it.
type checker struct {
	r        state.Reader
	set      *core.Set
	warnings map[string][]string
	mayRead  func(service string) bool
}

// Check refuses a set that would break an ensemble. It adds to the warnings, which are by service.
func Check(ctx context.Context, r state.Reader, set *core.Set, warnings map[string][]string) error {
	c := &checker{r: r, set: set, warnings: warnings, mayRead: identity.CallerOf(ctx).MayRead}
	for i := range set.Services {
		for _, check := range []func(*core.Declared) error{c.checkNames, c.checkWhole, c.checkNodes} {
			if err := check(&set.Services[i]); err != nil {
				return err
			}
		}
		c.warnOfSwitch(&set.Services[i])
		c.warnOfRename(&set.Services[i])
	}
	return c.checkEnvironments()
}

func refuse(service, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeInvalid, format, args...).WithObject(core.KindService, service)
}

func (c *checker) warn(service, format string, args ...any) {
	c.warnings[service] = append(slices.Clip(c.warnings[service]), fmt.Sprintf(format, args...))
}

// declared returns a service of the set, or nil.
func (c *checker) declared(service string) *core.Declared {
	i := slices.IndexFunc(c.set.Services, func(d core.Declared) bool { return d.Name == service })
	if i < 0 {
		return nil
	}
	return &c.set.Services[i]
}

// ensembleOf returns the ensemble of a service after the change, or nil.
func (c *checker) ensembleOf(service string) *core.EnsembleSpec {
	if d := c.declared(service); d != nil {
		return d.Spec.Ensemble
	}
	return state.EnsembleOf(c.r, service)
}

// checkNames refuses a name that would mean both an ensemble and a service.
func (c *checker) checkNames(d *core.Declared) error {
	if e := state.EnsembleNamed(c.r, d.Name); e != nil {
		return refuse(d.Name, "the name %q is taken by the ensemble of %s", d.Name, english.And(e.Members())).
			WithHint("declare it with ensemble { size = %d }, or choose another name", e.Size)
	}
	for _, call := range d.Spec.Calls {
		if first := core.EnsembleMemberName(call.Service, 1); c.ensembleOf(first) != nil {
			return refuse(d.Name, "service %q uses the address of %q, but an ensemble has one for each member",
				d.Name, call.Service).
				WithHint("use service.%s.address and those of the other members, or a proxy that finds the primary", first)
		}
	}

	e := d.Spec.Ensemble
	switch {
	case e == nil:
		return nil
	case !slices.Contains(e.Members(), d.Name):
		return refuse(d.Name, "service %q is not a member of the ensemble %q", d.Name, e.Name).
			WithHint("declare the services %s", english.And(e.Members()))
	case state.Services.Seq(c.r, e.Name) != 0 || c.declared(e.Name) != nil:
		return refuse(d.Name, "the name of the ensemble %q is taken by a service", e.Name).
			WithHint("choose another name; the members start with volumes of their own, so copy the data with the " +
				"tools of the database")
	case state.Services.Seq(c.r, d.Name) != 0 && state.EnsembleOf(c.r, d.Name) == nil:
		c.warn(d.Name, "the service exists already: it becomes a member of the ensemble %s, and keeps its volumes", e.Name)
	}
	return state.CheckLevel(c.r, fmt.Sprintf("service %q: an ensemble block", e.Name), core.LevelVerified)
}

// checkWhole refuses another size, and a member that would differ from the others.
func (c *checker) checkWhole(d *core.Declared) error {
	before, e := state.EnsembleOf(c.r, d.Name), d.Spec.Ensemble
	if before != nil && e != nil && before.Size != e.Size {
		return refuse(d.Name, "the ensemble %q has %d members, and its size cannot change to %d",
			e.Name, before.Size, e.Size).
			WithHint("keep size = %d, or declare another ensemble and copy the data with the tools of the database",
				before.Size)
	}

	alone := func(e *core.EnsembleSpec, other string) error {
		return refuse(d.Name, "service %q is a member of the ensemble %q, and cannot change without %s",
			d.Name, e.Name, other).
			WithHint("apply service %q with its ensemble block; `instar export %[1]s` prints it", e.Name)
	}
	for _, other := range before.Members() {
		if e == nil && c.ensembleOf(other) != nil {
			return alone(before, other)
		}
	}
	for _, other := range e.Members() {
		theirs, _ := state.DesiredService(c.r, other)
		if declared := c.declared(other); declared != nil {
			theirs = *declared
		}
		if len(spec.Diff(unpinned(d.Spec), unpinned(theirs.Spec), nil)) > 0 {
			return alone(e, other)
		}
	}
	return nil
}

// unpinned returns a spec without the parts in which members differ after a patch or a new secret has failed half-way.
func unpinned(s core.Spec) *core.Spec {
	s.Artifact, s.Secrets = core.Artifact{}, nil
	return &s
}

// checkNodes refuses a new ensemble whose members cannot be kept apart. One that has lost a machine still gets
// releases.
func (c *checker) checkNodes(d *core.Declared) error {
	e := d.Spec.Ensemble
	if e == nil || d.Name != e.Members()[0] {
		return nil
	}

	nodes := slices.Compact(slices.Sorted(slices.Values(planning.NodesFor(c.r, &d.Spec))))
	why := fmt.Sprintf("the ensemble %q needs %d machines, and %s can run it", e.Name, e.Size,
		english.Count(len(nodes), "node"))
	if c.isRemote(&d.Spec.Compute) {
		why = fmt.Sprintf("the driver %s chooses the machines itself, so instar cannot keep the members of %q apart",
			d.Spec.Compute.Driver, e.Name)
	} else if len(nodes) >= e.Size {
		return nil
	}

	if e.AllowTogether || len(state.DesiredVolumes(c.r, d.Name)) > 0 {
		c.warn(d.Name, "%s: the loss of one machine may stop it", why)
		return nil
	}
	return refuse(d.Name, "%s", why).
		WithHint("each member needs a node that has the driver and meets the constraints; for a trial, set " +
			"allow_together = true in the ensemble block")
}

func (c *checker) isRemote(compute *core.Compute) bool {
	for target := range state.SharedTargets(c.r) {
		if compute.Target == "" {
			target.Target = ""
		}
		if target == (rollout.Compute{Driver: compute.Driver, Target: compute.Target}) {
			return true
		}
	}
	return false
}

// checkEnvironments refuses members in an environment, whose services switch at the same moment.
func (c *checker) checkEnvironments() error {
	services := map[string][]string{}
	for name, environment := range state.Environments.All(c.r) {
		services[name] = environment.AllServices()
	}
	for _, environment := range c.set.Environments {
		services[environment.Name] = environment.Services
	}

	for name := range services {
		for _, service := range services[name] {
			if e := c.ensembleOf(service); e != nil {
				return refuse(service, "the ensemble %q cannot be in the environment %q: its members take turns, and the "+
					"services of an environment switch together", e.Name, name).
					WithHint("remove it from the environment, whose services can still call it")
			}
		}
	}
	return nil
}

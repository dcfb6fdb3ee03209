package gitsource

import (
	"cmp"
	"errors"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// commitChanges compares the declarations of a commit with those that its source has applied. Only those that differ
// are applied, so what an operator has done to the others stays (I13).
type commitChanges struct {
	all     []core.SourceDeclaration // of the commit, sorted
	changed core.Set                 // the declarations to apply
}

// compareCommit returns the changes of a commit. After an operator has synced or changed the source, all declarations
// count as changed. So do the services in forced.
func (f *Feature) compareCommit(
	r state.Reader, source *core.Source, set core.Set, forced []string,
) (*commitChanges, error) {
	all, err := declarationsOf(&set) // without the defaults of drivers, which change with their versions
	if err != nil {
		return nil, err
	}
	set, err = spec.Admit(set, f.Engine.Schemas())
	if err != nil {
		return nil, err
	}
	var applied []core.SourceDeclaration
	if status, _ := state.SourceStates.Get(r, source.Name); status.Applied != nil &&
		status.Applied.Generation == source.Generation {
		applied = status.Applied.Declarations
	}
	c := &commitChanges{all: all, changed: set}
	services, secrets, environments := map[string]bool{}, map[string]bool{}, map[string]bool{}
	changed := map[core.Kind]map[string]bool{
		core.KindService: services, core.KindSecret: secrets, core.KindEnvironment: environments,
	}
	for i := range all {
		at, known := slices.BinarySearchFunc(applied, all[i], compareDeclarations)
		if known && applied[at].Digest == all[i].Digest {
			all[i] = applied[at]
		} else {
			changed[all[i].Kind][all[i].Name] = true
		}
	}
	for _, name := range forced {
		services[name] = true
	}
	for _, e := range set.Environments {
		addUndone(r, e.Services, services)
		if slices.ContainsFunc(e.Services, func(name string) bool {
			return services[name] && state.Services.Seq(r, name) == 0
		}) {
			environments[e.Name] = true // a deleted service returns into its environment
		}
	}
	c.changed.Services = slices.DeleteFunc(set.Services, func(d core.Declared) bool { return !services[d.Name] })
	c.changed.Configs = slices.DeleteFunc(set.Configs, func(config core.Config) bool {
		return !admission.IsMounted(c.changed.Services, config.Name)
	})
	c.changed.Secrets = slices.DeleteFunc(set.Secrets, func(d core.DeclaredSecret) bool { return !secrets[d.Name] })
	c.changed.Environments = slices.DeleteFunc(set.Environments,
		func(d core.DeclaredEnvironment) bool { return !environments[d.Name] })
	return c, nil
}

// addUndone adds the members of an environment that were undone only because a service has failed which changes now.
// Otherwise the repaired service would switch without the revisions that it was declared with.
func addUndone(r state.Reader, members []string, changed map[string]bool) {
	newest := make([]core.Rollout, len(members))
	for i, name := range members {
		svc, _ := state.Services.Get(r, name)
		newest[i], _ = state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
	}
	for i, name := range members {
		if slices.ContainsFunc(newest, func(other core.Rollout) bool {
			return changed[other.Service] && rollout.WasUndoneBy(&newest[i], &other)
		}) {
			changed[name] = true
		}
	}
}

// declarationsOf returns the sorted declarations of a set, without results. A service includes the digests of its
// configs.
func declarationsOf(set *core.Set) (all []core.SourceDeclaration, failure error) {
	add := func(kind core.Kind, name string, digest core.Digest, err error) {
		all, failure = append(all, core.SourceDeclaration{Kind: kind, Name: name, Digest: digest}), errors.Join(failure, err)
	}
	for i := range set.Services {
		digest, err := core.DigestJSON(set.Services[i])
		add(core.KindService, set.Services[i].Name, digest, err)
	}
	for i := range set.Secrets {
		digest, err := core.DigestJSON(set.Secrets[i].Services)
		add(core.KindSecret, set.Secrets[i].Name, digest, err)
	}
	for i := range set.Environments {
		digest, err := core.DigestJSON(set.Environments[i])
		add(core.KindEnvironment, set.Environments[i].Name, digest, err)
	}
	slices.SortFunc(all, compareDeclarations)
	return all, failure
}

func compareDeclarations(a, b core.SourceDeclaration) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}

// declarations returns the declarations to store. result returns the Result of a changed service.
func (c *commitChanges) declarations(result func(*core.Declared) core.Digest) []core.SourceDeclaration {
	all := slices.Clone(c.all)
	find := func(kind core.Kind, name string) *core.SourceDeclaration {
		at, _ := slices.BinarySearchFunc(all, core.SourceDeclaration{Kind: kind, Name: name}, compareDeclarations)
		return &all[at]
	}
	for i := range c.changed.Services {
		d := &c.changed.Services[i]
		stored := find(core.KindService, d.Name)
		stored.Result, stored.Count = result(d), nil
		if !d.KeepCount && d.Scale == nil {
			stored.Count = &d.Count
		}
	}
	for _, e := range c.changed.Environments {
		find(core.KindEnvironment, e.Name).Result = state.EnvironmentResult(e.Services, e.PreviewHost)
	}
	return all
}

// appliedResult returns the Result of a service that a transaction has applied.
func appliedResult(tx *state.Tx, d *core.Declared) core.Digest {
	desired, _ := state.DesiredService(tx, d.Name)
	return state.ServiceResult(&desired)
}

// earlierResult returns the Result of a service that was applied earlier, and may have been changed since. Its revision
// may lack defaults that drivers have added.
func (f *Feature) earlierResult(r state.Reader, d *core.Declared) core.Digest {
	desired, _ := state.DesiredService(r, d.Name)
	completed := desired
	completed.Spec = spec.Complete(&desired.Spec, f.Engine.Schemas())
	if declared := state.ServiceResult(d); declared != state.ServiceResult(&completed) {
		return declared
	}
	return state.ServiceResult(&desired)
}

package spec

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// expandEnsembles replaces each service with an ensemble block by its members. The set has been checked before, so that
// a fault is reported once, at its place in the file.
func (e *evaluation) expandEnsembles() {
	var services []core.Declared
	ensembles := map[string]*core.EnsembleSpec{}
	for _, d := range e.set.Services {
		if d.Spec.Ensemble == nil {
			services = append(services, d)
			continue
		}

		ensembles[d.Name] = d.Spec.Ensemble
		e.connectMembers(&d.Spec)
		text, _ := json.Marshal(d) // the check has encoded it, too
		for _, name := range d.Spec.Ensemble.Members() {
			var member core.Declared // shares nothing with the others, because callers pin each one
			_ = json.Unmarshal(text, &member)
			member.Name = name
			services = append(services, member)
		}
	}

	if len(ensembles) > 0 {
		e.set.Services = services
		e.set = NormaliseSet(NameMembers(e.set, func(name string) *core.EnsembleSpec { return ensembles[name] }))
	}
}

// connectMembers lets the members call each other: by name, if their ports and their driver allow that.
func (e *evaluation) connectMembers(s *core.Spec) {
	if s.AllowFrom != nil {
		s.AllowFrom = append(s.AllowFrom, s.Ensemble.Name)
	}

	if e.schemas != nil {
		driver, _ := e.schemas.Driver(core.DriverCompute, s.Compute.Driver)
		if !slices.Contains(driver.Capabilities, string(sdk.CapHosts)) {
			return
		}
	}
	if !slices.ContainsFunc(s.Ports, func(p core.Port) bool { return p.CalledNumber() != 0 }) {
		return
	}

	names := map[string]string{}
	for _, member := range s.Ensemble.Members() {
		names[member] = member
	}
	maps.Copy(names, s.Names)
	s.Names = names
}

// NameMembers returns a set that has the members of an ensemble wherever the given one refers to the ensemble. find
// returns nil for other names. The result is not normalised.
func NameMembers(set core.Set, find func(name string) *core.EnsembleSpec) core.Set {
	expand := func(names []string) []string {
		out := slices.Clip(names[:0]) // nil and an empty list have different meanings
		for _, name := range names {
			if e := find(name); e != nil {
				out = append(out, e.Members()...)
			} else {
				out = append(out, name)
			}
		}
		return out
	}

	set.Services, set.Secrets = slices.Clone(set.Services), slices.Clone(set.Secrets)
	set.Environments = slices.Clone(set.Environments)
	for i := range set.Services {
		s := &set.Services[i].Spec
		s.DependsOn, s.AllowFrom, s.Names = expand(s.DependsOn), expand(s.AllowFrom), memberHosts(s.Names, find)
	}
	for i := range set.Secrets {
		set.Secrets[i].Services = expand(set.Secrets[i].Services)
	}
	for i := range set.Environments {
		set.Environments[i].Services = expand(set.Environments[i].Services)
	}
	return set
}

// memberHosts numbers the host name of an ensemble: db.internal becomes db-1.internal, db-2.internal and so on. A name
// that is declared itself stays.
func memberHosts(names map[string]string, find func(name string) *core.EnsembleSpec) map[string]string {
	out := maps.Clone(names)
	for host, service := range names {
		label, _, _ := strings.Cut(host, ".")
		for i, member := range find(service).Members() {
			delete(out, host)
			if numbered := core.EnsembleMemberName(label, i+1) + host[len(label):]; names[numbered] == "" {
				out[numbered] = member
			}
		}
	}
	return out
}

package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Whatever takes the name of a service also gets those of ensembles. It either works on all members, with
// ServicesNamed, or says which ones to name, with CheckNotEnsemble.

// ServicesNamed replaces the name of each ensemble with those of its members that exist. Other names stay.
func ServicesNamed(r Reader, names ...string) (services []string) {
	for _, name := range names {
		meant := []string{name}
		if e := EnsembleNamed(r, name); e != nil && Services.Seq(r, name) == 0 {
			meant = slices.DeleteFunc(e.Members(), func(member string) bool { return EnsembleOf(r, member) == nil })
		}

		for _, service := range meant {
			if !slices.Contains(services, service) {
				services = append(services, service)
			}
		}
	}
	return services
}

// CheckNotEnsemble refuses the name of an ensemble where one service is needed.
func CheckNotEnsemble(r Reader, name string) error {
	members := ServicesNamed(r, name)
	if members[0] == name {
		return nil
	}
	return core.Errorf(core.CodeNotFound, "%s is an ensemble, and this works on one service", name).
		WithObject(core.ObjectEnsemble, name).WithHint("name one of its members: %s", english.And(members))
}

// DeclaredName returns the name with which a service was declared: that of its ensemble, or else its own.
func DeclaredName(r Reader, service string) string {
	if e := EnsembleOf(r, service); e != nil {
		return e.Name
	}
	return service
}

// IsNamed reports whether a name is that of a service or of its ensemble. The empty name selects all services.
func IsNamed(r Reader, service, name string) bool {
	return name == "" || name == service || name == DeclaredName(r, service)
}

// OfNamed yields the objects of the services that IsNamed selects. Ids must begin with their service.
func OfNamed[T any](r Reader, table Table[T], name string) iter.Seq2[string, T] {
	if name == "" {
		return table.All(r)
	}

	// A deleted service may have left objects under the name of an ensemble.
	services := slices.Compact(append(ServicesNamed(r, name), name))
	return func(yield func(string, T) bool) {
		for _, service := range services {
			for id, value := range table.By(r, ByService, service) {
				if !yield(id, value) {
					return
				}
			}
		}
	}
}

// MembershipOf returns the state of a service in its ensemble; nil: it is no member.
func MembershipOf(r Reader, service string) *core.Membership {
	e := EnsembleOf(r, service)
	for _, m := range EnsembleMembers(r, e) {
		if m.Service != service {
			continue
		}
		if held := HeldByRestore(r, service); held != "" && m.Instance.ID == "" {
			m.NotReady = "it starts when " + held
		}
		return &core.Membership{Ensemble: e.Name, Node: m.Node, Ready: m.Ready, Primary: m.Primary, Reason: m.NotReady}
	}
	return nil
}

// LacksPrimary reports whether an ensemble has primary probes, and they pass on no member.
func LacksPrimary(r Reader, e *core.EnsembleSpec) bool {
	isPrimary := func(m EnsembleMember) bool { return m.Primary }
	return len(e.Primary) > 0 && !slices.ContainsFunc(EnsembleMembers(r, e), isPrimary)
}

// WhyMemberLags says that a member is not ready, or that its ensemble has no primary. It is empty otherwise, and for
// other services. A healthy member may not have opened its data yet.
func WhyMemberLags(r Reader, service string) string {
	switch m := MembershipOf(r, service); {
	case m == nil:
	case !m.Ready:
		return fmt.Sprintf("%s is not ready: %s", service, m.Reason)
	case LacksPrimary(r, EnsembleOf(r, service)):
		return "ensemble " + m.Ensemble + " has no primary"
	}
	return ""
}

// HeldByRestore says what must happen in the restore of its ensemble before a member starts; empty: nothing.
func HeldByRestore(r Reader, service string) string {
	switch restore, _ := VolumeRestores.Get(r, service); {
	case !restore.Member.Held:
		return ""
	case restore.State == core.VolumeFailed:
		return fmt.Sprintf("%s is restored again (`instar backup restore %[1]s`): its data was not replaced, and would undo "+
			"the restore", restore.Member.Ensemble)
	case restore.Member.Late && restore.State.Over():
		return "the restored members with newer data are ready"
	}
	return "the data of all members is restored"
}

// CheckRestoresAlone refuses to restore one member of an ensemble. command restores the whole, with %s for its name.
func CheckRestoresAlone(r Reader, service, command string) error {
	e := EnsembleOf(r, service)
	if e == nil {
		return nil
	}
	return core.Errorf(core.CodeConflict, "%s is a member of the ensemble %s, whose replication would undo its restore",
		service, e.Name).WithObject(core.KindService, service).
		WithHint("restore all members: `"+command+"`. If only this one has lost its data, see `instar status %[1]s`", e.Name)
}

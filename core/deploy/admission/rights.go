package admission

import (
	"context"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/rights"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// Authorize refuses a declared set that the caller in ctx may not apply (I12). A deployer may apply only its own
// services, and config objects that one of them mounts. It is the first step of every change, from the API or from Git.
func (g *Gate) Authorize(ctx context.Context, set core.Set) error {
	caller, view := identity.CallerOf(ctx), g.state.View()
	if err := mayDeclareAddresses(caller, set); err != nil {
		return err
	}
	for i := range set.Services {
		if err := rights.CheckName(view, caller, &set.Services[i]); err != nil {
			return err
		}
		if err := CheckPoolAccess(caller, "declare", set.Services[i].Name, &set.Services[i].Spec); err != nil {
			return err
		}
		if err := rights.CheckQueries(ctx, view, &set.Services[i]); err != nil {
			return err
		}
	}
	for i := range set.Configs {
		name := set.Configs[i].Name
		if err := checkConfigOfPool(view, caller, name); err != nil {
			return err
		}
		if caller.Role == core.AccessDeployer && !IsMounted(set.Services, name) {
			return core.Errorf(core.CodeDenied, "%s may not store the config object %q: none of the applied services mounts it",
				caller.Principal, name).WithObject(core.KindConfig, name).WithHint("leave it out, or mount it")
		}
	}
	return g.checkCertificateFiles(caller, view, set)
}

// IsMounted reports whether one of the services mounts a config.
func IsMounted(services []core.Declared, config string) bool {
	for i := range services {
		if slices.ContainsFunc(services[i].Spec.Mounts, func(m core.Mount) bool { return m.Config == config }) {
			return true
		}
	}
	return false
}

// checkScope refuses to change a service outside the caller's token, however the change has come to include it.
func checkScope(r state.Reader, p *Proposal) error {
	if p.InScope {
		return nil
	}
	caller := p.Requester.caller
	services := slices.Clone(p.Deletes)
	for s := range p.changes {
		services = append(services, s.Name)
	}
	for _, service := range services {
		if err := caller.CheckScope(service); err != nil && !MayChangeOrOwns(r, caller, service) {
			return err
		}
	}
	return nil
}

// checkCertificateFiles checks the certificate files in routes. They are on the traffic nodes and contain private keys.
// A deployer may use only files that an earlier revision of the service has used, so an operator decides which. No role
// may use the node's own key.
func (g *Gate) checkCertificateFiles(caller identity.Caller, r state.Reader, set core.Set) error {
	for i := range set.Services {
		service := &set.Services[i]
		for _, route := range service.Spec.Routes {
			if route.TLS == nil {
				continue
			}
			for _, path := range []string{route.TLS.Certificate, route.TLS.Key} {
				if path == "" { // instar obtains the certificate
					continue
				}
				if nodefile.ContainsOnDisk(g.dataDir, path) {
					return core.Errorf(core.CodeInvalid, "route %q: %s is in instard's data directory, which routes must not use",
						route.Name, path).
						WithObject(core.KindService, service.Name)
				}
				if caller.Role == core.AccessDeployer && !hasUsed(r, service.Name, path) {
					return core.Errorf(core.CodeDenied,
						"%s may not choose the certificate file %s of route %q: no revision of the service %q has used it",
						caller.Principal, path, route.Name, service.Name).WithObject(core.KindService, service.Name).
						WithHint("after an operator or an administrator has applied the service with it once, your token can, too")
				}
			}
		}
	}
	return nil
}

// hasUsed reports whether a route of any revision of a service uses a file.
func hasUsed(r state.Reader, service, path string) bool {
	for _, revision := range state.Revisions.By(r, state.ByService, service) {
		for _, route := range revision.Spec.Routes {
			if route.TLS != nil && (route.TLS.Certificate == path || route.TLS.Key == path) {
				return true
			}
		}
	}
	return false
}

// A change of one service of an environment also changes others: it ends their rollouts, or gives them new revisions.
// That needs the right to them (I12).

// foreignMembers returns the services in the environment of a service that a caller may not change.
func foreignMembers(r state.Reader, caller identity.Caller, service string) []string {
	if caller.Role != core.AccessDeployer {
		return nil
	}
	return slices.DeleteFunc(planning.MembersWith(r, service), func(member string) bool {
		return member == service || MayChangeOrOwns(r, caller, member)
	})
}

// jointRollout returns the rollout of a service that still switches or rolls back together with its environment.
func jointRollout(r state.Reader, service string) (core.Rollout, bool) {
	svc, _ := state.Services.Get(r, service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	return newest, newest.Environment != nil && newest.Phase < core.RolloutRetiring
}

// mayEndRollout refuses to end the rollout of a service if that of another one, which the caller may not change, would
// end with it.
func mayEndRollout(r state.Reader, caller identity.Caller, service string) error {
	own, isJoint := jointRollout(r, service)
	if !isJoint {
		return nil
	}
	for _, member := range foreignMembers(r, caller, service) {
		if other, isOpen := jointRollout(r, member); isOpen && other.Environment.ID() == own.Environment.ID() {
			return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose rollout %s would end together with %s",
				caller.Principal, member, other.ID(), own.ID()).WithObject(core.KindService, member).
				WithHint("an administrator can give you a token that names all services of environment %s", own.Environment.Name)
		}
	}
	return nil
}

// CheckMayPatch refuses to patch a service if one that the caller may not change calls it in their environment,
// directly or through others. The patch would give that one a new revision.
func CheckMayPatch(r state.Reader, caller identity.Caller, service string) error {
	foreign, members := foreignMembers(r, caller, service), planning.MembersWith(r, service)
	for changed := []string{service}; len(foreign) > 0 && len(changed) > 0; changed = changed[1:] {
		called := changed[0]
		members = slices.DeleteFunc(members, func(member string) bool { return member == called })
		for _, member := range members {
			svc, _ := state.Services.Get(r, member)
			rev, _ := state.Revisions.Get(r, core.RevisionID(member, svc.Revision))
			if !slices.ContainsFunc(rev.Spec.Calls, func(call core.Call) bool { return call.Service == called }) {
				continue
			}
			if slices.Contains(foreign, member) {
				return core.Errorf(core.CodeDenied,
					"%s may not change the service %q, which gets a new revision when %q is patched",
					caller.Principal, member, service).WithObject(core.KindService, member).
					WithHint("an administrator can give you a token that names all services of their environment")
			}
			changed = append(changed, member)
		}
	}
	return nil
}

// checkSideEffects refuses a change that would join or end the rollout of a service which the caller may not
// change, and automatic patches that would give such a service new revisions.
func checkSideEffects(r state.Reader, p *Proposal) error {
	caller := p.Requester.caller
	for _, service := range p.Ends {
		if err := mayEndRollout(r, caller, service); err != nil {
			return err
		}
	}
	for s := range p.changes {
		_, stored := state.SettingsOf(r, s.Name)
		if s.patch != nil && !reflect.DeepEqual(s.patch, stored) {
			if err := CheckMayPatch(r, caller, s.Name); err != nil {
				return err
			}
		}
		if !isReplacing(*s) || p.Kind == KindRollback {
			continue
		}
		for _, member := range foreignMembers(r, caller, s.Name) {
			if other, isOpen := jointRollout(r, member); isOpen {
				return core.Errorf(core.CodeConflict,
					"a new revision of service %q would join or end rollout %s, and %s may not change the service %q",
					s.Name, other.ID(), caller.Principal, member).WithObject(core.KindService, s.Name).
					WithHint("apply it again when that rollout has ended")
			}
		}
	}
	return nil
}

// mayDeclareAddresses refuses deployers and Git sources: an address belongs to all services.
func mayDeclareAddresses(caller identity.Caller, set core.Set) error {
	if len(set.Addresses) == 0 || caller.Role != core.AccessDeployer && !caller.IsLimited() {
		return nil
	}
	name := set.Addresses[0].Name
	return core.Errorf(core.CodeDenied, "%s may not declare the address %q, which belongs to the whole cluster",
		caller.Principal, name).WithObject(core.KindAddress, name).
		WithHint("move the block to a file of its own, which an operator applies with instar apply")
}

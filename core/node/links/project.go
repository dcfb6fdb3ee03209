package links

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// The instances of a project share a bridge on each node. The data plane of the links answers their DNS questions, and
// admits only the bridges of callers to their links. The table isolates the bridge.

// resolver is the DNS server for the instances of a service that have the same names.
type resolver struct {
	Port   int               `json:"port"`
	Bridge string            `json:"bridge"`
	Links  map[string]string `json:"links,omitempty"` // main links, by name
	Own    []string          `json:"own"`             // the names of the service itself, sorted
}

// NameSet is a resolver in the configuration of core.LinkDriver.
type NameSet struct {
	Listen string                `json:"listen"`
	Bridge string                `json:"bridge"`
	Hosts  map[string]netip.Addr `json:"hosts"`
	Own    []string              `json:"own"`
}

// Admit prepares a target for an instance that is in a project or calls one, and returns its DNS server; empty: it
// keeps that of its engine. Its links must listen already.
func (l *Links) Admit(ctx context.Context, nodeAddress string, inst *core.Instance) (string, error) {
	view := l.cfg.State.View()
	spec := specOf(view, inst)
	if spec.Project == "" && !slices.ContainsFunc(spec.Calls, func(c core.Call) bool { return isPrivate(view, c) }) {
		return "", nil
	}

	targets := l.cfg.Targets()
	needsResolver := l.bridgeOf(inst, spec, targets) != "" && CanWriteTable() == nil
	if !needsResolver && len(spec.Calls) == 0 {
		return "", nil
	}
	if err := l.openTarget(ctx, nodeAddress, targets); err != nil || !needsResolver {
		return "", err
	}

	l.mu.Lock()
	own, exists := l.saved[Target(nodeAddress)].Resolvers[resolverKey(inst.Service, spec)]
	l.mu.Unlock()
	if !exists {
		return "", fmt.Errorf("it has no DNS server at %s", nodeAddress)
	}

	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	if _, err := l.updateSiblings(); err != nil {
		return "", err
	}
	return nameAddress(Target(nodeAddress), own.Port).String(), l.writeTable(ctx)
}

// isPrivate reports whether a call may reach instances in a project.
func isPrivate(view *state.View, call core.Call) bool {
	svc, _ := state.Services.Get(view, call.Service)
	return slices.ContainsFunc([]int{call.Revision, svc.Active, svc.Revision, svc.Previous}, func(number int) bool {
		revision, _ := state.Revisions.Get(view, core.RevisionID(call.Service, number))
		return revision.Spec.Project != ""
	})
}

// bridgeOf returns the bridge of an instance's project; empty: it has none.
func (l *Links) bridgeOf(inst *core.Instance, spec *core.Spec, targets []core.Target) string {
	lacksBridges := func(t core.Target) bool {
		isOwn := t.Driver == inst.Driver && t.Name == inst.Target
		return isOwn && t.Unsupported.Projects != ""
	}
	if spec.Project == "" || slices.ContainsFunc(targets, lacksBridges) {
		return ""
	}
	return sdk.ProjectBridge(l.cfg.Cluster, spec.Project)
}

// callerBridges returns Access.Bridges for the instances at an address.
func (l *Links) callerBridges(
	view *state.View, at *listeners, instances []core.Instance, targets []core.Target,
) map[string][]string {
	bridges := map[string][]string{}
	if state.IsFrozen(view) { // the restored state may lack instances that run
		maps.Copy(bridges, at.Bridges)
	}

	for i := range instances {
		spec := specOf(view, &instances[i])
		own := l.bridgeOf(&instances[i], spec, targets)
		for _, call := range spec.Calls {
			if !isPrivate(view, call) {
				continue
			}
			for _, link := range linksOf(view, spec, call) {
				bridges[link] = union(bridges[link], own)
			}
		}
	}
	return bridges
}

// updateResolvers gives an address the resolvers that its instances need. The caller holds mu.
func (l *Links) updateResolvers(view *state.View, at *listeners, instances []core.Instance, targets []core.Target) {
	before, needed := at.Resolvers, map[string]bool{}
	at.Resolvers = map[string]resolver{}
	maps.Copy(at.Resolvers, before)

	for i := range instances {
		inst := &instances[i]
		spec := specOf(view, inst)
		bridge := l.bridgeOf(inst, spec, targets)
		if bridge == "" || !isIPv4(at.Host) {
			continue
		}

		key := resolverKey(inst.Service, spec)
		r, exists := at.Resolvers[key]
		if !exists {
			r = resolver{Port: l.freePort(at, key, 0), Bridge: bridge, Links: namedLinks(spec)}
		}
		r.Own = union(r.Own, ownNames(view, inst.Service, spec.Project)...)
		at.Resolvers[key], needed[key] = r, true
	}

	if !state.IsFrozen(view) {
		maps.DeleteFunc(at.Resolvers, func(key string, _ resolver) bool { return !needed[key] })
	}
}

// resolverKey is the same for all instances that need the same answers.
func resolverKey(service string, spec *core.Spec) string {
	return service + "@" + string(core.DigestBytes(fmt.Append(nil, spec.Project, namedLinks(spec))))
}

// namedLinks returns the main link for each name of a spec.
func namedLinks(spec *core.Spec) map[string]string {
	links := map[string]string{}
	for name, service := range spec.Names {
		links[name] = (&core.Call{Service: service, Revision: spec.Pin(service)}).Link()
	}
	return links
}

// ownNames returns the name of a service without that of its project, and the names that its siblings have for it.
func ownNames(view *state.View, service, project string) []string {
	names := []string{strings.TrimPrefix(service, project+"-"), service + "-1"} // as under Compose
	route, _ := state.Routes.Get(view, core.LinkName(service))
	for _, caller := range cmp.Or(route.Spec.Link, &core.Link{}).Callers {
		svc, _ := state.Services.Get(view, caller)
		revision, _ := state.Revisions.Get(view, core.RevisionID(caller, svc.Revision))
		for name, called := range revision.Spec.Names {
			if called == service && revision.Spec.Project == project {
				names = append(names, name)
			}
		}
	}
	return names
}

// nameSets returns Access.Names.
func (at *listeners) nameSets(target string) (sets []NameSet) {
	for _, key := range slices.Sorted(maps.Keys(at.Resolvers)) {
		r, hosts := at.Resolvers[key], map[string]netip.Addr{}
		for name, link := range r.Links {
			if port := at.Ports[link]; port != 0 {
				hosts[name] = nameAddress(target, port)
			}
		}
		sets = append(sets, NameSet{
			Listen: net.JoinHostPort(at.Host, strconv.Itoa(r.Port)), Bridge: r.Bridge, Hosts: hosts, Own: r.Own,
		})
	}
	return sets
}

// hasProjects reports whether instances of this node are on the bridge of a project.
func (l *Links) hasProjects() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.saved {
		if len(at.Resolvers) > 0 {
			return true
		}
	}
	return false
}

// union returns a new sorted list without repetitions.
func union(list []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(list, more))))
}

package admission

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/english"
)

// checkProjects refuses a project that the driver or the caller cannot give to a service. It also warns of ports that
// are open, and of calls that cannot work.
func checkProjects(r state.Reader, p *Proposal) error {
	shared := newSharing(r, p)
	for s := range p.changes {
		if !isReplacing(*s) {
			continue
		}

		n := network{promises: promises{shared, s}}
		if s.Spec.Project == "" {
			n.warnOfOpenPorts()
			n.warnOfOpenedCallees()
			continue
		}

		if why := n.driverLacks(sdk.CapProjects); why != "" {
			return core.Errorf(core.CodeUnsupported, "service %q cannot be in a project: %s", s.Name, why).
				WithObject(core.KindService, s.Name).WithHint("remove project; it can still call the services of the project")
		}
		if err := n.checkJoin(); err != nil {
			return err
		}

		_ = json.Unmarshal(s.Spec.Compute.Config, &n.container) // other drivers have other attributes
		n.warnOfMissingBridge()
		n.warnOfOutsideCallers()
		n.warnOfUndeclaredPorts()
		n.warnOfHostname()
		n.warnOfPinnedWorkers()
	}
	return nil
}

// network judges who reaches a service, and what it reaches.
type network struct {
	promises
	container struct {
		Networks []string
		Hostname string
	}
}

// checkJoin refuses a new member without the right to the others, because it reaches all their ports (I12).
func (n *network) checkJoin() error {
	s, caller := n.service, n.p.Requester.caller
	if planning.IsInProject(n.r, s.Name, s.Spec.Project) {
		return nil
	}

	var others []string
	for _, member := range planning.ProjectMembers(n.r, s.Spec.Project) {
		if !MayChangeOrOwns(n.r, caller, member) {
			return core.Errorf(core.CodeDenied, "service %q cannot join the project %q: %s may not change all its services",
				s.Name, s.Spec.Project, caller.Principal).WithObject(core.KindService, s.Name).
				WithHint("choose another project, or use a token for all services of this one")
		}
		if !slices.ContainsFunc(n.p.Services, func(o Proposed) bool { return o.Name == member }) {
			others = append(others, member)
		}
	}

	if len(others) > 0 {
		n.p.warn(s.Name, "it joins the project %s, where %s can reach all its ports", s.Spec.Project, english.Some(others, 3))
	}
	return nil
}

// openAddresses returns the addresses at which the targets of the service open its ports to other machines.
func (n *network) openAddresses() (addresses []string) {
	compute := n.service.Spec.Compute
	for _, name := range planning.NodesFor(n.r, n.service.Spec) {
		node, _ := state.Nodes.Get(n.r, name)
		for _, t := range node.Targets {
			isUsed := t.Driver == compute.Driver && t.Name == cmp.Or(compute.Target, t.Name)
			if isUsed && t.OpenAddress != "" {
				addresses = append(addresses, t.OpenAddress)
			}
		}
	}
	return sortedSet(addresses)
}

func (n *network) warnOfOpenPorts() {
	var ports []string
	for _, port := range n.service.Spec.Ports {
		ports = append(ports, port.Name)
	}
	addresses := n.openAddresses()
	if len(ports) == 0 || len(addresses) == 0 {
		return
	}

	remedy := "remove address from the target"
	if n.driverLacks(sdk.CapProjects) == "" && n.targetLacks(unsupportedProjects) == "" {
		remedy = "set project, or " + remedy
	}
	n.p.warn(n.service.Name, "%s %s open to other machines at %s, without a route; to close that, %s",
		english.Plural(len(ports), "port", "ports")+" "+english.And(ports), english.Plural(len(ports), "is", "are"),
		english.Some(addresses, 3), remedy)
}

// openedLink is a warning, because containers without a project share one bridge, and links admit bridges.
const openedLink = "%[1]s has no project, so every container without one on its nodes can call %[2]s, too; " +
	"give %[1]s a project"

func (n *network) warnOfOpenedCallees() {
	s := n.service
	var private []string
	for _, call := range s.Spec.Calls {
		if callee := n.p.desiredSpec(n.r, call.Service); callee != nil && callee.Project != "" {
			private = append(private, call.Service)
		}
	}

	if len(private) > 0 && n.driverLacks(sdk.CapProjects) == "" {
		n.p.warn(s.Name, openedLink, s.Name, english.And(sortedSet(private)))
	}
}

func (n *network) warnOfOutsideCallers() {
	s := n.service
	for _, name := range planning.Callers(n.r, s.Name) {
		caller := n.p.desiredSpec(n.r, name)
		if caller != nil && caller.Project == "" && caller.Compute.Driver == s.Spec.Compute.Driver {
			n.p.warn(s.Name, openedLink, name, s.Name)
		}
	}
}

func unsupportedProjects(u core.Unsupported) string { return u.Projects }

func (n *network) warnOfMissingBridge() {
	s := n.service
	if slices.Contains(n.container.Networks, "host") {
		n.p.warn(s.Name, "it is in the network host, not in that of project %s: other machines may reach its ports",
			s.Spec.Project)
		return
	}

	if why := n.targetLacks(unsupportedProjects); why != "" {
		n.p.warn(s.Name, "project %s is not isolated, has no DNS, and carries only declared ports: %s", s.Spec.Project, why)
	}
}

// warnOfUndeclaredPorts says where names carry only the declared ports.
func (n *network) warnOfUndeclaredPorts() {
	s := n.service
	var apart, portless []string
	for _, callee := range sortedSet(slices.Collect(maps.Values(s.Spec.Names))) {
		spec := n.p.desiredSpec(n.r, callee)
		if spec == nil {
			continue
		}

		nodes := slices.Concat(planning.NodesFor(n.r, s.Spec), planning.NodesFor(n.r, spec))
		hasPorts := slices.ContainsFunc(spec.Ports, hasCalledNumber)
		switch {
		case spec.Project != s.Spec.Project && !hasPorts:
			n.p.warn(s.Name, "it cannot call %s, which is in another project and declares no port with a number", callee)
		case spec.Project != s.Spec.Project, len(sortedSet(nodes)) < 2:
		case hasPorts:
			apart = append(apart, callee)
		default:
			portless = append(portless, callee)
		}
	}

	const limit = "only declared TCP ports can be called on other nodes"
	if len(portless) > 0 {
		n.p.warn(s.Name, limit+", and %s %s none: declare them, or keep the project on one node with a constraint",
			english.Some(portless, 3), english.Plural(len(portless), "has", "have"))
	} else if len(apart) > 0 && !planning.IsInProject(n.r, s.Name, s.Spec.Project) {
		n.p.warn(s.Name, limit)
	}
}

// warnOfHostname warns of a hostname that siblings call, because Docker answers it before it asks instar.
func (n *network) warnOfHostname() {
	s, name := n.service, strings.ToLower(n.container.Hostname)
	callers := planning.Callers(n.r, s.Name)
	for i := range n.p.Services {
		callers = append(callers, n.p.Services[i].Name)
	}

	for _, caller := range callers {
		spec := cmp.Or(n.p.desiredSpec(n.r, caller), &core.Spec{})
		if spec.Project == s.Spec.Project && spec.Names[name] != "" {
			n.p.warn(s.Name, "programs that ignore /etc/hosts, such as nginx with a resolver, also reach its old and "+
				"starting instances as %s; remove hostname if it has such callers", name)
		}
	}
}

// warnOfPinnedWorkers warns of names that keep old workers running. An import gives names to all siblings.
func (n *network) warnOfPinnedWorkers() {
	s, environment := n.service, n.p.Environments[n.service.Name]
	if environment == "" || s.Spec.Rollout.KeepPrevious == 0 || len(s.Spec.Ports) == 0 {
		return
	}

	for _, callee := range sortedSet(slices.Collect(maps.Values(s.Spec.Names))) {
		spec := n.p.desiredSpec(n.r, callee)
		if spec != nil && len(spec.Ports) == 0 && n.p.Environments[callee] == environment {
			n.p.warn(s.Name, "while its old revision is warm, that of %s runs, too; if that is a worker, remove its name, "+
				`or set keep_previous = "0s"`, callee)
		}
	}
}

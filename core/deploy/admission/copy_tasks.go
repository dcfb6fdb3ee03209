package admission

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// A task of a copy never runs against state outside the copy, unless an operator has shared that state (I11).

// SharedSecret is the prefix of a secret in core.Environment.Shared. No name of a service has a dot.
const SharedSecret = "secret."

// outsideUse is one way in which a service of a copy may reach state outside it.
type outsideUse struct {
	share  string // the value of -share that accepts it
	target string // completes "runs against …"
	remedy string // how to do without it
}

// copyScope finds what the services of one copy use outside it.
type copyScope struct {
	r  state.Reader
	is *core.Environment
	// secrets and configs are those of a change, which may not be stored yet.
	secrets []core.DeclaredSecret
	configs []core.Config
}

// WarningsOfCopy names what a service of a copy of an environment uses outside that copy.
func WarningsOfCopy(r state.Reader, is *core.Environment, d *core.Declared) []string {
	scope := copyScope{r: r, is: is}
	return scope.warnings(d.Name, &d.Spec)
}

func (c *copyScope) command() string {
	return fmt.Sprintf("instar environment copy %s -as %s", c.is.CopyOf, c.is.Name)
}

// isInside reports whether a service belongs to the copy, or to a copy of it.
func (c *copyScope) isInside(service string) bool {
	members := c.is.AllServices()
	return slices.ContainsFunc(append(originalsOf(c.r, service), service), func(name string) bool {
		return slices.Contains(members, name)
	})
}

// uses returns the ways out of the copy that a spec has. Tasks have the same addresses, secrets and volumes as
// instances.
func (c *copyScope) uses(service string, s *core.Spec) []outsideUse {
	return slices.Concat(c.calls(s), c.foreignSecrets(service, s), c.foreignVolumes(service, s), c.foreignRoutes(s))
}

// unshared returns the uses that no operator has accepted.
func (c *copyScope) unshared(service string, s *core.Spec) []outsideUse {
	return slices.DeleteFunc(c.uses(service, s), func(use outsideUse) bool {
		return slices.Contains(c.is.Shared, use.share)
	})
}

// calls returns the services outside whose addresses a spec has.
func (c *copyScope) calls(s *core.Spec) (uses []outsideUse) {
	for _, call := range s.Calls {
		if c.isInside(call.Service) {
			continue
		}
		remedy := fmt.Sprintf("give the copy its own: %s -with %s -update", c.command(), call.Service)
		if own := c.is.Name + "-" + call.Service; c.isInside(own) {
			remedy = fmt.Sprintf("use service.%s.address", own)
		}
		uses = append(uses, outsideUse{
			call.Service, fmt.Sprintf("the service %q, which is outside the copy", call.Service), remedy,
		})
	}
	return uses
}

// foreignSecrets returns the secrets of a spec that a service outside has, too. instar does not read values, so each
// may be the address or the key of a database.
func (c *copyScope) foreignSecrets(service string, s *core.Spec) (uses []outsideUse) {
	for _, pin := range s.Secrets {
		stored, _ := state.Secrets.Get(c.r, pin.Name)
		users := stored.Services
		if i := slices.IndexFunc(c.secrets, func(d core.DeclaredSecret) bool { return d.Name == pin.Name }); i >= 0 {
			users = c.secrets[i].Services
		}
		i := slices.IndexFunc(users, func(user string) bool { return !c.isInside(user) })
		if i < 0 {
			continue
		}
		uses = append(uses, outsideUse{
			share: SharedSecret + pin.Name,
			target: fmt.Sprintf("whatever the secret %q of service %q points to, which counts as outside the copy",
				pin.Name, users[i]),
			remedy: fmt.Sprintf("give the copy its own secret: instar secret set %s-%s -service %s < FILE, then %s -update",
				c.is.Name, pin.Name, service, c.command()),
		})
	}
	return uses
}

// foreignVolumes returns the volumes of services outside that a spec can write to.
func (c *copyScope) foreignVolumes(service string, s *core.Spec) (uses []outsideUse) {
	for _, v := range s.Volumes {
		if v.Source == "" || v.ReadOnly {
			continue
		}
		ours := planning.SourceUser{Service: service, Volume: v, Spec: s}
		for _, other := range planning.SourceUsers(c.r) {
			if !c.isInside(other.Service) && planning.ShareFiles(c.r, &ours, &other) {
				uses = append(uses, outsideUse{
					share:  other.Service,
					target: fmt.Sprintf("the files of volume %s, which is outside the copy", other.ID()),
					remedy: fmt.Sprintf("remove source from the volume %q, or make it read_only", v.Name),
				})
			}
		}
	}
	return uses
}

// foreignRoutes returns the routes of services outside whose addresses are written out in a spec.
func (c *copyScope) foreignRoutes(s *core.Spec) (uses []outsideUse) {
	addresses := writtenAddresses(c.texts(s))
	for _, route := range state.Routes.All(c.r) {
		if route.Removed || route.IsChallenge() || route.Spec.Link != nil {
			continue
		}
		i := slices.IndexFunc(addresses, func(a writtenAddress) bool { return a.leadsTo(c.r, &route.Spec, s) })
		if i >= 0 && !c.isInside(route.Service) {
			uses = append(uses, outsideUse{
				share:  route.Service,
				target: fmt.Sprintf("the route %q of service %q, which is outside the copy", route.Name, route.Service),
				remedy: fmt.Sprintf("declare service.%s.address instead of %s", route.Service, addresses[i].host),
			})
		}
	}
	return uses
}

// texts returns the parts of a spec in which a task may find an address.
func (c *copyScope) texts(s *core.Spec) []string {
	texts := append(slices.Collect(maps.Values(s.Env)), string(s.Compute.Config))
	for i := range s.Tasks {
		texts = append(texts, s.Tasks[i].Command...)
	}
	for _, m := range s.Mounts {
		config, _ := state.Configs.Get(c.r, core.ConfigID(m.Config, m.Digest))
		if i := slices.IndexFunc(c.configs, func(added core.Config) bool { return added.Digest == m.Digest }); i >= 0 {
			config = c.configs[i]
		}
		texts = append(texts, string(config.Data))
	}
	return texts
}

// writtenAddress is the host of a URL, or a host with a port.
type writtenAddress struct{ host, port string }

// addressPattern matches the host and the port of a URL, and HOST:PORT. A host name alone is rarely an address:
// ALLOWED_HOSTS has some.
var addressPattern = regexp.MustCompile(`://(?:[^/@\s"]*@)?([a-z0-9.-]+)(?::([0-9]+))?|([a-z0-9.-]+):([0-9]+)\b`)

// writtenAddresses returns the addresses in texts, sorted.
func writtenAddresses(texts []string) (found []writtenAddress) {
	for _, text := range texts {
		for _, m := range addressPattern.FindAllStringSubmatch(strings.ToLower(text), -1) {
			found = append(found, writtenAddress{host: m[1] + m[3], port: m[2] + m[4]})
		}
	}
	slices.SortFunc(found, func(a, b writtenAddress) int { return strings.Compare(a.host+":"+a.port, b.host+":"+b.port) })
	return slices.Compact(found)
}

// leadsTo reports whether the address is that of a route. The fixed ports of the spec that has the address are its own
// listeners.
func (a writtenAddress) leadsTo(r state.Reader, route *core.RouteSpec, s *core.Spec) bool {
	if route.Host != "" {
		return a.host == route.Host || core.WildcardOf(a.host) == route.Host
	}
	host, port, err := net.SplitHostPort(route.Listen)
	if err != nil || a.port != port ||
		slices.ContainsFunc(s.Ports, func(own core.Port) bool { return fmt.Sprint(own.Number) == port }) {
		return false
	}
	return a.host == host || a.host == "localhost" || net.ParseIP(a.host).IsLoopback() || state.Nodes.Seq(r, a.host) != 0
}

// outsideRefusal collects the tasks of one copy that must not run, so that one error has all remedies.
type outsideRefusal struct {
	scope         *copyScope
	service, task string // the first one
	uses          []outsideUse
}

// add adds the unshared uses of a service. Those of a second copy are left to the next attempt.
func (o *outsideRefusal) add(scope *copyScope, service string, s *core.Spec, task string) {
	for _, use := range scope.unshared(service, s) {
		if o.scope == nil {
			o.scope, o.service, o.task = scope, service, task
		}
		isListed := slices.ContainsFunc(o.uses, func(listed outsideUse) bool { return listed.share == use.share })
		if o.scope.is.Name == scope.is.Name && !isListed {
			o.uses = append(o.uses, use)
		}
	}
}

// err returns the refusal; nil: there is none.
func (o *outsideRefusal) err() error {
	if o.scope == nil {
		return nil
	}
	var remedies, shares []string
	for _, use := range o.uses {
		remedies, shares = append(remedies, use.remedy), append(shares, use.share)
	}
	what, more := fmt.Sprintf("task %q", o.task), ""
	if o.task == core.SessionTask {
		what = "a command"
	}
	if len(shares) > 1 {
		more = "; tasks of the copy would also use " + strings.Join(shares[1:], ", ")
	}
	return core.Errorf(core.CodeConflict, "%s of service %q would run against %s %q%s",
		what, o.service, o.uses[0].target, o.scope.is.Name, more).
		WithObject(core.KindService, o.service).
		WithHint("%s; or accept it: %s -share %s",
			strings.Join(remedies, "; "), o.scope.command(), strings.Join(shares, " -share "))
}

// checkTasksOfCopies refuses revisions of a copy's services whose rollouts or schedules would run tasks against state
// outside the copy.
func checkTasksOfCopies(r state.Reader, p *Proposal) error {
	var refusal outsideRefusal
	for s := range p.changes {
		task := automaticTask(s.Spec)
		if task == "" || s.Action == core.ActionScale || p.Kind == KindRollback {
			continue
		}
		if is, ok := p.copyWith(r, s.Name); ok && !runsAlready(r, s.Name, s.Spec) {
			refusal.add(&copyScope{r: r, is: &is, secrets: p.secrets, configs: p.configs}, s.Name, s.Spec, task)
		}
	}
	return refusal.err()
}

// copyWith returns the copy that has a service, with the services that the change adds to it.
func (p *Proposal) copyWith(r state.Reader, service string) (core.Environment, bool) {
	is, _, ok := copyOf(r, service)
	if !ok {
		is, _ = state.Environments.Get(r, p.Environments[service])
	}
	for _, d := range p.declaredEnvironments {
		if d.Name == is.Name {
			is.Services = slices.Concat(is.Services, d.Services)
		}
	}
	return is, is.CopyOf != ""
}

// runsAlready reports whether a spec differs from the active revision only in the values of its secrets, and in the
// revisions that it calls. Its tasks have run before. A refusal would keep the owner of a secret from changing it for
// the original.
func runsAlready(r state.Reader, service string, s *core.Spec) bool {
	svc, _ := state.Services.Get(r, service)
	active, serves := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	if !serves {
		return false
	}
	digest := func(of *core.Spec) (core.Digest, error) {
		plain := of.WithoutPins()
		plain.Secrets = nil // the names are also where the secrets are used
		return core.DigestJSON(plain)
	}
	was, errWas := digest(&active.Spec)
	is, errIs := digest(s)
	return errWas == nil && errIs == nil && was == is
}

// automaticTask returns the name of a task that runs without a request; empty: none.
func automaticTask(s *core.Spec) string {
	others := []core.TaskMoment{"", core.TaskInDrill, core.TaskBeforeStop}
	isAutomatic := func(t core.TaskSpec) bool { return !slices.Contains(others, t.When) || t.Schedule != "" }
	if i := slices.IndexFunc(s.Tasks, isAutomatic); i >= 0 {
		return s.Tasks[i].Name
	}
	return ""
}

// CheckTaskOfCopy refuses to run a task or a session of a copy's service that could use state outside the copy.
func CheckTaskOfCopy(r state.Reader, service string, s *core.Spec, task string) error {
	var refusal outsideRefusal
	if is, _, ok := copyOf(r, service); ok {
		refusal.add(&copyScope{r: r, is: &is}, service, s, task)
	}
	return refusal.err()
}

// warnings describes for a plan what a service of the copy uses outside it.
func (c *copyScope) warnings(service string, s *core.Spec) (warnings []string) {
	for _, use := range c.uses(service, s) {
		who := "its instances run"
		if len(s.Tasks) > 0 && slices.Contains(c.is.Shared, use.share) {
			who = "its instances and tasks run"
		}
		warnings = append(warnings, fmt.Sprintf("%s against %s; to avoid that, %s", who, use.target, use.remedy))
	}
	return warnings
}

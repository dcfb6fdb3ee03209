package drill

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// CertificateFile has the certificate and the key of all routes in a sandbox.
const CertificateFile = "/run/instar-drill/routes.pem"

// shortWait replaces the times for which a rollout only watches or serves requests. A sandbox has none.
const shortWait = core.Duration(time.Second)

const withoutPatches = "it ran without automatic patches"

// TameSpec returns a spec that runs once on one machine, begins nothing by itself, and waits for no person. user is the
// default of its target in production.
func (p Plan) TameSpec(drivers Drivers, s core.Spec, user string) core.Spec {
	var t tamer
	t.service(drivers.Of(&s), &s, user)
	t.rollout(&s.Rollout)

	// The checks name the services without which it has run.
	s.DependsOn = slices.DeleteFunc(slices.Clone(s.DependsOn), func(name string) bool {
		return p[name] != nil && !p[name].IsOpen()
	})
	return s
}

// tamer changes a declaration for a sandbox, and collects a remark about each change. TestEachAttributeHasItsTreatment
// finds a change without one.
type tamer struct{ remarks []string }

func (t *tamer) remark(applies bool, format string, args ...any) {
	if applies {
		t.remarks = append(t.remarks, fmt.Sprintf(format, args...))
	}
}

func (t *tamer) service(d *core.Driver, s *core.Spec, user string) {
	t.placement(s)
	t.compute(d, s, user)
	s.Routes, s.Tasks, s.Volumes = edited(s.Routes, t.route), edited(s.Tasks, t.task), edited(s.Volumes, t.volume)

	// A program that does not listen with the restored data has not come back.
	s.Health = edited(s.Health, func(c *core.HealthCheck) { c.AllowClosed = false })

	env := map[string]string{"INSTAR_DRILL": "1"}
	maps.Copy(env, s.Env)
	s.Env = env
}

func edited[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

// count returns the number of instances in a sandbox.
func (t *tamer) count(count int, scales bool) int {
	t.remark(count > 1, "it ran with 1 of %d instances", count)
	t.remark(scales, "it ran without automatic scaling")
	if scales {
		return 1
	}
	return min(count, 1)
}

func (t *tamer) placement(s *core.Spec) {
	for _, c := range s.Constraints {
		text := strings.TrimSpace(fmt.Sprint(c.Attribute, " ", c.Operator, " ", strings.Join(c.Values, ", ")))
		t.remark(true, "it ran without its constraint %s, which a new node must meet", text)
	}
	t.remark(len(s.Spread) > 0, "it ran without its spread")
	t.remark(s.EveryNode, "it ran on one node, not on every node")
	t.remark(s.Reserved().CPU > 0, "it ran without cpu = %g, which a new node must have free",
		float64(s.Resources.CPU)/1000)
	s.Constraints, s.Spread, s.EveryNode, s.Resources.CPU = nil, nil, false, 0

	if s.Ensemble != nil {
		t.remark(true, "the members of %s ran on one node", s.Ensemble.Name)
		together := *s.Ensemble
		together.AllowTogether = true
		s.Ensemble = &together
	}
}

func (t *tamer) compute(d *core.Driver, s *core.Spec, user string) {
	config := attributesOf(s)
	for _, name := range slices.Sorted(maps.Keys(config)) {
		switch a := d.WorkloadAttribute(name); {
		case a.InSandbox == string(sdk.SandboxDrop):
			t.remark(isSet(config[name]), "it ran without %s", name)
			delete(config, name)
		case a.AllowedBy != "":
			t.remark(isSet(config[name]), "the sandbox allowed its %s, as the target of a new node must", name)
		}
	}

	takesDefault := d.Can(core.CapProcesses) && d.WorkloadAttribute("user").Name != "" && WorkloadOf(s).User == ""
	if takesDefault && user != "" {
		config["user"], _ = json.Marshal(user) // never fails
	}

	t.remark(s.Compute.Target != "", "it ran without its target %s, which a new node must have", s.Compute.Target)
	text, _ := json.Marshal(config) // it was JSON before
	s.Compute = core.Compute{Driver: s.Compute.Driver, Config: text}
}

func (t *tamer) route(r *core.RouteSpec) {
	if r.Driver != core.LinkDriver {
		t.remark(true, "the driver %s is not tested: the proxy has its routes", r.Driver)
		r.Driver, r.Config = core.LinkDriver, nil
	}
	if r.TLS != nil {
		t.remark(true, "route %s had a self-signed certificate", r.Name)
		r.TLS = &core.TLS{Certificate: CertificateFile, Key: CertificateFile}
	}
	t.remark(r.Target != "", "route %s ran without its target %s, which a new node must have", r.Name, r.Target)
	r.Target, r.Drain = "", min(r.Drain, shortWait) // no request is in flight

	address, isAdded := AddedAddress(r)
	t.remark(isAdded, "the sandbox got the address %s for route %s, which a new node must have", address, r.Name)
	t.remark(r.Filters != nil && r.Filters.ForwardAuth != nil, "forward_auth of route %s is not tested", r.Name)
}

// AddedAddress returns the IP that a sandbox must get for a route, if there is one.
func AddedAddress(r *core.RouteSpec) (netip.Addr, bool) {
	listen, _ := netip.ParseAddrPort(r.Listen) // it may have no host
	return listen.Addr(), listen.Addr().IsGlobalUnicast()
}

func (t *tamer) task(task *core.TaskSpec) {
	t.remark(task.Schedule != "", "task %s did not run on its schedule", task.Name)
	task.Schedule, task.Zone, task.Overlap = "", "", ""
}

func (t *tamer) volume(v *core.VolumeSpec) {
	t.remark(v.Copies > 1, "volume %s ran without its copies and their failover", v.Name)
	v.Copies, v.Failover, v.CopyEvery, v.MaxLoss = 0, "", 0, 0

	if v.EngineName() != "" {
		t.remark(true, "volume %s was an empty directory in place of %s", v.Name, v.Source)
		v.Source, v.Local, v.MustExist = "", false, false
	}
}

func (t *tamer) rollout(r *core.RolloutSpec) {
	t.remark(r.Bake > shortWait, "its bake took %s, not %s", shortWait, r.Bake)
	t.remark(r.Analysis != nil, "its analysis was skipped")
	t.remark(r.Approval != nil, "its approval was skipped")
	r.Bake, r.Analysis, r.Approval = min(r.Bake, shortWait), nil, nil

	if r.Strategy == core.StrategyCanary {
		t.remark(true, "its canary steps were skipped")
		r.Strategy = core.StrategyBlueGreen
	}
	r.Canary, r.Sticky = nil, 0

	// Without warm instances, a rollback shows whether the old revision starts with the new data.
	r.KeepPrevious = 0
}

package admission

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/deploy/sensitive"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/internal/filters"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// These rules refuse what the drivers of a service cannot do.

// can reports whether a driver exists, and has a capability on every node that has it.
func can(r state.Reader, kind core.DriverKind, name string, capability sdk.Capability) bool {
	return state.HasCapability(r, kind, name, string(capability))
}

// DriverCan reports whether a compute driver has a capability, on every node that has it.
func DriverCan(r state.Reader, driver string, capability sdk.Capability) bool {
	for _, d := range state.Drivers.All(r) {
		if d.Kind == core.DriverCompute && d.Name == driver && !slices.Contains(d.Capabilities, string(capability)) {
			return false
		}
	}
	return true
}

// checkTasks refuses tasks with a command if the compute driver cannot run other commands than that of the instances.
func checkTasks(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		i := slices.IndexFunc(s.Spec.Tasks, func(t core.TaskSpec) bool { return len(t.Command) > 0 })
		if i < 0 || s.Action == core.ActionScale || DriverCan(r, s.Spec.Compute.Driver, sdk.CapCommand) {
			continue
		}
		return core.Errorf(core.CodeUnsupported,
			"service %q: the compute driver %s cannot run task %s: it runs only the configured command",
			s.Name, s.Spec.Compute.Driver, s.Spec.Tasks[i].Name).WithObject(core.KindService, s.Name).
			WithHint("use a driver with the capability %q on every node; `instar driver list` shows the capabilities",
				sdk.CapCommand)
	}
	return nil
}

// checkCommands refuses commands in running instances if the compute driver cannot run them.
func checkCommands(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		can := func(c sdk.Capability) bool {
			return s.Action == core.ActionScale || DriverCan(r, s.Spec.Compute.Driver, c)
		}
		if err := support.CheckCommands(s.Name, s.Spec, can); err != nil {
			return err
		}
	}
	return nil
}

// checkHostNames refuses names if the compute driver cannot give them to its instances.
func checkHostNames(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		driver := s.Spec.Compute.Driver
		if s.Action != core.ActionScale && len(s.Spec.Names) > 0 && !DriverCan(r, driver, sdk.CapHosts) {
			return core.Errorf(core.CodeUnsupported, "service %q: the compute driver %s does not support names",
				s.Name, driver).WithObject(core.KindService, s.Name).WithHint(sdk.InsteadOfNames)
		}
	}
	return nil
}

// checkConfigPorts refuses a config with a port that the driver chooses, if the driver cannot write it into the file.
func checkConfigPorts(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		for i := range s.Spec.Mounts {
			m, driver := &s.Spec.Mounts[i], s.Spec.Compute.Driver
			if s.Action != core.ActionScale && s.Spec.HasChosenPort(m) && !DriverCan(r, driver, sdk.CapExpandMounts) {
				return core.Errorf(core.CodeUnsupported,
					"service %q: the config %q contains a port without a number, and the compute driver %s cannot fill it in",
					s.Name, m.Config, driver).
					WithObject(core.KindService, s.Name).WithHint("set number in the port block")
			}
		}
	}
	return nil
}

// checkSecrets refuses revisions whose instances could not get their secrets.
func checkSecrets(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		if s.Action == core.ActionScale {
			continue
		}
		driver := s.Spec.Compute.Driver
		if err := sensitive.Check(r, s.Name, s.Spec, DriverCan(r, driver, sdk.CapSecrets)); err != nil {
			return err
		}
		for _, pin := range s.Spec.Secrets {
			if _, err := secrets.Pinned(r, s.Name, pin); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkVolumes refuses volumes if the compute driver does not support them.
func checkVolumes(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		if s.Action == core.ActionScale && s.Count == 0 {
			continue // it ends instances, and makes none
		}
		if driver := s.Spec.Compute.Driver; usesEngineVolume(s.Spec) &&
			!can(r, core.DriverCompute, driver, sdk.CapEngineVolumes) {
			return core.Errorf(core.CodeInvalid,
				"service %q uses a volume of a container engine, which the compute driver %s does not support", s.Name, driver).
				WithObject(core.KindService, s.Name).
				WithHint("remove source, so that instar manages the volume, or use the driver docker")
		}
		if driver := s.Spec.Compute.Driver; len(s.Spec.Volumes) > 0 && !can(r, core.DriverCompute, driver, sdk.CapVolumes) {
			return core.Errorf(core.CodeInvalid, "service %q has a volume, and the compute driver %s does not support volumes",
				s.Name, driver).
				WithObject(core.KindService, s.Name).
				WithHint("use a driver that supports them on every node, such as process or docker")
		}
	}
	return nil
}

// checkCertificates refuses routes whose traffic driver cannot use the certificates that instar obtains.
func checkCertificates(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		for i := range s.Spec.Routes {
			route := &s.Spec.Routes[i]
			if route.TLS.IsManaged() && s.Action != core.ActionScale && !can(r, core.DriverTraffic, route.Driver, sdk.CapTLS) {
				return core.Errorf(core.CodeInvalid,
					"route %q has tls with acme, and the traffic driver %s does not take certificates from routes",
					route.Name, route.Driver).
					WithObject(core.KindRoute, route.Name).
					WithHint("use a driver that lists the capability \"tls\" on every node: instar driver list")
			}
		}
	}
	return nil
}

// checkSticky refuses sticky rollouts whose traffic driver cannot keep clients at a revision.
func checkSticky(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		for i := range s.Spec.Routes {
			route := &s.Spec.Routes[i]
			if s.Spec.Rollout.Sticky != 0 && s.Action != core.ActionScale && route.Protocol == core.ProtocolHTTP &&
				!can(r, core.DriverTraffic, route.Driver, sdk.CapSticky) {
				return core.Errorf(core.CodeInvalid,
					"the rollout of service %q is sticky, and the traffic driver %s cannot keep clients at a revision",
					s.Name, route.Driver).
					WithObject(core.KindRoute, route.Name).
					WithHint("remove sticky, or use a driver that lists the capability \"sticky\" on every node: instar driver list")
			}
		}
	}
	return nil
}

// checkFilters refuses routes whose traffic driver is missing, or lacks one of their settings.
func checkFilters(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		svc, _ := state.Services.Get(r, s.Name)
		err := cmp.Or(support.CheckRouteDrivers(r, s.Spec.Routes), CheckRouteNeeds(r, s.Spec.Routes, svc.Maintenance))
		if err != nil && s.Action != core.ActionScale {
			return err
		}
	}
	return nil
}

// CheckRouteNeeds refuses the routes of a service if a traffic driver lacks a capability for them.
func CheckRouteNeeds(r state.Reader, routes []core.RouteSpec, maintenance bool) error {
	for i := range routes {
		route := &routes[i]
		for _, need := range filters.Needs(route, maintenance && route.ShowsMaintenance()) {
			if !can(r, core.DriverTraffic, route.Driver, need) {
				return core.Errorf(core.CodeUnsupported, "route %q needs the capability %q, which the traffic driver %s lacks",
					route.BlockName(), need, route.Driver).WithObject(core.KindRoute, route.Name).
					WithHint("remove the setting, or use a driver that lists the capability on every node: instar driver list")
			}
		}
	}
	return nil
}

// checkEmpty refuses automatic scaling to 0 instances if it could not scale up again.
func checkEmpty(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		if s.scale == nil || !s.scale.CanBeEmpty() {
			continue
		}
		refused := func(reason, hint string) error {
			return core.Errorf(core.CodeInvalid, "service %q cannot be scaled to 0 instances: %s", s.Name, reason).
				WithObject(core.KindService, s.Name).WithHint("%s", hint)
		}
		for i := range s.Spec.Routes {
			route := &s.Spec.Routes[i]
			if !CanHold(r, route.Driver) {
				return refused(fmt.Sprintf("without instances the requests of route %q must wait, and the traffic "+
					"driver %s cannot hold them", route.Name, route.Driver),
					"set min = 1, or use a traffic driver that can, such as proxy")
			}
		}
		if len(s.Spec.Routes) == 0 && !isCalled(r, p, s.Name) &&
			!slices.ContainsFunc(s.scale.Targets, func(t core.ScaleTarget) bool { return t.Measure == core.MeasureQuery }) {
			return refused("a service without instances has no measurements, except for a target with a query", "set min = 1")
		}
	}
	return nil
}

// CanHold reports whether a traffic driver can hold requests, on every node that has it.
func CanHold(r state.Reader, driver string) bool {
	return can(r, core.DriverTraffic, driver, sdk.CapHold)
}

// checkTargets refuses declarations that rely on a feature which their targets lack.
func checkTargets(r state.Reader, p *Proposal) error {
	for _, s := range p.Services {
		if p.Kind != KindApply || s.Spec == nil {
			continue // a rollback must stay possible
		}

		service := &support.Service{Name: s.Name, Spec: s.Spec, Scale: s.scale, IsNew: isReplacing(s)}
		if err := service.Check(r); err != nil {
			return err
		}
		for _, warning := range service.Warnings(r) {
			p.warn(s.Name, "%s", warning)
		}
	}
	return nil
}

package deploy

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
func checkTasks(r state.Reader, p *proposal) error {
	for s := range p.changes {
		i := slices.IndexFunc(s.spec.Tasks, func(t core.TaskSpec) bool { return len(t.Command) > 0 })
		if i < 0 || s.action == core.ActionScale || DriverCan(r, s.spec.Compute.Driver, sdk.CapCommand) {
			continue
		}
		return core.Errorf(core.CodeUnsupported,
			"service %q: the compute driver %s cannot run task %s: it runs only the configured command",
			s.name, s.spec.Compute.Driver, s.spec.Tasks[i].Name).WithObject(core.KindService, s.name).
			WithHint("use a driver with the capability %q on every node; `instar driver list` shows the capabilities",
				sdk.CapCommand)
	}
	return nil
}

// checkCommands refuses commands in running instances if the compute driver cannot run them.
func checkCommands(r state.Reader, p *proposal) error {
	for s := range p.changes {
		can := func(c sdk.Capability) bool {
			return s.action == core.ActionScale || DriverCan(r, s.spec.Compute.Driver, c)
		}
		if err := support.CheckCommands(s.name, s.spec, can); err != nil {
			return err
		}
	}
	return nil
}

// checkHostNames refuses names if the compute driver cannot give them to its instances.
func checkHostNames(r state.Reader, p *proposal) error {
	for s := range p.changes {
		driver := s.spec.Compute.Driver
		if s.action != core.ActionScale && len(s.spec.Names) > 0 && !DriverCan(r, driver, sdk.CapHosts) {
			return core.Errorf(core.CodeUnsupported, "service %q: the compute driver %s does not support names",
				s.name, driver).WithObject(core.KindService, s.name).WithHint(sdk.InsteadOfNames)
		}
	}
	return nil
}

// checkConfigPorts refuses a config with a port that the driver chooses, if the driver cannot write it into the file.
func checkConfigPorts(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Mounts {
			m, driver := &s.spec.Mounts[i], s.spec.Compute.Driver
			if s.action != core.ActionScale && s.spec.HasChosenPort(m) && !DriverCan(r, driver, sdk.CapExpandMounts) {
				return core.Errorf(core.CodeUnsupported,
					"service %q: the config %q contains a port without a number, and the compute driver %s cannot fill it in",
					s.name, m.Config, driver).
					WithObject(core.KindService, s.name).WithHint("set number in the port block")
			}
		}
	}
	return nil
}

// checkSecrets refuses revisions whose instances could not get their secrets.
func checkSecrets(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.action == core.ActionScale {
			continue
		}
		driver := s.spec.Compute.Driver
		if err := sensitive.Check(r, s.name, s.spec, DriverCan(r, driver, sdk.CapSecrets)); err != nil {
			return err
		}
		for _, pin := range s.spec.Secrets {
			if _, err := secrets.Pinned(r, s.name, pin); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkVolumes refuses volumes if the compute driver does not support them.
func checkVolumes(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.action == core.ActionScale && s.count == 0 {
			continue // it ends instances, and makes none
		}
		if driver := s.spec.Compute.Driver; usesEngineVolume(s.spec) &&
			!can(r, core.DriverCompute, driver, sdk.CapEngineVolumes) {
			return core.Errorf(core.CodeInvalid,
				"service %q uses a volume of a container engine, which the compute driver %s does not support", s.name, driver).
				WithObject(core.KindService, s.name).
				WithHint("remove source, so that instar manages the volume, or use the driver docker")
		}
		if driver := s.spec.Compute.Driver; len(s.spec.Volumes) > 0 && !can(r, core.DriverCompute, driver, sdk.CapVolumes) {
			return core.Errorf(core.CodeInvalid, "service %q has a volume, and the compute driver %s does not support volumes",
				s.name, driver).
				WithObject(core.KindService, s.name).
				WithHint("use a driver that supports them on every node, such as process or docker")
		}
	}
	return nil
}

// checkCertificates refuses routes whose traffic driver cannot use the certificates that instar obtains.
func checkCertificates(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if route.TLS.IsManaged() && s.action != core.ActionScale && !can(r, core.DriverTraffic, route.Driver, sdk.CapTLS) {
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
func checkSticky(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if s.spec.Rollout.Sticky != 0 && s.action != core.ActionScale && route.Protocol == core.ProtocolHTTP &&
				!can(r, core.DriverTraffic, route.Driver, sdk.CapSticky) {
				return core.Errorf(core.CodeInvalid,
					"the rollout of service %q is sticky, and the traffic driver %s cannot keep clients at a revision",
					s.name, route.Driver).
					WithObject(core.KindRoute, route.Name).
					WithHint("remove sticky, or use a driver that lists the capability \"sticky\" on every node: instar driver list")
			}
		}
	}
	return nil
}

// checkFilters refuses routes whose traffic driver is missing, or lacks one of their settings.
func checkFilters(r state.Reader, p *proposal) error {
	for s := range p.changes {
		svc, _ := state.Services.Get(r, s.name)
		err := cmp.Or(support.CheckRouteDrivers(r, s.spec.Routes), checkRouteNeeds(r, s.spec.Routes, svc.Maintenance))
		if err != nil && s.action != core.ActionScale {
			return err
		}
	}
	return nil
}

// checkRouteNeeds refuses the routes of a service if a traffic driver lacks a capability for them.
func checkRouteNeeds(r state.Reader, routes []core.RouteSpec, maintenance bool) error {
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
func checkEmpty(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.scale == nil || !s.scale.CanBeEmpty() {
			continue
		}
		refused := func(reason, hint string) error {
			return core.Errorf(core.CodeInvalid, "service %q cannot be scaled to 0 instances: %s", s.name, reason).
				WithObject(core.KindService, s.name).WithHint("%s", hint)
		}
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if !canHold(r, route.Driver) {
				return refused(fmt.Sprintf("without instances the requests of route %q must wait, and the traffic "+
					"driver %s cannot hold them", route.Name, route.Driver),
					"set min = 1, or use a traffic driver that can, such as proxy")
			}
		}
		if len(s.spec.Routes) == 0 && !isCalled(r, p, s.name) &&
			!slices.ContainsFunc(s.scale.Targets, func(t core.ScaleTarget) bool { return t.Measure == core.MeasureQuery }) {
			return refused("a service without instances has no measurements, except for a target with a query", "set min = 1")
		}
	}
	return nil
}

// canHold reports whether a traffic driver can hold requests, on every node that has it.
func canHold(r state.Reader, driver string) bool {
	return can(r, core.DriverTraffic, driver, sdk.CapHold)
}

// checkTargets refuses declarations that rely on a feature which their targets lack.
func checkTargets(r state.Reader, p *proposal) error {
	for _, s := range p.services {
		if p.kind != kindApply || s.spec == nil {
			continue // a rollback must stay possible
		}

		service := &support.Service{Name: s.name, Spec: s.spec, Scale: s.scale, IsNew: isReplacing(s)}
		if err := service.Check(r); err != nil {
			return err
		}
		for _, warning := range service.Warnings(r) {
			p.warn(s.name, "%s", warning)
		}
	}
	return nil
}

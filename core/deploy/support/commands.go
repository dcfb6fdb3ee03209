package support

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// CheckCommands refuses the commands in running instances that a compute driver cannot run. can says whether it has a
// capability on every node.
func CheckCommands(service string, s *core.Spec, can func(sdk.Capability) bool) error {
	refuse := func(what, hint string) error {
		return core.Errorf(core.CodeUnsupported, "service %q: the compute driver %s cannot run %s",
			service, s.Compute.Driver, what).WithObject(core.KindService, service).WithHint("%s", hint)
	}

	isCommand := func(c core.HealthCheck) bool { return c.Type == core.CheckCommand }
	if slices.ContainsFunc(slices.Concat(s.Health, s.Ensemble.Probes()), isCommand) && !can(sdk.CapHealthCommand) {
		return refuse("health commands", `use health "http" or health "tcp"`)
	}
	if tasks := s.StopTasks(); len(tasks) > 0 && !can(sdk.CapBeforeStop) {
		return refuse("task "+tasks[0].Name+" before a stop",
			`let the program do that when it gets its signal, or use a driver with the capability "before-stop"`)
	}
	if tasks := s.EnsembleTasks(); len(tasks) > 0 && !can(sdk.CapJoinVolumes) {
		return refuse("task "+tasks[0].Name+" with the volumes of a running member",
			`remove on, or use a driver with the capability "join-volumes"`)
	}
	return nil
}

package deploy

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkHealthCommands refuses health commands if the compute driver cannot run them.
func checkHealthCommands(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if driver := s.spec.Compute.Driver; s.action != core.ActionScale && slices.ContainsFunc(s.spec.Health, isCommand) && !driverCan(r, driver, sdk.CapHealthCommand) {
			return core.Errorf(core.CodeUnsupported, "service %q: the compute driver %s cannot run health commands", s.name, driver).
				WithObject(core.KindService, s.name).WithHint(`use health "http" or health "tcp"`)
		}
	}
	return nil
}

func isCommand(c core.HealthCheck) bool { return c.Type == core.CheckCommand }

func hasCommandsOrHeaders(s *core.Spec) bool {
	return slices.ContainsFunc(s.Health, func(c core.HealthCheck) bool { return isCommand(c) || len(c.Headers) > 0 })
}

func hasConfigMode(s *core.Spec) bool {
	return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return m.Mode != 0 })
}

func hasDottedVariable(s *core.Spec) bool {
	for name := range s.Env {
		if strings.ContainsAny(name, ".-") {
			return true
		}
	}
	return false
}

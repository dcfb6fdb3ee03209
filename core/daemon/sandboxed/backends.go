package sandboxed

import (
	"context"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
)

// backend is a daemon that the sandbox starts for the drivers with one capability.
type backend struct {
	name       string
	capability string
	start      func() error
	// end gives a service its outcome if the backend does not start.
	end func(s *drill.Service, why string)
}

func (r *run) backends(ctx context.Context, networks []string) []backend {
	return []backend{
		{
			name: "a hypervisor", capability: core.CapGuests, start: func() error { return startHypervisor(ctx, r.Dir) },
			// Some machines cannot run libvirt in a sandbox at all. Their drills must still be able to pass.
			end: (*drill.Service).Skip,
		},
		{
			name: "a container engine", capability: core.CapContainers,
			start: func() error { return startEngine(ctx, r.Dir, networks) },
			end:   func(s *drill.Service, why string) { s.Fail(core.Failure{Message: why}) },
		},
	}
}

// startFor starts a backend if one of the used drivers needs it. If that fails, it removes those drivers from used, and
// the drill goes on with the services of the others. A rehearsal cannot go on, because it would try a part of a change.
func (r *run) startFor(used map[*core.Driver][]core.Spec, b backend) error {
	needsIt := func(d *core.Driver) bool { return d.Can(b.capability) }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(used)), needsIt) {
		return nil
	}

	r.say("starting " + b.name)
	err := b.start()
	if err == nil || r.Change != nil {
		return err
	}

	for _, s := range r.plan.Open() {
		if needsIt(r.Drivers.Of(&s.Spec)) {
			b.end(s, err.Error())
		}
	}
	maps.DeleteFunc(used, func(d *core.Driver, _ []core.Spec) bool { return needsIt(d) })
	return nil
}

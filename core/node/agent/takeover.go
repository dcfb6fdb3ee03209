package agent

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Data that a service takes over may still belong to a container of Docker Compose. While that can write to it, no
// instance starts, and nothing is copied (I11). instar never stops such a container.

// copyOriginals gives the instance's volumes the data that they adopt.
func (w *worker) copyOriginals(ctx context.Context) error {
	inst, view := w.instance(), w.agent.view()
	revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
	for _, v := range revision.Spec.Volumes {
		vol, _ := state.Volumes.Get(view, v.ID(inst.Service))
		isMounted := !inst.RunsBeside() || !v.IsExclusive()
		if v.Source != "" || !vol.IsAdopting() || !isMounted {
			continue
		}

		if err := w.checkDesired(ctx); err != nil { // an old view must not begin a copy
			return err
		}
		if err := w.agent.volumes.CopyOriginal(ctx, vol.ID(), w); err != nil {
			return fmt.Errorf("volume %s: %w", v.Name, err)
		}
	}
	return nil
}

// FindOriginal implements volumes.Adopter.
func (w *worker) FindOriginal(ctx context.Context, vol *core.Volume) (volumedir.Outside, error) {
	inst, original := w.instance(), core.VolumeSpec{Name: vol.Name, Source: vol.Adopts.Source}
	found, err := w.findUnwritten(ctx, "", original)
	if err != nil {
		return found, err
	}
	if found.Source == "" {
		return found, sdk.NotFound("node %s does not have %s any more", vol.Node, original.Source)
	}

	own := &writer{
		Driver: inst.Driver, Target: inst.Target, Service: inst.Service,
		Volumes: []volumeUse{{Source: found.Source}, {Source: found.Dir}},
	}
	if found.Dir == "" {
		return found, nil // it cannot be copied
	}
	return found, w.agent.checkWriters(ctx, w.agent.view(), own, nil, func(id string) bool { return id == w.id })
}

// ReportAdoption implements volumes.Adopter.
func (w *worker) ReportAdoption(progress core.AdoptionProgress) {
	w.advance(core.InstanceCreating, func(s *core.InstanceStatus) { s.Adoption, s.Unhealthy = &progress, "" })
}

// checkForeignWriters returns an inUseError while a foreign container can write to a source of the instance.
func (w *worker) checkForeignWriters(ctx context.Context, spec *core.Spec) error {
	inst := w.instance()
	for _, v := range spec.Volumes {
		isMounted := !inst.RunsBeside() || !v.IsExclusive()
		if v.Source == "" || v.ReadOnly || !isMounted {
			continue
		}

		_, err := w.findUnwritten(ctx, spec.Project, v)
		if err != nil && sdk.CodeOf(err) != sdk.CodeUnsupported {
			return err
		}
	}
	return nil
}

// findUnwritten finds the source of a volume. The error is an inUseError while a foreign container can write to it.
func (w *worker) findUnwritten(ctx context.Context, project string, v core.VolumeSpec) (volumedir.Outside, error) {
	driver, err := w.target.driver()
	if err != nil {
		return volumedir.Outside{}, sdk.Unavailable(0, "%w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	inst := w.instance()
	found, err := volumes.FindOutside(ctx, driver, volumedir.Query{
		Service: inst.Service, Project: project, Driver: inst.Driver, Volume: v,
	})
	if err != nil {
		return found, fmt.Errorf("look for containers that write to %s: %w", v.Source, err)
	}

	if len(found.Writers) > 0 {
		what, remedy := found.DescribeWriters()
		return found, &inUseError{what + "; " + remedy}
	}
	return found, nil
}

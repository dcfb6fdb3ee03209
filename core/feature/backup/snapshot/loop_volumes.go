package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// saveVolumes takes a snapshot of the volumes of each service that can have one. Where that fails, the error says so,
// and the newest one that is there goes into the snapshot of the cluster.
func (s *scheduler) saveVolumes(ctx context.Context, schedule string) (failures error) {
	services := map[string]bool{}
	view := s.State.View()
	for _, vol := range state.Volumes.All(view) {
		svc, exists := state.Services.Get(view, vol.Service) // the data outlives a deleted service
		rev, _ := state.Revisions.Get(view, core.RevisionID(vol.Service, svc.Active))
		_, isDeclared := rev.Spec.Volume(vol.Name)
		if state.CanSnapshot(view, &vol) && (!exists || isDeclared || state.IsSharedVolume(view, &vol)) {
			services[state.DeclaredName(view, vol.Service)] = true
		}
	}
	meta := core.VerbVolumeSnapshot.By(loop.Principal, "for the schedule "+schedule)
	for _, service := range slices.Sorted(maps.Keys(services)) {
		if err := s.saveVolumesOf(ctx, meta, service); err != nil {
			failures = errors.Join(failures, fmt.Errorf("data of service %s: %w", service, err))
		}
	}
	return failures
}

func (s *scheduler) saveVolumesOf(ctx context.Context, meta core.Meta, service string) error {
	taken, err := s.Volumes.SaveVolumes(ctx, meta, service, nil)
	if err != nil {
		return err
	}

	for _, one := range state.ServicesNamed(s.State.View(), service) {
		err = errors.Join(err, s.awaitSaved(ctx, core.VolumeSnapshot{Service: one, Name: taken.Name}))
	}
	return err
}

func (s *scheduler) awaitSaved(ctx context.Context, taken core.VolumeSnapshot) (err error) {
	for !taken.State.Over() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Second / 4):
		}
		taken, err = state.VolumeSnapshots.Find(s.State.View(), taken.ID())
		if err != nil {
			return err
		}
	}
	if taken.State != core.VolumeSaved {
		return errors.New(taken.Failure)
	}
	return nil
}

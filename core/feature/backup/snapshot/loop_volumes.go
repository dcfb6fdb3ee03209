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
	for _, vol := range state.Volumes.All(s.State.View()) {
		svc, exists := state.Services.Get(s.State.View(), vol.Service)
		if !exists && vol.Exists() && vol.Source == "" { // the data outlives a deleted service
			services[vol.Service] = true
		}
		rev, _ := state.Revisions.Get(s.State.View(), core.RevisionID(vol.Service, svc.Active))
		for i := range rev.Spec.Volumes {
			if v := &rev.Spec.Volumes[i]; v.Name == vol.Name && vol.Exists() && v.Source == "" && v.IsExclusive() {
				services[vol.Service] = true
			}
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

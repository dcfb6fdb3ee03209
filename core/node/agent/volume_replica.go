package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Replicas has this node's copies of other nodes' volumes; core/node/volumes/replica implements it.
type Replicas interface {
	CatchUp(ctx context.Context, replica *core.VolumeReplica) error
	Reserve(ctx context.Context, replica *core.VolumeReplica, m *core.VolumeMove) (taken time.Time, err error)
}

// IsManaging reports whether the agent knows all instances of its node. The methods for copies need that.
func (a *Agent) IsManaging() bool { return a.isComparing() }

// WhileAtRest calls do while all programs that can write to some volumes are frozen, and returns for how long.
func (a *Agent) WhileAtRest(
	ctx context.Context, volumes []core.VolumeName, do func(context.Context) error,
) (time.Duration, error) {
	var all []*core.VolumeSnapshot
	for _, v := range volumes {
		err := a.checkUnknownWriters(ctx, v.Service, v.Name)
		if err != nil {
			return 0, err
		}
		all = append(all, &core.VolumeSnapshot{Service: v.Service, Volumes: []core.VolumeCopy{{Name: v.Name}}})
	}
	return a.whileWritersFrozen(ctx, all, do)
}

// FetchArtifacts fetches the artifacts with which some services would start on this node.
func (a *Agent) FetchArtifacts(ctx context.Context, services []string) error {
	for _, service := range services {
		spec := state.ServingSpec(a.view(), service)
		for _, c := range a.allComputeTargets() {
			wanted := targetKey{spec.Compute.Driver, cmp.Or(spec.Compute.Target, c.key.name)}
			if spec.Artifact.Digest == "" || c.key != wanted {
				continue
			}
			driver, err := c.driver()
			if err == nil {
				err = c.fetch(ctx, driver, driverhost.Artifact(spec.Artifact), func(*core.Fetch) {})
			}
			if err != nil {
				return fmt.Errorf("fetch the artifact of %s: %w", service, err)
			}
		}
	}
	return nil
}

func (a *Agent) allComputeTargets() []*computeTarget {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Values(a.computeTargets))
}

// AdoptVolumes gives the data that moves and failovers have brought to this node its final name.
func (a *Agent) AdoptVolumes() error {
	a.volumeSync.Lock()
	defer a.volumeSync.Unlock()
	return a.arriveVolumes(a.view(), "")
}

// replicaStep returns the work for a move or a failover that takes its data from a copy on this node; nil: none.
func (a *Agent) replicaStep(replica *core.VolumeReplica, m *core.VolumeMove) volumeStep {
	replicas := a.cfg.Volumes.Replicas
	switch m.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			return core.VolumeStatus{State: core.VolumeReady}, replicas.CatchUp(ctx, replica)
		}
	case core.VolumeSending:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			err := replicas.CatchUp(ctx, replica)
			if err == nil {
				_, err = replicas.Reserve(ctx, replica, m)
			}
			return core.VolumeStatus{State: core.VolumeMoved}, err
		}
	case core.VolumeFencing:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			taken, err := replicas.Reserve(ctx, replica, m)
			return core.VolumeStatus{State: core.VolumeSaved, Taken: taken}, err
		}
	}
	return nil
}

// syncMoves starts the steps of the moves to this node, and of the failovers for which it has a copy.
func (a *Agent) syncMoves(ctx context.Context, view *state.View, dir volumedir.Dir) {
	for _, m := range state.VolumeMoves.All(view) {
		if m.Failover == nil && m.To != a.cfg.Node {
			continue
		}
		replica, hasCopy := state.ReplicaForMove(view, &m)
		if m.Failover != nil {
			replica, hasCopy = state.VolumeReplicas.Get(view, core.VolumeReplicaID(m.Service, a.cfg.Node))
		}
		step := a.moveStep(dir, &m)
		if hasCopy {
			step = a.replicaStep(&replica, &m)
		}
		a.syncVolumeJob(ctx, view, m.Service, m.Name, m.State, step)
	}
}

// destroyReplaced destroys the instances that a failover has replaced while this node was away. They get no grace:
// another instance has the service now. It returns when they are gone, or ctx ends.
func (a *Agent) destroyReplaced(ctx context.Context, s *core.VolumeSnapshot) error {
	for pause := (retry.Backoff{First: 200 * time.Millisecond, Most: 10 * time.Second}); ; {
		for _, c := range a.allComputeTargets() {
			err := c.destroyReplaced(ctx, state.VolumeGroup(a.view(), s.Service))
			if err != nil {
				c.log.Debug("cannot destroy the instances that a failover has replaced", "error", err)
			}
		}
		err := a.checkNoFormerWriter(ctx, s.Service, blocksOf(s))
		if err == nil || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// CheckNoFormerWriter returns an error while an instance that the store counts as gone may write to a volume.
func (a *Agent) CheckNoFormerWriter(ctx context.Context, v core.VolumeName) error {
	return a.checkNoFormerWriter(ctx, v.Service, []core.VolumeSpec{{Name: v.Name}})
}

func (a *Agent) checkNoFormerWriter(ctx context.Context, service string, volumes []core.VolumeSpec) error {
	job := &writer{Service: service, Volumes: a.volumeUses(service, false, volumes)}
	return a.checkWriters(ctx, a.view(), job, volumes, func(id string) bool { return !isReplaced(a.view(), id) })
}

// deleteAbandoned deletes the data of a snapshot that was removed before this node returned from a failover.
func (a *Agent) deleteAbandoned(ctx context.Context, dir volumedir.Dir, s *core.VolumeSnapshot) error {
	if !s.Abandoned || !s.Ended.IsZero() { // the directories of one that has failed are set aside
		return nil
	}
	err := a.destroyReplaced(ctx, s)
	if err != nil {
		return err
	}
	return dir.DeleteAbandoned(s)
}

// isReplaced reports whether the leader counts an instance as gone.
func isReplaced(r state.Reader, id string) bool {
	status, _ := state.InstanceStatuses.Get(r, id)
	return state.Instances.Seq(r, id) == 0 || status.Phase == core.InstanceGone
}

func (c *computeTarget) destroyReplaced(ctx context.Context, services []string) error {
	if c.shared {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	driver, err := c.driver()
	if err != nil {
		return err
	}
	listed, err := driver.List(ctx, c.agent.cfg.Cluster)
	for i := range listed {
		inst := &listed[i]
		if slices.Contains(services, inst.Service) && isReplaced(c.agent.view(), inst.ID) {
			err = errors.Join(err, driver.Destroy(ctx, inst.ID, 0))
		}
	}
	return err
}

// makeSubvolumes prepares the volumes with copies for `btrfs send`, before an instance starts. A directory that is in
// use cannot be replaced. If that fails, or on other file systems, rsync copies them.
func (w *worker) makeSubvolumes(ctx context.Context, view *state.View, spec *core.Spec) {
	for _, v := range spec.Volumes {
		if v.Copies < 2 || !v.IsExclusive() || w.isTask() {
			continue
		}
		_, err := w.findExisting(ctx)
		if sdk.CodeOf(err) != sdk.CodeNotFound { // an earlier attempt may have started the instance
			return
		}
		vol, _ := state.Volumes.Get(view, v.ID(w.instance().Service))
		dir := volumedir.Dir(w.agent.cfg.Volumes.Dir)
		err = dir.MakeSubvolume(ctx, dir.Volume(vol.Service, vol.Name, vol.Number))
		if err != nil {
			w.log.Warn("cannot turn a volume into a subvolume of btrfs", "volume", vol.ID(), "error", err)
		}
	}
}

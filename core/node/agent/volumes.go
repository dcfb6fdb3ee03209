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
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Volumes is the node's side of volumes, as far as instances need it; core/node/volumes implements it.
type Volumes interface {
	Start(ctx context.Context, problemsChanged chan<- struct{})
	SyncAll(ctx context.Context)
	Sync(ctx context.Context, changed core.Kind)
	Prepare(ctx context.Context, view *state.View, inst *core.Instance, declared []core.VolumeSpec) ([]sdk.Volume, error)
	MakeSubvolumes(ctx context.Context, service string, declared []core.VolumeSpec, isUnused func() bool)
	CopyOriginal(ctx context.Context, id string, by volumes.Adopter) error
	AdoptVolumes() error
	Problems() []core.VolumeProblem
}

// AdoptVolumes gives the data that moves and failovers have brought to this node its final name.
func (a *Agent) AdoptVolumes() error { return a.volumes.AdoptVolumes() }

// isUnstarted reports whether this is an instance of a service, and no earlier attempt has started it.
func (w *worker) isUnstarted(ctx context.Context) bool {
	if w.isTask() {
		return false
	}
	_, err := w.findExisting(ctx)
	return sdk.CodeOf(err) == sdk.CodeNotFound
}

// IsManaging reports whether the agent knows all instances of its node. The methods for copies need that.
func (a *Agent) IsManaging() bool { return a.isComparing() }

// WhileAtRest calls do while all programs that can write to some volumes are frozen, and returns for how long.
func (a *Agent) WhileAtRest(
	ctx context.Context, volumes []core.VolumeName, do func(context.Context) error,
) (time.Duration, error) {
	var all []*core.VolumeSnapshot
	for _, v := range volumes {
		err := a.CheckUnknownWriters(ctx, v.Service, v.Name)
		if err != nil {
			return 0, err
		}
		all = append(all, &core.VolumeSnapshot{Service: v.Service, Volumes: []core.VolumeCopy{{Name: v.Name}}})
	}
	return a.WhileWritersFrozen(ctx, all, do)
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

// DestroyReplaced destroys the instances that a failover has replaced while this node was away. They get no grace:
// another instance has the service now. It returns when they are gone, or ctx ends.
func (a *Agent) DestroyReplaced(ctx context.Context, s *core.VolumeSnapshot) error {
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

package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// captureJob makes one capture.
type captureJob struct {
	*Node
	source  *source
	replica *core.VolumeReplica
	agent   Agent
	volumes []capturedVolume
	result  capture
}

// capturedVolume is the directory of a volume, and the place for its captures.
type capturedVolume struct {
	dir   string
	slots volumedir.Slots
}

var errRestoring = errors.New("a restore is replacing the data")

func (j *captureJob) run(ctx context.Context, asked *request) (err error) {
	j.agent, err = j.cfg.Agent()
	if err != nil {
		return err
	}
	before, isRestoring := j.restores()
	if isRestoring {
		return errRestoring
	}
	areSubvolumes := asked.Btrfs
	for _, v := range j.replica.Volumes {
		path := j.cfg.Dir.Volume(v.Service, v.Name, v.Number)
		dir, err := volumedir.Existing(path) // a disk that is not mounted must not empty the copies
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.ID(), err)
		}
		if isMovingTo(j.cfg.State.View(), j.replica) {
			if err := volumedir.CheckNoMounts(dir); err != nil {
				return err
			}
		}

		slots := j.cfg.Dir.MirrorSlots(v, j.replica.Node)
		j.volumes = append(j.volumes, capturedVolume{dir, slots})
		areSubvolumes = areSubvolumes && btrfs.IsSubvolume(path) && btrfs.IsUsable(filepath.Dir(path))
	}
	if err := j.capture(ctx, areSubvolumes, asked.Parent); err != nil {
		return err
	}

	if after, _ := j.restores(); after != before {
		return errRestoring
	}
	if err := j.identify(before); err != nil {
		return err
	}
	return j.numberCapture(asked)
}

// capture takes snapshots if their streams would have everything, and otherwise refreshes mirrors.
func (j *captureJob) capture(ctx context.Context, areSubvolumes bool, parent string) error {
	if !areSubvolumes || slices.ContainsFunc(j.volumes, j.needsMirror) {
		return j.refreshMirrors(ctx)
	}

	// Programs run, so the answer may be another one after the snapshots.
	if err := j.takeSnapshots(ctx, parent); err != nil || !slices.ContainsFunc(j.volumes, j.needsMirror) {
		return err
	}
	j.result = capture{round: j.result.round}
	return j.refreshMirrors(ctx)
}

// needsMirror reports whether a volume has what `btrfs send` drops: subvolumes, mounts, or the flag of `chattr +C`.
func (j *captureJob) needsMirror(v capturedVolume) bool {
	if !volumedir.IsOneSubvolume(v.dir) {
		return true
	}

	searched, isSnapshot := v.dir, v.slots.Has(j.result.round)
	if isSnapshot {
		searched = v.slots.Path(j.result.round)
	}
	isFound, next, err := btrfs.FindNoCOW(searched, j.source.searched[v.dir])
	if isSnapshot { // the tree of a subvolume in use lacks the latest changes
		j.source.searched[v.dir] = next
	}
	return isFound || err != nil
}

// identify notes which directories were captured. It comes last, so that it sees one that was replaced meanwhile.
func (j *captureJob) identify(restores uint64) error {
	j.result.identities = map[string]string{}
	for i, v := range j.replica.Volumes {
		identity, err := j.cfg.Dir.Identity(j.volumes[i].dir)
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.ID(), err)
		}
		j.result.identities[v.ID()] = identity
	}
	j.result.origin = fmt.Sprintln(j.replica.Volumes, j.result.identities, restores)
	return nil
}

// restores returns a number that changes with each step of a restore of the volumes, and whether one replaces data.
func (j *captureJob) restores() (seq uint64, isRestoring bool) {
	view := j.cfg.State.View()
	for _, v := range j.replica.Volumes {
		r, _ := state.VolumeRestores.Get(view, v.Service)
		seq = max(seq, state.VolumeRestores.Seq(view, v.Service))
		isRestoring = isRestoring || r.State == core.VolumeRestoring
	}
	return seq, isRestoring
}

// forEach calls do for all volumes, and notes the time before the first.
func (j *captureJob) forEach(ctx context.Context, do func(context.Context, capturedVolume) error) error {
	j.result.taken = time.Now()
	for _, v := range j.volumes {
		err := do(ctx, v)
		if err != nil {
			return err
		}
	}
	return nil
}

// forEachAtRest is forEach while the programs are frozen.
func (j *captureJob) forEachAtRest(ctx context.Context, do func(context.Context, capturedVolume) error) error {
	pause, err := j.agent.WhileAtRest(ctx, j.replica.Volumes, func(ctx context.Context) error {
		return j.forEach(ctx, do)
	})
	j.source.notBefore = time.Now().Add((pausesApart - 1) * pause)
	return err
}

func (j *captureJob) takeSnapshots(ctx context.Context, parent string) error {
	if slices.ContainsFunc(j.volumes, func(v capturedVolume) bool { return !v.slots.Has(parent) }) {
		parent = ""
	}
	j.result.method, j.result.parent = byBtrfs, parent
	for _, v := range j.volumes {
		j.source.dropMirror(v.slots)
		var size int64
		err := v.slots.KeepOnly(ctx, parent)
		if err == nil && parent == "" {
			size, err = volumedir.Size(v.dir)
		}
		if err != nil {
			return err
		}

		// A snapshot holds the blocks that programs free.
		if err := v.slots.CheckRoom(0); err != nil {
			return err
		}
		j.result.bytes = append(j.result.bytes, size)
	}
	snapshot := func(ctx context.Context, v capturedVolume) error {
		return btrfs.Snapshot(ctx, v.dir, v.slots.Path(j.result.round))
	}
	if len(j.volumes) == 1 { // one snapshot has one instant by itself
		return j.forEach(ctx, snapshot)
	}
	return j.forEachAtRest(ctx, snapshot)
}

func (j *captureJob) refreshMirrors(ctx context.Context) error {
	j.result.method = byRsync
	mirrors := j.source.mirrors
	for _, v := range j.volumes {
		err := v.slots.KeepOnly(ctx, mirrorSlot)
		if err != nil {
			return err
		}
		if mirrors[v.slots] == nil || mirrors[v.slots].From != v.dir {
			j.source.dropMirror(v.slots)
			mirrors[v.slots] = &volumedir.Mirror{From: v.dir, To: v.slots.Path(mirrorSlot)}
			j.source.renewed[j.replica.Node] = j.result.round
		}
		mirrors[v.slots].WatchFrom = j.watchFrom()
	}
	j.result.mirrors = j.source.renewed[j.replica.Node]

	ahead := func(ctx context.Context, v capturedVolume) error { return mirrors[v.slots].CopyAhead(ctx) }
	err := j.forEach(ctx, ahead)
	if err == nil && time.Since(j.result.taken) > longPass {
		err = j.forEach(ctx, ahead)
	}
	if err != nil {
		return err
	}
	return j.forEachAtRest(ctx, func(ctx context.Context, v capturedVolume) error {
		err := mirrors[v.slots].CopyRest(ctx)
		j.result.bytes = append(j.result.bytes, mirrors[v.slots].Bytes)
		j.result.journals = append(j.result.journals, mirrors[v.slots].Journal)
		return err
	})
}

// watchFrom returns volumedir.Mirror.WatchFrom. A server of files, such as that of a virtual machine, can open a file
// by its handle, and then the directory gets no event.
func (j *captureJob) watchFrom() int64 {
	view := j.cfg.State.View()
	for _, service := range state.VolumeGroup(view, j.replica.Service) {
		driver := state.ComputeDriver(view, state.ServingSpec(view, service).Compute.Driver)
		if !driver.Can(core.CapProcesses) && !driver.Can(core.CapContainers) {
			return 0
		}
	}
	return manyFiles
}

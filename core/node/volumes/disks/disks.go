// Package disks finds out whether the disks of a node's volumes still store data.
//
// A program whose disk hangs often passes its health check, and its node sends heartbeats. So each node tests these
// disks itself, with a small synced write. It reports those that fail in core.Node.BadDisks, and the leader then moves
// volumes with failover = "auto" away.
package disks

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

const (
	testEvery = 5 * time.Second
	// failuresToReport is how many rounds in a row must find the same disk failing. Rounds are counted instead of
	// seconds, so a pause of the whole machine counts once.
	failuresToReport = int(core.DiskPatience / testEvery)
	reportLimit      = 5 * time.Second
)

// Watcher tests the disks of one node. All exported fields are required.
type Watcher struct {
	Node   string
	Dir    string // of the volumes
	State  *state.State
	Logger hclog.Logger

	disks map[string]*disk // by the directory in which it is tested
}

// disk has the tests of one file system.
type disk struct {
	result   chan error // of the test in flight; nil: none
	written  uint64     // what the device had completed in the last round
	failures int        // rounds in a row
	bad      *core.BadDisk
}

// Run tests until ctx ends.
func (w *Watcher) Run(ctx context.Context, view func() *state.View) error {
	// A restart must not withdraw a failover, so a stored report stays until a test succeeds.
	w.disks = map[string]*disk{}
	node, _ := state.Nodes.Get(view(), w.Node)
	for _, bad := range node.BadDisks {
		w.disks[bad.Path] = &disk{bad: &bad}
	}

	ticker := pulse.NewTicker(testEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}

		bad := w.round(w.findDisks(view()))
		if err := w.report(ctx, view(), bad); err != nil && ctx.Err() == nil {
			w.Logger.Warn("cannot report the state of the disks; retrying", "error", err)
		}
	}
}

// findDisks returns one directory of each file system that has volumes or copies on this node, with their ids. A disk
// that has failed stays among them, so that it gets no new copy before it works again.
func (w *Watcher) findDisks(r state.Reader) map[string][]string {
	found, byDevice := map[string][]string{}, map[uint64]string{}
	testedIn := func(dir string) string {
		device, err := volumedir.DeviceOf(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return w.Dir // it will be created there
		}
		if err != nil {
			return dir
		}
		if byDevice[device] == "" {
			byDevice[device] = dir
		}
		return byDevice[device]
	}

	for dir, d := range w.disks {
		if d.bad != nil {
			found[testedIn(dir)] = nil
		}
	}
	for _, name := range namesOn(r, w.Node) {
		testedIn(w.Dir) // the usual disk gets the name of the whole directory
		dir := testedIn(filepath.Join(w.Dir, name.Service, name.Name))
		found[dir] = append(found[dir], name.ID())
	}
	return found
}

// namesOn returns the volumes of which a node has the data or a copy in its own directory.
func namesOn(r state.Reader, node string) (names []core.VolumeName) {
	for _, vol := range state.Volumes.By(r, state.ByNode, node) {
		if vol.Exists() && vol.Source == "" {
			names = append(names, core.VolumeName{Service: vol.Service, Name: vol.Name})
		}
	}
	for _, replica := range state.VolumeReplicas.By(r, state.ByNode, node) {
		names = append(names, replica.Volumes...)
	}
	return names
}

// round judges the last test of each disk, begins the next one, and returns the disks that fail.
func (w *Watcher) round(found map[string][]string) (bad []core.BadDisk) {
	maps.DeleteFunc(w.disks, func(dir string, _ *disk) bool {
		_, isNeeded := found[dir]
		return !isNeeded
	})

	for _, dir := range slices.Sorted(maps.Keys(found)) {
		if w.disks[dir] == nil {
			w.disks[dir] = &disk{}
		}
		d := w.disks[dir]
		d.judge(dir)
		d.test(dir)
		if d.bad != nil {
			d.bad.Volumes = slices.Compact(slices.Sorted(slices.Values(found[dir])))
			bad = append(bad, *d.bad)
		}
	}
	return bad
}

// test begins a test, unless one is in flight. A write that hangs cannot be cancelled, and holds a thread.
func (d *disk) test(dir string) {
	if d.result != nil {
		return
	}

	result := make(chan error, 1)
	d.result = result
	d.written = volumedir.CompletedWrites(dir)
	go func() { result <- volumedir.TestWrite(dir) }()
}

// judge takes the result of the test in flight, or notes that it has none yet.
func (d *disk) judge(dir string) {
	if d.result == nil {
		return
	}

	fault := core.DiskHangs
	select {
	case err := <-d.result:
		d.result = nil
		fault = volumedir.FaultOf(err)
	default:
		// A sync waits for the writes of all programs. While the device completes those, it is only slow.
		if written := volumedir.CompletedWrites(dir); written != d.written {
			d.written = written
			d.failures = 0
			return
		}
	}

	if fault == "" {
		d.failures = 0
		d.bad = nil
		return
	}
	d.failures++
	if d.failures >= failuresToReport && d.bad == nil {
		d.bad = &core.BadDisk{Path: dir, Fault: fault, Since: time.Now().Add(-core.DiskPatience).UTC().Round(0)}
	}
}

// report stores the bad disks if they have changed. It does not ask the agent, which may wait for the same disk.
func (w *Watcher) report(ctx context.Context, r state.Reader, bad []core.BadDisk) error {
	stored, isPublished := state.Nodes.Get(r, w.Node)
	if !isPublished || reflect.DeepEqual(stored.BadDisks, bad) || !state.HasLevel(r, core.LevelOutcomes) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	meta := core.Meta{Principal: "agent:" + w.Node, Verb: string(core.VerbAgentReport), Origin: w.Node}
	_, err := w.State.Update(ctx, meta, func(tx *state.Tx) error {
		node, err := state.Nodes.Find(tx, w.Node)
		if err != nil {
			return err
		}
		node.BadDisks = bad
		state.Nodes.Put(tx, w.Node, node)
		return nil
	})
	return err
}

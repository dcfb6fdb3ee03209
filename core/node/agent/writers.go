package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A volume has at most one writer unless it is shared (I11). The leader plans that, but after a restore the store does
// not know all instances. So the agent asks the drivers before it creates one. Drivers do not report volumes, so the
// agent keeps a file for each instance that writes to any.

// writer is an instance with the volumes that it may write to.
type writer struct {
	Driver  string      `json:"driver"`
	Target  string      `json:"target"`
	Service string      `json:"service"`
	Volumes []volumeUse `json:"volumes"`
}

// volumeUse is a volume that an instance may write to.
type volumeUse struct {
	Source string `json:"source"` // a directory without symbolic links, or "engine:NAME"
	Shared bool   `json:"shared,omitempty"`
}

// findConflict returns a source that two writers must not have at the same time; empty: there is none.
func (w *writer) findConflict(other *writer) string {
	contains := func(a, b volumeUse) bool {
		return strings.HasPrefix(b.Source+"/", strings.TrimSuffix(a.Source, "/")+"/")
	}
	for _, ours := range w.Volumes {
		for _, theirs := range other.Volumes {
			if (!ours.Shared || !theirs.Shared) && (contains(ours, theirs) || contains(theirs, ours)) {
				return ours.Source
			}
		}
	}
	return ""
}

// volumeUses returns the volumes to which an instance or a task of a service may write.
func (a *Agent) volumeUses(service string, isTask bool, declared []core.VolumeSpec) (uses []volumeUse) {
	for i := range declared {
		v := &declared[i]
		if v.ReadOnly || isTask && v.IsExclusive() {
			continue
		}
		source := resolveLinks(v.Source)
		if v.Source == "" {
			source = resolveLinks(filepath.Join(a.cfg.Volumes.Dir, v.Owner(service), v.Name))
		}
		uses = append(uses, volumeUse{Source: source, Shared: v.Shared})
	}
	return uses
}

func resolveLinks(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return path
	}
	return resolved
}

// inUseError means that an instance must wait for the end of another one. It has not failed.
type inUseError struct{ reason string }

func (e *inUseError) Error() string { return e.reason }

func errInUse(view *state.View, source, instance string) error {
	reason := fmt.Sprintf("instance %s still writes to %s", instance, source)
	if _, known := state.Instances.Get(view, instance); !known {
		reason += "; to stop it: " + findings.StopUnknownCommand.String()
	}
	return &inUseError{reason}
}

// startingWriters are the writers whose Create has not returned, so that their driver may not list them yet.
type startingWriters struct {
	mu   sync.Mutex
	byID map[string]*writer
	ever map[string]int // how many have begun to start, by source
}

// add registers a writer, unless it conflicts with another one of its service.
func (s *startingWriters) add(view *state.View, id string, w *writer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for otherID, other := range s.byID {
		if source := w.findConflict(other); source != "" && other.Service == w.Service {
			return errInUse(view, source, otherID)
		}
	}
	if s.byID == nil {
		s.byID, s.ever = map[string]*writer{}, map[string]int{}
	}
	s.byID[id] = w
	for _, use := range w.Volumes {
		s.ever[use.Source]++
	}
	return nil
}

// count returns a number that increases whenever a writer of one of the volumes starts.
func (s *startingWriters) count(uses []volumeUse) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, use := range uses {
		n += s.ever[use.Source]
	}
	return n
}

func (s *startingWriters) remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}

// claimVolumes returns an inUseError while the instance must not run beside another one. Call release after Create.
func (w *worker) claimVolumes(ctx context.Context, view *state.View, spec *core.Spec) (release func(), err error) {
	a, inst := w.agent, w.instance()
	if spec.Single && !inst.RunsBeside() {
		if f, there := findings.FindUnknownOf(view, inst.Service); there && f.Instance != w.id {
			return nil, &inUseError{
				fmt.Sprintf("the unknown instance %s still runs on node %s, and the service must run once; to stop it: %s",
					f.Instance, f.Node, findings.StopUnknownCommand),
			}
		}
	}
	own := &writer{Driver: inst.Driver, Target: inst.Target, Service: inst.Service}
	own.Volumes = a.volumeUses(inst.Service, inst.RunsBeside(), spec.Volumes)
	if len(own.Volumes) == 0 {
		return func() {}, nil
	}
	if err := a.starting.add(view, w.id, own); err != nil {
		return nil, err
	}
	// Admission decides whether two services of the store may have one directory: those that had it before go on running.
	err = a.checkWriters(ctx, view, own, spec.Volumes, func(id string) bool {
		other, known := state.Instances.Get(view, id)
		isJoined := inst.Joins != "" && (id == inst.Joins || other.Joins == inst.Joins)
		return id == w.id || isJoined || known && other.Service != inst.Service
	})
	if err == nil {
		err = a.saveWriter(w.id, own)
	}
	if err != nil {
		a.starting.remove(w.id)
		return nil, err
	}
	return func() { a.starting.remove(w.id) }, nil
}

// CheckUnknownWriters returns an error if an instance that the store does not have writes to volumes of a service. The
// leader cannot stop it for a snapshot or a restore.
func (a *Agent) CheckUnknownWriters(ctx context.Context, service string, names ...string) error {
	declared := make([]core.VolumeSpec, len(names))
	for i, name := range names {
		declared[i].Name = name
	}
	view := a.view()
	job := &writer{Service: service, Volumes: a.volumeUses(service, false, declared)}
	return a.checkWriters(ctx, view, job, declared, func(id string) bool {
		_, known := state.Instances.Get(view, id)
		return known
	})
}

// checkWriters returns an inUseError if a driver has a running instance that conflicts with own. An instance of the
// same service, of which neither the node nor the store knows the volumes, is assumed to have the declared ones.
func (a *Agent) checkWriters(
	ctx context.Context, view *state.View, own *writer, declared []core.VolumeSpec, ignores func(id string) bool,
) error {
	saved, err := a.loadWriters()
	if err != nil {
		return err
	}
	for _, key := range a.targetsToAsk(view, own, saved, ignores) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		listed, err := a.listInstances(call, findings.Target{Driver: key.driver, Name: key.name})
		cancel()
		if err != nil {
			return sdk.Unavailable(0, "cannot check whether an instance of %s/%s writes to the volumes: %w",
				key.driver, key.name, err)
		}
		for i := range listed {
			inst := &listed[i]
			if !isAlive(inst) || ignores(inst.ID) {
				continue
			}
			other, isSaved := saved[inst.ID]
			if !isSaved {
				other = a.deriveWriter(view, inst, own.Service, declared)
			}
			if source := own.findConflict(other); source != "" {
				return errInUse(view, source, inst.ID)
			}
		}
	}
	return nil
}

func isAlive(inst *sdk.Instance) bool {
	return inst.State == sdk.StateRunning || inst.State == sdk.StateCreating
}

// deriveWriter returns the volumes of an instance without a file: an earlier version has created it, or the data
// directory was lost.
func (a *Agent) deriveWriter(view *state.View, inst *sdk.Instance, service string, assumed []core.VolumeSpec) *writer {
	if inst.Service != service {
		assumed = nil
	}
	for _, r := range state.Revisions.By(view, state.ByContent,
		state.ContentKey(inst.Service, core.Digest(inst.RevisionDigest))) {
		assumed = r.Spec.Volumes
	}
	return &writer{Volumes: a.volumeUses(inst.Service, core.IsTaskInstance(inst.Service, inst.ID), assumed)}
}

// targetsToAsk returns the compute targets of this node that may have an instance that conflicts with own. Other
// targets are not asked, so that an unavailable driver delays only the services that depend on it.
func (a *Agent) targetsToAsk(
	view *state.View, own *writer, saved map[string]*writer, ignores func(id string) bool,
) (keys []targetKey) {
	wanted := map[targetKey]bool{{own.Driver, own.Target}: true}
	for id, other := range saved {
		if !ignores(id) && own.findConflict(other) != "" {
			wanted[targetKey{other.Driver, other.Target}] = true
		}
	}
	for id, inst := range state.Instances.By(view, state.ByService, own.Service) {
		if status, _ := state.InstanceStatuses.Get(view, id); inst.Node == a.cfg.Node &&
			status.Phase != core.InstanceGone && !ignores(id) {
			wanted[targetKey{inst.Driver, inst.Target}] = true
		}
	}
	for _, f := range state.Findings.By(view, state.ByService, own.Service) {
		if f.Node == a.cfg.Node && !ignores(f.Instance) {
			wanted[targetKey{f.Driver, f.Target}] = true
		}
	}
	for _, t := range a.cfg.Host.Targets() {
		if key := (targetKey{t.Driver, t.Name}); t.Kind == core.DriverCompute && wanted[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

// writerSuffix ends the name of a writer's file, which begins with the id of the instance.
const writerSuffix = ".json"

// writersDir is outside of Volumes.Dir, which may be a disk that is not mounted.
func (a *Agent) writersDir() string { return a.cfg.Volumes.Dir + ".writers" }

func (a *Agent) saveWriter(id string, w *writer) error {
	if a.cfg.Volumes.Dir == "" {
		return nil
	}
	err := os.MkdirAll(a.writersDir(), 0o700)
	if err == nil {
		err = durable.WriteFile(filepath.Join(a.writersDir(), id+writerSuffix), jsonOf(w), 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the volumes of the instance: %w", err)
	}
	return nil
}

// loadWriters returns the saved writers by instance id. It omits a damaged file, so that deriveWriter is used.
func (a *Agent) loadWriters() (map[string]*writer, error) {
	saved := map[string]*writer{}
	if a.cfg.Volumes.Dir == "" {
		return saved, nil
	}
	entries, err := os.ReadDir(a.writersDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read which instances use volumes: %w", err)
	}
	for _, entry := range entries {
		id, isWriter := strings.CutSuffix(entry.Name(), writerSuffix)
		data, err := os.ReadFile(filepath.Join(a.writersDir(), entry.Name()))
		w := &writer{}
		if isWriter && err == nil && json.Unmarshal(data, w) == nil {
			saved[id] = w
		}
	}
	return saved, nil
}

// forgetWriters deletes the files of a target's instances that neither its driver nor the store has.
func (c *computeTarget) forgetWriters(listed []sdk.Instance) {
	a := c.agent
	saved, err := a.loadWriters()
	view := a.view() // after the files, because the store has an instance before its file is written
	for id, w := range saved {
		_, known := state.Instances.Get(view, id)
		if known || (targetKey{w.Driver, w.Target}) != c.key ||
			slices.ContainsFunc(listed, func(i sdk.Instance) bool { return i.ID == id }) {
			continue
		}
		err = errors.Join(err, os.Remove(filepath.Join(a.writersDir(), id+writerSuffix)))
	}
	if err != nil {
		c.log.Warn("cannot delete the records of the volumes of ended instances", "error", err)
	}
}

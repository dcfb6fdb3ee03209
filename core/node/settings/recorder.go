// Package settings records each change of a node's settings and drivers in the log. A change goes to a journal on the
// node first. So it is recorded later if the node is cut off or the cluster is below level 12, even if it was undone.
package settings

import (
	"context"
	"maps"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/state"
)

const (
	lookEvery    = 2 * time.Second
	publishLimit = 5 * time.Second // a node without a leader must go on looking
)

// Recorder records the settings of one node. All exported fields but IsEdited are required.
type Recorder struct {
	Node     string
	Dir      nodesettings.Dir
	Values   nodesettings.Values // with which the node has started
	IsEdited func() bool         // reports whether the files have other ones now
	Host     *driverhost.Host
	State    *state.State
	CatchUp  func(context.Context) error // waits until State has all that is committed
	Logger   hclog.Logger

	journal  journal
	previous observation
	looked   time.Time
}

// Begin puts the settings of this start into the journal. content is that of their files.
func (r *Recorder) Begin(content []byte) {
	if err := r.Dir.Read(journalFile, &r.journal); err != nil {
		r.Logger.Warn("cannot read the previous settings; comparing with those in the log", "error", err)
		r.journal = journal{}
	}

	author, err := r.Dir.TakeAuthor(content)
	if err != nil {
		r.Logger.Warn("cannot read who has changed the settings", "error", err)
	}

	r.previous, r.looked = r.observe(), time.Now()
	if r.journal.add(r.previous, author, r.looked) {
		r.save()
	}
}

// Run publishes the journal, and adds later changes, until ctx ends. It only observes, so it also runs while a restore
// waits for its approval.
func (r *Recorder) Run(ctx context.Context) error {
	watch := r.State.Watch(core.KindNode, core.KindCluster)
	defer watch.Stop()

	for {
		if err := r.publish(ctx); err != nil && ctx.Err() == nil {
			r.Logger.Debug("cannot record the settings now, retrying", "error", err)
		}
		if err := watch.WaitAny(ctx, lookEvery); err != nil {
			return err
		}
		if time.Since(r.looked) >= lookEvery {
			r.look()
		}
	}
}

func (r *Recorder) observe() observation {
	o := observe(r.Values, r.Host.Binaries(), r.Host.Discovered())
	o.isEdited = r.IsEdited != nil && r.IsEdited()
	return o
}

// look adds what it sees for the second time. At the first time, a file may be half written.
func (r *Recorder) look() {
	o := r.observe()
	isSteady := maps.Equal(o.raw, r.previous.raw) && o.isEdited == r.previous.isEdited
	r.previous, r.looked = o, time.Now()

	if isSteady && r.journal.add(o, nodesettings.Author{}, r.looked) {
		r.save()
	}
}

// save writes the journal. With a full disk, it is published from memory.
func (r *Recorder) save() {
	if err := r.Dir.Write(journalFile, r.journal); err != nil {
		r.Logger.Warn("cannot write the journal of settings", "error", err)
	}
}

// due returns the next write; an empty verb: none.
func (r *Recorder) due(view state.Reader) (core.NodeSettings, core.Verb) {
	// A replica without this node may not know the level of the cluster, either.
	_, isKnown := state.Nodes.Get(view, r.Node)
	if !isKnown || !state.HasLevel(view, core.LevelVerified) {
		return core.NodeSettings{}, ""
	}

	stored, _ := state.NodeSettings.Get(view, r.Node)
	next, verb := r.journal.after(stored)
	next.Node = r.Node
	return next, verb
}

// publish writes one record for each version that the log lacks.
func (r *Recorder) publish(ctx context.Context) error {
	if _, verb := r.due(r.State.View()); verb == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, publishLimit)
	defer cancel()
	for {
		// An old replica would look like a restore.
		if err := r.CatchUp(ctx); err != nil {
			return err
		}
		next, verb := r.due(r.State.View())
		if verb == "" {
			return nil
		}

		if err := r.write(ctx, next, verb); err != nil {
			return err
		}
		r.journal.confirm(next)
		r.save()
	}
}

func (r *Recorder) write(ctx context.Context, next core.NodeSettings, verb core.Verb) error {
	meta := verb.By("agent:"+r.Node, "")
	if verb == core.VerbNodeSettings {
		meta.Reason = next.Reason
	}

	_, err := r.State.Update(ctx, meta, func(tx *state.Tx) error {
		// An attempt that seemed to fail may have been committed meanwhile.
		if due, dueVerb := r.due(tx); due.ID != next.ID || dueVerb != verb {
			return core.Errorf(core.CodeUnavailable, "the recorded settings have changed")
		}
		state.NodeSettings.Put(tx, r.Node, next)
		return nil
	})
	return err
}

package auditlog

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// noteEvery is how often the position is stored. A new leader sends later records again.
	noteEvery = 30 * time.Second
	// failsAfter is how long a receiver may fail before the failure is stored, so that a restart of the receiver is not
	// reported.
	failsAfter = 5 * time.Second
	// slowAfter is how long a receiver may lack records before the stream counts as failing.
	slowAfter = 5 * time.Minute
)

const slowReceiver = "the receiver has lacked records for over five minutes: it accepts them more slowly than they " +
	"are written, or there were many"

// isNote reports whether a record has only positions of streams. Such records are sent together with later ones. Else
// each delivery would cause the next one.
func isNote(record *core.Record) bool {
	return !slices.ContainsFunc(record.Txn.Ops, func(op core.Op) bool { return op.Kind != core.KindStreamStatus })
}

// judge checks after a delivery whether the receiver keeps up.
func (w *worker) judge(ctx context.Context, more bool) {
	if !more {
		w.current = w.Now()
	}
	if w.Now().Sub(w.current) > slowAfter+w.stream.Every.Std() {
		w.fail(ctx, w.current, slowReceiver)
		return
	}
	if status, _ := state.StreamStates.Get(w.State.View(), w.stream.Name); status.Failing != nil || status.Sent.IsZero() {
		w.note(ctx, nil)
	}
}

// fail stores since when the stream fails, and why, unless that is stored already.
func (w *worker) fail(ctx context.Context, since time.Time, why string) {
	status, _ := state.StreamStates.Get(w.State.View(), w.stream.Name)
	if status.Failing != nil {
		if cause.IsSame(status.Failing.Error, why) {
			return
		}
		since = status.Failing.Since
	}
	w.log.Warn("a stream of the audit log fails, retrying", "since", since, "error", why)
	w.note(ctx, &core.Failing{Since: since.UTC(), Error: why})
}

// note stores the position of the stream, and its failure if it has one.
func (w *worker) note(ctx context.Context, failing *core.Failing) {
	meta := core.VerbStreamSent.By(loop.Principal, "")
	if failing != nil {
		meta = core.VerbStreamFailed.By(meta.Principal, failing.Error)
	}
	_, err := w.State.Update(ctx, meta, func(tx *state.Tx) error {
		if now, there := state.Streams.Get(tx, w.stream.Name); !there || now != w.stream {
			return nil // changed meanwhile
		}
		status, _ := state.StreamStates.Get(tx, w.stream.Name)
		if w.seq <= status.Seq && failing == nil && status.Failing == nil {
			return nil
		}
		status.Format, status.Name, status.Failing = core.Format, w.stream.Name, failing
		if w.seq > status.Seq {
			status.Seq, status.Sent, status.Credentials = w.seq, w.sent.UTC(), w.credentials.Names()
		}
		state.StreamStates.Put(tx, w.stream.Name, status)
		return nil
	})
	w.noteAt = nil
	if err != nil && ctx.Err() == nil {
		w.log.Warn("cannot store the position of a stream", "error", err)
		w.noteAt = time.After(noteEvery)
	}
}

package auditlog

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// deliver returns when the receiver has all records, or ctx ends. If they are too large for one request, it sends fewer
// at a time. A single record that is too large is sent without its values.
func (w *worker) deliver(ctx context.Context, records []receiver.Record) error {
	for {
		first, last := records[0].Seq, records[len(records)-1].Seq
		err := w.send(ctx, &receiver.Delivery{Name: receiver.Name(w.origin, first, last), Records: records}, last)
		if core.CodeOf(err) != core.CodeTooLarge {
			return err
		}
		half := len(records) / 2
		if half == 0 {
			records = []receiver.Record{records[0].Short()}
			continue
		}
		w.most = min(w.most, half)
		if err := w.deliver(ctx, records[:half]); err != nil {
			return err
		}
		records = records[half:]
	}
}

// publish sends a tree head of the log with size records.
func (w *worker) publish(ctx context.Context, size uint64) error {
	head, err := w.Store.HeadAt(ctx, size)
	if err != nil {
		return err
	}
	note, err := audit.SignCheckpoint(head, w.Signer)
	if err != nil {
		return err
	}
	if err := w.send(ctx, &receiver.Delivery{Name: receiver.Name(w.origin, 0, size), TreeHead: note}, size); err != nil {
		return err
	}
	w.note(ctx, nil)
	return nil
}

// send repeats a delivery until the receiver has accepted it, or ctx ends. It returns CodeTooLarge if the delivery can
// be made smaller.
func (w *worker) send(ctx context.Context, d *receiver.Delivery, last uint64) error {
	again := retry.Backoff{First: firstRetry, Most: lastRetry}
	began := w.Now()
	for {
		w.expire(d)
		err := w.attempt(ctx, d)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			w.seq, w.sent = last, w.Now()
			w.Progress.update(w.stream.Name, func(f *Figures) { f.Seq, f.Oldest = last, time.Time{} })
			if w.noteAt == nil {
				w.noteAt = time.After(noteEvery)
			}
			return nil
		case core.CodeOf(err) == core.CodeTooLarge && (len(d.Records) > 1 || len(d.Records) == 1 && !d.Records[0].Shortened):
			return err
		}
		w.Progress.update(w.stream.Name, func(f *Figures) { f.Failures++ })
		if w.Now().Sub(began) >= failsAfter {
			w.fail(ctx, began, withHint(err))
		}
		pause := again.Next()
		if own, ok := core.AsError(err); ok {
			pause = max(pause, own.RetryAfter)
		}
		if err := retry.Pause(ctx, pause); err != nil {
			return err
		}
	}
}

func (w *worker) attempt(ctx context.Context, d *receiver.Delivery) error {
	status, _ := state.StreamStates.Get(w.State.View(), w.stream.Name)
	if err := w.credentials.Lacks(status.Credentials); err != nil {
		return err
	}
	return w.receiver.Send(ctx, d)
}

// withHint returns the text of an error with its hint.
func withHint(err error) string {
	if own, ok := core.AsError(err); ok && own.Hint != "" {
		return err.Error() + " (" + own.Hint + ")"
	}
	return err.Error()
}

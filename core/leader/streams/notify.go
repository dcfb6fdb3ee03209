package streams

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit/receiver"
	"github.com/instarhq/instar/core/telemetry/notice"
)

// Past reads objects as they were.
type Past interface {
	Get(ctx context.Context, kind core.Kind, id string, at uint64) (core.Object, error)
}

const (
	// oldestNotice is how old a notice may be to be sent, so that a receiver that was away gets no flood of old news.
	oldestNotice = 24 * time.Hour
	// maxNotices is how many notices one delivery has. The rest of a batch is not sent: a person reads the first ones, and then the
	// events.
	maxNotices = 50
)

// notify sends the notices of a batch that need a person or report a rollback.
func (w *worker) notify(ctx context.Context, b batch) error {
	var notices []receiver.Notice
	for i := range b.records {
		record := &b.records[i]
		if w.Now().Sub(record.Txn.Meta.Time) > oldestNotice {
			continue
		}
		for _, n := range notice.Of(record, func(kind core.Kind, id string) ([]byte, bool) {
			if record.Seq == 1 || w.Past == nil {
				return nil, false
			}
			object, err := w.Past.Get(ctx, kind, id, record.Seq-1)
			return object.Value, err == nil
		}) {
			if n.Severity != core.SeverityNotice && len(notices) < maxNotices {
				notices = append(notices, receiver.NewNotice(w.origin, n))
			}
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if len(notices) == 0 { // nothing to send; the position is stored with the next notice
		w.seq, w.sent = b.last, w.Now()
		w.Progress.update(w.stream.Name, func(f *Figures) { f.Seq, f.Oldest = b.last, time.Time{} })
		return nil
	}
	delivery := receiver.Delivery{Name: receiver.Name(w.origin, b.records[0].Seq, b.last), Notices: notices}
	if err := w.send(ctx, &delivery, b.last); err != nil {
		return err
	}
	w.note(ctx, nil) // at once, so that a new leader does not repeat it
	return nil
}

package auditlog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state/notice"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// oldestNotice is how old a notice may be to be sent, so that a receiver that was away gets no flood of old news.
	oldestNotice = 24 * time.Hour
	// maxNotices is how many notices of a batch are sent. A person reads these, and then the events.
	maxNotices = 50
	// messagePause is the time between the messages of a batch. Slack accepts one a second.
	messagePause = time.Second
)

// notify sends the notices of a batch that need a person or report a rollback.
func (w *worker) notify(ctx context.Context, b batch) error {
	var notices []receiver.Notice
	for i := range b.records {
		record := &b.records[i]
		if w.Now().Sub(record.Txn.Meta.When()) > oldestNotice {
			continue
		}
		for _, n := range notice.Of(record, func(kind core.Kind, id string) ([]byte, bool) {
			if record.Seq == 1 {
				return nil, false
			}
			object, err := w.Store.Get(ctx, kind, id, record.Seq-1)
			return object.Value, err == nil
		}) {
			if n.Severity != core.SeverityNotice || n.Topic == core.TopicProblem { // the end of a problem, too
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
	parts := [][]receiver.Notice{w.limit(notices)}
	if w.stream.Template != "" {
		parts = receiver.SplitNotices(parts[0])
	}
	name := receiver.Name(w.origin, b.records[0].Seq, b.last)
	for i, part := range parts {
		delivery, done := receiver.Delivery{Name: name, Notices: part}, w.seq
		if i == len(parts)-1 {
			done = b.last
		}
		if i > 0 {
			delivery.Name = fmt.Sprintf("%s-%d", name, i+1)
			if err := retry.Pause(ctx, messagePause); err != nil {
				return err
			}
		}
		if err := w.send(ctx, &delivery, done); err != nil {
			return err
		}
	}
	w.note(ctx, nil) // at once, so that a new leader does not repeat it
	return nil
}

// limit returns at most maxNotices, and one that counts the others. Notices about single instances are left out first,
// because a lost node causes many of them.
func (w *worker) limit(notices []receiver.Notice) []receiver.Notice {
	more := len(notices) - maxNotices
	if more <= 0 {
		return notices
	}
	summary := w.summarize(&notices[len(notices)-1], fmt.Sprintf("%d more notices are not shown", more))
	for i := len(notices) - 1; i >= 0 && len(notices) > maxNotices; i-- {
		if notices[i].Topic == core.TopicInstance {
			notices = slices.Delete(notices, i, i+1)
		}
	}
	return append(notices[:maxNotices], summary)
}

// expire replaces notices that could not be delivered for too long. So one that the receiver never accepts does not
// block all later ones.
func (w *worker) expire(d *receiver.Delivery) {
	if len(d.Notices) == 0 || w.Now().Sub(d.Notices[len(d.Notices)-1].Time) <= oldestNotice {
		return
	}
	first := &d.Notices[0]
	d.Notices = []receiver.Notice{
		w.summarize(first, "notices since "+first.Time.UTC().Format("2006-01-02 15:04 MST")+" were not delivered"),
	}
}

// summarize returns a notice that stands for others, at the place of one of them.
func (w *worker) summarize(at *receiver.Notice, message string) receiver.Notice {
	return receiver.NewNotice(w.origin, core.Notice{
		Seq: at.Seq, Time: at.Time, Topic: at.Topic, Severity: core.SeverityWarning,
		Message: message + "; see: instar events",
	})
}

package auditlog

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/redact"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// maxRecords and maxBytes limit one delivery, and so the memory for a stream.
	maxRecords = 1000
	maxBytes   = 1 << 20
	// shortestWait is the minimum pause before a delivery, so that it includes records that are written at the same time.
	shortestWait = 100 * time.Millisecond
	// firstRetry and lastRetry are the shortest and longest pause after a failure.
	firstRetry = time.Second
	lastRetry  = time.Minute
)

// worker sends one stream.
type worker struct {
	*Feature
	stream      core.Stream
	credentials receiver.Credentials
	log         hclog.Logger

	receiver receiver.Receiver
	origin   string           // of the log
	most     int              // how many records the receiver accepts in one delivery
	seq      uint64           // the newest record that it has accepted
	sent     time.Time        // when it accepted that
	current  time.Time        // when it last had all records
	noteAt   <-chan time.Time // when to store the position; nil: it is stored
}

// run sends the log until ctx ends. If a restore replaces the log, it starts again.
func (w *worker) run(ctx context.Context) {
	again := retry.Backoff{First: firstRetry, Most: lastRetry}
	for {
		err := w.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		w.log.Warn("the stream was interrupted, and starts again", "error", err)
		if again.Wait(ctx) != nil {
			return
		}
	}
}

func (w *worker) follow(ctx context.Context) (err error) {
	w.receiver, err = w.Open(w.stream, w.credentials)
	if err != nil {
		return err
	}
	head, err := w.Store.Head(ctx)
	if err != nil {
		return err
	}
	status, _ := state.StreamStates.Get(w.State.View(), w.stream.Name)
	w.origin, w.seq, w.sent, w.current = head.Origin, status.Seq, status.Sent, w.Now()
	w.Progress.update(w.stream.Name, func(f *Figures) { f.Seq = status.Seq })

	ctx, cancel := context.WithCancel(ctx)
	feed := w.read(ctx, status.Seq)
	defer feed.wait()
	defer cancel()
	for {
		batch, err := w.collect(ctx, feed)
		if err != nil {
			return err
		}
		switch w.stream.Content {
		case core.StreamCheckpoints:
			err = w.publish(ctx, batch.last)
		case core.StreamNotices:
			err = w.notify(ctx, batch)
		default:
			err = w.deliver(ctx, w.describe(batch.records))
		}
		if err != nil {
			return err
		}
		w.judge(ctx, batch.full)
	}
}

// feed has the log as a channel, for use in select.
type feed struct {
	records chan core.Record
	err     error // why it has ended; valid after records is closed
}

func (w *worker) read(ctx context.Context, after uint64) *feed {
	f := &feed{records: make(chan core.Record)}
	go func() {
		defer close(f.records)
		for record, err := range w.Store.Changes(ctx, after) {
			if err != nil {
				f.err = err
				return
			}
			select {
			case f.records <- record:
			case <-ctx.Done():
				f.err = ctx.Err()
				return
			}
		}
	}()
	return f
}

// wait returns when the feed has ended.
func (f *feed) wait() {
	for range f.records { // the next feed reads them again
	}
}

// batch has the records of one delivery.
type batch struct {
	records []core.Record // of a stream of records
	last    uint64
	full    bool // there may be more records
}

// collect waits for records, until the interval of the stream has passed or the batch is full.
func (w *worker) collect(ctx context.Context, from *feed) (b batch, err error) {
	onlyHeads := w.stream.Content == core.StreamCheckpoints
	var due <-chan time.Time
	bytes, news := 0, 0
	for {
		select {
		case record, more := <-from.records:
			if !more {
				return b, errors.Join(errors.New("the log ends"), from.err)
			}
			b.last = record.Seq
			if !onlyHeads {
				b.records = append(b.records, record)
				bytes += len(record.Raw)
			}
			if !isNote(&record) {
				news++
			}
			if news == 0 {
				w.Progress.update(w.stream.Name, func(f *Figures) { f.Seq = record.Seq })
			}
			if news == 1 && due == nil {
				every := w.stream.Every.Std()
				due = time.After(min(max(w.sent.Add(every).Sub(w.Now()), shortestWait), every))
				w.Progress.update(w.stream.Name, func(f *Figures) { f.Oldest = record.Txn.Meta.When() })
			}
			b.full = len(b.records) >= w.most || bytes >= maxBytes
			if b.full || onlyHeads && w.stream.Records > 0 && news >= w.stream.Records {
				return b, nil
			}
		case <-due:
			return b, nil
		case <-w.noteAt:
			w.note(ctx, nil)
		case <-ctx.Done():
			return b, ctx.Err()
		}
	}
}

func (w *worker) describe(records []core.Record) []receiver.Record {
	schema := redact.SchemaOf(w.State.View())
	out := make([]receiver.Record, len(records))
	for i := range records {
		out[i] = receiver.Describe(w.origin, &records[i], schema)
	}
	return out
}

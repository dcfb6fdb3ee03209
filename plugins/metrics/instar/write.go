package instar

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// maxAhead is how far a sample may be ahead of this node's clock.
	maxAhead = 10 * time.Minute
	// minFreeDisk stays free for other programs, and for the compaction of the database.
	minFreeDisk = 64 << 20
	// minOpenDisk must be free to open the database, which panics if it cannot write.
	minOpenDisk = 16 << 20
	retryFull   = 15 * time.Second
)

// checkWritable returns an error if no samples can be stored.
func (d *database) checkWritable() error {
	_, release, err := d.use()
	if err != nil {
		return err
	}
	release()
	return d.checkFreeDisk(d.minFree)
}

// checkFreeDisk returns an error if less than least bytes of the disk are free.
func (d *database) checkFreeDisk(least uint64) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &disk); err != nil {
		return sdk.Unavailable(retryFull, "the file system of %s: %w", d.dir, err)
	}
	if free := disk.Bavail * uint64(disk.Bsize); free < least {
		return sdk.Unavailable(retryFull,
			"the file system of %s is full: less than %d MiB are free, so no samples are stored", d.dir, least>>20)
	}
	return nil
}

// refusals counts series that cannot be stored, by reason.
type refusals struct {
	all, nameless, ahead, many int
	limit                      uint64
}

func (r refusals) err() error {
	switch {
	case r.nameless > 0:
		return sdk.InvalidConfig("series", "%d of %d series have no valid label %s", r.nameless, r.all, sdk.LabelName)
	case r.ahead > 0:
		return sdk.InvalidConfig("series",
			"%d of %d series are more than %s ahead of this node's clock: one of the clocks is wrong", r.ahead, r.all, maxAhead)
	case r.many > 0:
		return sdk.InvalidConfig("series",
			"%d of %d series are new, and the limit is %d: raise max_series, or use labels with fewer values",
			r.many, r.all, r.limit)
	}
	return nil
}

func (d *database) write(ctx context.Context, series []sdk.Series) error {
	if err := d.checkWritable(); err != nil {
		return err
	}
	h, release, err := d.use()
	if err != nil {
		return err
	}
	defer release()
	app := h.Appender(ctx)
	refused := refusals{all: len(series), limit: d.limits.Load().series}
	for n := range series {
		if err = d.append(h, app, &series[n], &refused); err != nil {
			break
		}
		if err = ctx.Err(); err != nil {
			break
		}
	}
	if err != nil {
		return errors.Join(err, app.Rollback())
	}
	if err := app.Commit(); err != nil {
		err = durable.Explain(fmt.Errorf("store samples: %w", err), d.dir)
		d.logger.Error("cannot store samples; reopening the database", "error", err)
		d.reopen(h, sdk.Unavailable(retryFull, "%w", err))
		return sdk.Unavailable(retryFull, "%w", err)
	}
	return refused.err()
}

// append adds the samples of one series. It ignores samples that exist already or are too old.
func (d *database) append(h *handle, app storage.Appender, s *sdk.Series, refused *refusals) error {
	set := labels.FromMap(s.Labels).WithoutEmpty()
	if s.Labels[sdk.LabelName] == "" {
		refused.nameless++
		return nil
	}
	ref, known := app.(storage.GetRef).GetRef(set, set.Hash())
	if ref != 0 {
		set = known
	} else if h.Head().NumSeries() >= refused.limit {
		refused.many++
		return nil
	}
	now := d.now()
	oldest, newest := now.Add(-d.limits.Load().retention), now.Add(maxAhead)
	ahead := false
	for _, p := range s.Samples {
		if p.At.After(newest) {
			ahead = true
			continue
		}
		if p.At.Before(oldest) {
			continue
		}
		next, err := app.Append(ref, set, p.At.UnixMilli(), p.Value)
		switch {
		case err == nil:
			ref = next
		case errors.Is(err, storage.ErrDuplicateSampleForTimestamp), errors.Is(err, storage.ErrOutOfOrderSample),
			errors.Is(err, storage.ErrTooOldSample), errors.Is(err, storage.ErrOutOfBounds):
		case errors.Is(err, tsdb.ErrInvalidSample):
			refused.nameless++
			return nil
		default:
			return fmt.Errorf("series %s: %w", set, err)
		}
	}
	if ahead {
		refused.ahead++
	}
	return nil
}

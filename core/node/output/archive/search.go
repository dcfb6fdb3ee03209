package archive

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/logline"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Search yields the matching lines in the order of time, up to the newest that the drivers have.
func (a *Archive) Search(ctx context.Context, search core.LogSearch) iter.Seq[core.LogEntry] {
	return func(yield func(core.LogEntry) bool) {
		if a.cfg.Disabled {
			yield(core.LogEntry{Node: a.cfg.Node, Missing: "it keeps no output, because its max_size is 0; " +
				setting.InBlock("output", "max_size", "1GiB")})
			return
		}

		err := a.catchUp(ctx, &search)
		segments, _ := a.list(search.Service)
		search.Since = a.startOf(ctx, segments, search)
		err = cmp.Or(err, a.checkComplete(&search))
		if err != nil && !yield(core.LogEntry{Node: a.cfg.Node, Missing: err.Error()}) {
			return
		}
		Tail(Merge(a.parts(ctx, segments, &search)), search.Tail)(yield)
	}
}

func selects(search *core.LogSearch, instance string, revision int) bool {
	return (search.Instance == "" || search.Instance == instance) && (search.Revision == 0 || search.Revision == revision)
}

// catchUp copies the newest lines of the instances that a search selects.
func (a *Archive) catchUp(ctx context.Context, search *core.LogSearch) error {
	var group errgroup.Group
	for id, r := range a.recordingsOf(search.Service) {
		if !selects(search, id, r.source.Revision) {
			continue
		}
		group.Go(func() error {
			if err := r.ask(ctx, request{}); err != nil {
				return fmt.Errorf("cannot read the newest lines of %s: %w", id, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (a *Archive) searchSegments(ctx context.Context, all []segment, search core.LogSearch) iter.Seq[core.LogEntry] {
	search.Since = a.startOf(ctx, all, search)
	return Tail(Merge(a.parts(ctx, all, &search)), search.Tail)
}

// startOf returns the time from which a search must read.
func (a *Archive) startOf(ctx context.Context, all []segment, search core.LogSearch) time.Time {
	search.Since = later(search.Since, a.oldest())
	if search.Tail > 0 {
		search.Since = later(search.Since, startOfTail(a.parts(ctx, all, &search), search.Tail))
	}
	return search.Since
}

// startOfTail returns a time since which the parts have n lines, so that older files need not be read.
func startOfTail(parts []Part, n int) time.Time {
	for _, part := range slices.Backward(parts) {
		for entry := range part.Entries {
			if entry.Missing == "" {
				n--
			}
			if n == 0 {
				return part.Start
			}
		}
	}
	return time.Time{}
}

// fileTimePrecision is how much older than its last line a file can seem.
const fileTimePrecision = 2 * time.Second

// parts returns the matching lines of each segment that can have some.
func (a *Archive) parts(ctx context.Context, all []segment, search *core.LogSearch) (parts []Part) {
	for i := range all {
		s := &all[i]
		if selects(search, s.instance, s.revision) && s.modified.Add(fileTimePrecision).After(search.Since) &&
			(search.Until.IsZero() || !s.start.After(search.Until)) {
			parts = append(parts, Part{Start: s.start, Entries: a.matches(ctx, s, search)})
		}
	}
	return parts
}

func (a *Archive) matches(ctx context.Context, s *segment, search *core.LogSearch) iter.Seq[core.LogEntry] {
	return func(yield func(core.LogEntry) bool) {
		if ctx.Err() != nil {
			return
		}
		isPastEnd := false // of the search, at the previous line
		for line, err := range s.lines() {
			if err != nil {
				yield(core.LogEntry{Node: a.cfg.Node, Missing: err.Error()})
				return
			}

			isGap := line.Text == logline.Dropped && !line.Time.Before(search.Since) && !isPastEnd
			if isGap && !yield(a.droppedEntry(s.instance, line.Time)) {
				return
			}
			isPastEnd = !search.Until.IsZero() && line.Time.After(search.Until)

			if search.Matches(line) &&
				!yield(core.LogEntry{Instance: s.instance, Revision: s.revision, Node: a.cfg.Node, Line: line}) {
				return
			}
		}
	}
}

package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core/platform/compare"
)

// The files of a database never rest, but most of their chunks do. A chunk is damaged if the volume keeps one content
// and the copy another, while round after round passes.

// chunkAttempts is how often a chunk must be seen so. A program may switch it between two contents, and no time stamp
// tells that. Nearly all chunks are equal or have changed at the first attempt.
const chunkAttempts = 6

// unequalChunk has the hashes of a chunk in the volume and in a slot.
type unequalChunk struct {
	index            int64
	original, copied uint64
}

// findUnequalChunks returns the chunks of a row in which a slot differs, in their order.
func findUnequalChunks(row *compare.Row) (unequal []unequalChunk) {
	if len(row.Original.Chunks) == 0 {
		return nil
	}

	for i := range row.Copies {
		copied := &row.Copies[i]
		if len(copied.Chunks) == 0 {
			continue
		}
		for _, c := range slices.Concat(row.Original.Chunks, copied.Chunks) {
			if u := (unequalChunk{c.Index, row.Original.SumOf(c.Index), copied.SumOf(c.Index)}); u.original != u.copied {
				unequal = append(unequal, u)
			}
		}
	}
	slices.SortStableFunc(unequal, func(a, b unequalChunk) int { return int(a.index - b.index) })
	return slices.Compact(unequal)
}

// compareBusy sets aside the files that still change, and have a damaged chunk.
func (h *holder) compareBusy(ctx context.Context, all []*verification) error {
	for attempt := 1; attempt <= chunkAttempts; attempt++ {
		open := slices.DeleteFunc(slices.Clone(all), func(v *verification) bool { return !v.hasUnequalChunks() })
		if len(open) == 0 {
			return nil
		}
		if err := h.updateSlots(ctx); err != nil {
			return fmt.Errorf("%w: %w", errNoRound, err)
		}

		for _, v := range open {
			if err := v.readChunks(ctx, attempt == chunkAttempts); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasUnequalChunks first forgets the files that are equal or judged by now.
func (v *verification) hasUnequalChunks() bool {
	maps.DeleteFunc(v.unequal, func(path string, chunks []unequalChunk) bool {
		_, isSuspect := v.suspects[path]
		return !isSuspect || len(chunks) == 0
	})
	return len(v.unequal) > 0
}

// readChunks keeps the unequal chunks that are still the same on both sides. In the last attempt, they are damage.
func (v *verification) readChunks(ctx context.Context, isLast bool) error {
	if isLast { // no round may write to a file while it is set aside
		v.rounds.Lock()
		defer v.rounds.Unlock()
	}
	dirs, _, release := v.pinSlots()
	defer release()

	r, before := v.reading, v.unequal
	r.scope, r.isLimited = scopeOfChunks(before), r.isLimited && !isLast
	v.unequal = map[string][]unequalChunk{}

	var found []difference
	err := v.compareWith(ctx, r, dirs, func(row compare.Row) {
		path := row.Original.Path
		for _, chunk := range before[path] {
			slot := slices.IndexFunc(row.Copies, func(c compare.Entry) bool { return hasChunk(&c, chunk.index, chunk.copied) })
			if slot < 0 || !hasChunk(&row.Original, chunk.index, chunk.original) {
				continue
			}

			if len(v.unequal[path]) == 0 {
				how := fmt.Sprintf("has other content in the %d KiB from byte %d on",
					compare.ChunkSize>>10, chunk.index*compare.ChunkSize)
				found = append(found, difference{Entry: row.Copies[slot], volume: v.volume, dir: dirs[slot], how: how})
			}
			v.unequal[path] = append(v.unequal[path], chunk)
		}
	})
	if err != nil || !isLast {
		return err
	}
	return v.noteDamage(ctx, found)
}

func hasChunk(e *compare.Entry, index int64, sum uint64) bool {
	return e.IsFile() && e.Failure == "" && e.SumOf(index) == sum
}

func scopeOfChunks(unequal map[string][]unequalChunk) compare.Scope {
	scope := compare.Scope{OnlyChunks: map[string][]int64{}}
	for path, chunks := range unequal {
		var indexes []int64
		for _, chunk := range chunks {
			indexes = append(indexes, chunk.index)
		}
		scope.Only, scope.OnlyChunks[path] = append(scope.Only, path), slices.Compact(indexes)
	}
	return scope
}

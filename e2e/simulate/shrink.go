package simulate

import (
	"context"
	"slices"
)

// shrink deletes halves of the steps, then smaller parts, as long as the history still fails, or until ctx ends. A
// failure may depend on timing, so single lines get more than one try.
func shrink(ctx context.Context, h History, fails func(History) bool) History {
	const tries = 3
	var sizes []int
	for size := len(h.Steps) / 2; size > 1; size /= 2 {
		sizes = append(sizes, size)
	}
	for _, size := range append(sizes, slices.Repeat([]int{1}, tries)...) {
		for end := len(h.Steps); end > 0 && ctx.Err() == nil; end -= size {
			shorter := h
			shorter.Steps = slices.Delete(slices.Clone(h.Steps), max(0, end-size), end)
			if fails(shorter) {
				h = shorter
			}
		}
	}
	return h
}

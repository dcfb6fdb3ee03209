package compose

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
)

// Limits for the files of a commit. The leader converts them, and anybody who may open a merge request can write them.
const (
	maxCommitFile     = 1 << 20
	maxCommitFiles    = 2000
	maxCommitEntries  = 20_000
	maxCommitServices = 200

	// maxWork is about the bytes that one conversion may read or make. Aliases, variables, ranges of ports and
	// volumes_from can each multiply a small text.
	maxWork    = 64 << 20
	costOfStep = 256
)

// ErrTooLarge is in the errors of commits beyond these limits. Another attempt would only waste the same work.
var ErrTooLarge = errors.New("the project is too large for a Git source")

// budget counts the work of a conversion. A nil budget has no limit.
type budget struct {
	spent atomic.Int64
	cause atomic.Pointer[error]
}

// spend reports whether the conversion may do work of some size. Once it may not, its result is thrown away, so the
// caller only has to return early.
func (b *budget) spend(size int) bool {
	if b == nil {
		return true
	}
	if b.spent.Add(int64(size)) > maxWork {
		b.exceed(fmt.Errorf("it has more than %d MiB with its aliases, variables and ranges", maxWork>>20))
	}
	return b.exceeded() == nil
}

// metered returns a text that is about to be copied, or nothing if the budget is used up.
func (b *budget) metered(text string) string {
	if !b.spend(len(text)) {
		return ""
	}
	return text
}

func (b *budget) exceed(cause error) {
	err := fmt.Errorf("%w: %w", ErrTooLarge, cause)
	b.cause.CompareAndSwap(nil, &err)
}

func (b *budget) exceeded() error {
	if b == nil || b.cause.Load() == nil {
		return nil
	}
	return *b.cause.Load()
}

// costOfTemplate is the work of replacing the variables of a text. Each may scan the rest of it.
func costOfTemplate(text string) int { return len(text) * (1 + strings.Count(text, "$")/16) }

var rangeRE = regexp.MustCompile(`(\d{1,5})-(\d{1,5})`)

// costOfRanges is the work of loading a text if it is a range of ports, for each of which compose-go makes an object.
func costOfRanges(text string) (cost int) {
	const longestPorts = 32 // the ports are at the end, after an address of any length
	for _, bounds := range rangeRE.FindAllStringSubmatch(text[max(0, len(text)-longestPorts):], -1) {
		from, _ := strconv.Atoi(bounds[1]) // it has only digits
		to, _ := strconv.Atoi(bounds[2])
		cost += max(to-from, 0) * costOfStep
	}
	return cost
}

package archive

import (
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/instarhq/instar/core"
)

// Part is a sequence of entries in the order of time.
type Part struct {
	Start   time.Time // no line is older
	Entries iter.Seq[core.LogEntry]
}

// openPart is a part that is being read.
type openPart struct {
	entry core.LogEntry
	next  func() (core.LogEntry, bool)
	stop  func()
}

// Merge yields the entries of all parts in the order of time. The parts must be sorted by their start. It opens a part
// only when its time has come, and holds one entry of each open part.
func Merge(parts []Part) iter.Seq[core.LogEntry] {
	return func(yield func(core.LogEntry) bool) {
		var open []*openPart // the one with the oldest entry is the last
		defer func() {
			for _, p := range open {
				p.stop()
			}
		}()
		advance := func(p *openPart) {
			if entry, ok := p.next(); ok {
				p.entry = entry
				at := sort.Search(len(open), func(i int) bool { return open[i].entry.Line.Time.Before(entry.Line.Time) })
				open = slices.Insert(open, at, p)
			}
		}
		for waiting := parts; len(waiting)+len(open) > 0; {
			last := len(open) - 1
			if len(waiting) > 0 && (last < 0 || !waiting[0].Start.After(open[last].entry.Line.Time)) {
				next, stop := iter.Pull(waiting[0].Entries)
				waiting = waiting[1:]
				advance(&openPart{next: next, stop: stop})
				continue
			}
			oldest := open[last]
			if !yield(oldest.entry) {
				return
			}
			open = open[:last]
			advance(oldest)
		}
	}
}

// maxTailSize limits the memory of Tail.
const maxTailSize = 64 << 20

// Tail yields the last n lines, or all if n is 0, and every entry about missing lines.
func Tail(entries iter.Seq[core.LogEntry], n int) iter.Seq[core.LogEntry] {
	if n <= 0 {
		return entries
	}
	return func(yield func(core.LogEntry) bool) {
		var last []core.LogEntry
		size, isCut := 0, false
		for entry := range entries {
			if entry.Missing != "" {
				if !yield(entry) {
					return
				}
				continue
			}
			last, size = append(last, entry), size+len(entry.Line.Text)
			for len(last) > n || size > maxTailSize {
				isCut = len(last) <= n
				last, size = last[1:], size-len(last[0].Line.Text)
			}
		}
		if isCut {
			last = append(last, core.LogEntry{Node: last[0].Node, Missing: "a tail has at most 64 MiB"})
		}
		slices.Values(last)(yield)
	}
}

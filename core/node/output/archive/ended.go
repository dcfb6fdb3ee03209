package archive

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// MaxEnded is the number of instances that Ended returns.
const MaxEnded = 10

// What Ended returns of each instance.
const (
	endedLines = 1000
	endedBytes = 256 << 10
)

// Ended returns the last lines of the service's instances that were destroyed last, or those of one instance.
func (a *Archive) Ended(ctx context.Context, service, instance string) (all []core.EndedOutput) {
	segments, positions := a.list(service)
	running, seen := a.recordingsOf(service), map[string]bool{}
	newestFirst := func(a, b segment) int { return b.modified.Compare(a.modified) }
	for _, s := range slices.SortedFunc(slices.Values(segments), newestFirst) {
		_, hasPosition := positions[s.instance]
		if hasPosition || running[s.instance] != nil || seen[s.instance] || instance != "" && instance != s.instance {
			continue
		}
		seen[s.instance] = true
		if lines := a.lastLines(ctx, segments, s.instance); len(lines) > 0 {
			all = append(all, core.EndedOutput{
				Instance: s.instance, Service: service, Revision: s.revision, Node: a.cfg.Node, Ended: s.modified.UTC(),
				Lines: lines,
			})
		}
		if len(all) == MaxEnded {
			break
		}
	}
	return all
}

func (a *Archive) lastLines(ctx context.Context, segments []segment, instance string) (lines []core.LogLine) {
	size := 0
	for entry := range a.searchSegments(ctx, segments, core.LogSearch{Instance: instance, Tail: endedLines}) {
		if entry.Missing == "" {
			lines, size = append(lines, entry.Line), size+len(entry.Line.Text)
		}
		for size > endedBytes {
			lines, size = lines[1:], size-len(lines[0].Text)
		}
	}
	return lines
}

// convertEnded converts the files SERVICE/INSTANCE.json, in which earlier releases keep the last lines of an instance.
func (a *Archive) convertEnded() {
	paths, _ := filepath.Glob(filepath.Join(a.cfg.Dir, "*", "*.json")) // a missing directory is empty
	for _, path := range paths {
		var ended core.EndedOutput
		_ = durable.ReadJSON(path, &ended) // a damaged file has no lines
		w := writer{archive: a, service: ended.Service, instance: ended.Instance, revision: ended.Revision}
		var last time.Time
		for _, line := range ended.Lines {
			if line.Time.IsZero() && last.IsZero() {
				line.Time = ended.Ended
			}
			last = later(line.Time, last.Add(time.Nanosecond))
			line.Time = last
			w.add(line)
		}
		if w.flush() == nil { // else the next start tries again
			_ = os.Chtimes(w.current.path, time.Time{}, ended.Ended)
			_ = os.Remove(path)
		}
	}
}

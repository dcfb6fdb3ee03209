package docker

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

// TestLinesOnce interrupts the reading at every line, with streams whose lines are not sorted by time. Each line must
// be returned once.
func TestLinesOnce(t *testing.T) {
	base := time.Now()
	var all []sdk.LogLine
	for _, l := range []struct {
		after  int // milliseconds
		stream string
	}{
		{0, "stdout"},
		{2, "stdout"},
		{3, "stdout"},
		{3, "stdout"},
		{1, "stderr"},
		{1, "stderr"},
		{4, "stdout"},
		{4, "stderr"},
		{4, "stdout"},
		{4, "stdout"},
	} {
		all = append(all, sdk.LogLine{
			Time: base.Add(time.Duration(l.after) * time.Millisecond), Stream: l.stream, Text: strconv.Itoa(len(all)),
		})
	}
	for cut := range len(all) + 1 {
		var passed passedLines
		var got []sdk.LogLine
		for _, until := range []int{cut, len(all)} {
			since, isNew := passed.since(), passed.resume()
			for _, l := range all[:until] {
				if !l.Time.Before(since) && isNew(l) {
					passed.add(l)
					got = append(got, l)
				}
			}
		}
		if !slices.Equal(got, all) {
			t.Errorf("cut off after %d lines: passed on %v", cut, got)
		}
	}
}

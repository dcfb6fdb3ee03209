package archive

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/logline"
)

func TestBusyNewInstanceLosesNoLine(t *testing.T) {
	for _, start := range []time.Duration{0, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			a, d := newArchive(t, Limits{}), &driver{keeps: 20 * 300}
			record(t, a, d.source("web-a", 1))
			pass(start)
			for range 100 {
				d.write(make([]string, 300)...)
				pass(time.Second)
			}

			if got := len(found(t.Context(), a, core.LogSearch{Service: "web"})); got != len(d.lines) {
				t.Errorf("after a start of %s, %d of %d lines are kept", start, got, len(d.lines))
			}
		})
	}
}

func TestGapIsNamed(t *testing.T) {
	for _, d := range []*driver{{keeps: 2}, {keeps: 2, isUntimed: true}} {
		synctest.Test(t, func(t *testing.T) {
			a := newArchive(t, Limits{})
			record(t, a, d.source("web-a", 1))
			d.write("a")
			pass(time.Hour)
			d.write("lost", "b", "c")

			wantLines(t, a, core.LogSearch{}, "a MISSING "+logline.Dropped+" b c")
			wantLines(t, a, core.LogSearch{Text: "lost"}, "MISSING")
			pass(time.Hour)
			d.write("d")
			wantLines(t, a, core.LogSearch{Since: time.Now()}, "d")
		})
	}
}

// Wherever the cut is, no part of a secret shows. The end of the first secret is the beginning of the second.
func TestCutLineIsMarkedAndHidden(t *testing.T) {
	const size = 64 << 10
	hider := NewHider("SECRÉT-A", "(a)", "ANOTHER", "(b)")
	for before := size - 60; before < size; before++ {
		line := fmt.Sprint(strings.Repeat(".", before), "SECRÉT-A ANOTHER", strings.Repeat(".", 60))
		got, isMarked := strings.CutSuffix(hider.Replace(strings.ToValidUTF8(line[:size], "?")), logline.CutMark)
		if !isMarked || strings.Trim(got, ".(ab) ") != "" {
			t.Errorf("after %d bytes, the line ends with %q; marked: %v", before, strings.TrimLeft(got, "."), isMarked)
		}
	}
}

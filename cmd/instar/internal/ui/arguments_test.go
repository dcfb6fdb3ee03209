package ui

import (
	"testing"
	"time"
)

func TestParseTimeReadsWhatIsPrinted(t *testing.T) {
	zone, want := time.FixedZone("CET", 3600), time.Date(2026, 12, 31, 16, 16, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-12-31 17:16:00", "2026-12-31T17:16", " 2026-12-31 17:16:00.000\r", "2026-12-31 16:16:00 UTC",
		"2026-12-31 17:16 CET", "2026-12-31t16:16:00z", "2026-12-31T18:16:00+02:00", "2026-12-31 18:16:00 +0200",
		"2026-12-31 18:16:00+02",
	} {
		if got, err := ParseTime(text, zone); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}

	for _, text := range []string{"2026-12-31 17:16 EST", "2026-12-31-02", "2026-13-31", "17:16", " "} {
		if got, err := ParseTime(text, zone); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

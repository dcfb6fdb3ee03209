package table

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Ago formats the time since t: "5m ago".
func Ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	if core.IsFuture(t, time.Now()) {
		return Span(time.Until(t)) + " in the future"
	}
	return Span(time.Since(t)) + " ago"
}

// Span formats a duration in its largest units: "5m", "3h20m", "12d".
func Span(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

// Number formats a number, and 0 as a dash.
func Number(n int) string {
	if n == 0 {
		return "–"
	}
	return fmt.Sprint(n)
}

// List joins items with spaces, and cleans them.
func List(items []string) string { return Clean(strings.Join(items, " ")) }

var digests = regexp.MustCompile(`(sha256:[0-9a-f]{8})[0-9a-f]{56}`)

// ShortDigests cleans text, and cuts the digests in it.
func ShortDigests(text string) string { return digests.ReplaceAllString(Clean(text), "$1…") }

// LongestValue is the length in characters to which values are cut.
const LongestValue = 60

// Abbreviate shortens digests and long texts.
func Abbreviate(text string) string {
	text = ShortDigests(text)
	if runes := []rune(text); len(runes) > LongestValue {
		return string(runes[:LongestValue]) + "…"
	}
	return text
}

// Clock formats a time of today as 15:04, and any other with its date.
func Clock(t time.Time) string {
	t = t.Local()
	if t.Format(time.DateOnly) == time.Now().Format(time.DateOnly) {
		return t.Format("15:04")
	}
	return t.Format("2006-01-02 15:04")
}

// Size formats a number of bytes: "1.5 MiB".
func Size(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, i := float64(n)/unit, 0
	for ; value >= unit && i < 3; i++ {
		value /= unit
	}
	return fmt.Sprintf("%.1f %ciB", value, "KMGT"[i])
}

// Some joins the first few items with spaces, and counts the others.
func Some(items []string) string { return strings.Join(english.Shorten(items, 5), " ") }

package ui

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
)

// Ago formats the time since t: "5m ago".
func Ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return Span(time.Since(t)) + " ago"
}

func Span(d time.Duration) string {
	switch d = max(d, 0); {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

func Number(n int) string {
	if n == 0 {
		return "–"
	}
	return fmt.Sprint(n)
}

func List(items []string) string { return table.Clean(strings.Join(items, " ")) }

// Some lists the first few items.
func Some(items []string) string {
	const most = 5
	if len(items) <= most {
		return strings.Join(items, " ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:most], " "), len(items)-most)
}

var digests = regexp.MustCompile(`(sha256:[0-9a-f]{8})[0-9a-f]{56}`)

// Abbreviate shortens digests and long texts.
func Abbreviate(text string) string {
	const most = 60
	text = digests.ReplaceAllString(table.Clean(text), "$1…")
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "…"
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

package core

import (
	"strings"
	"time"
)

// LogSearch selects lines from the output that the nodes keep. Only Service is required.
type LogSearch struct {
	Service  string    `json:"service"`
	Instance string    `json:"instance,omitempty"`
	Revision int       `json:"revision,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	// Text must occur in the line. Case matters only if it has a capital letter.
	Text string `json:"text,omitempty"`
	// Tail limits the result to the last lines that match.
	Tail int `json:"tail,omitempty"`
}

// Matches reports whether a line has the text, and is in the period. A line without a time is in every period.
func (s *LogSearch) Matches(line LogLine) bool {
	if !line.Time.IsZero() && (line.Time.Before(s.Since) || !s.Until.IsZero() && line.Time.After(s.Until)) {
		return false
	}
	return strings.Contains(line.Text, s.Text) || strings.Contains(strings.ToLower(line.Text), s.Text)
}

// LogEntry is one element of the result of a LogSearch: a line, a node whose lines are missing, or the end.
type LogEntry struct {
	Instance string  `json:"instance,omitempty"`
	Revision int     `json:"revision,omitempty"`
	Node     string  `json:"node,omitempty"`
	Line     LogLine `json:"line,omitzero"`
	// Missing says why lines of Node may be missing. Such an entry has no line.
	Missing string `json:"missing,omitempty"`
	// End marks the last entry, which has no other field. A stream without it was interrupted.
	End bool `json:"end,omitempty"`
}

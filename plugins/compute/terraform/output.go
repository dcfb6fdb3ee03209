package terraform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// message is a line that terraform writes with -json.
type message struct {
	Level      string      `json:"@level"`
	Text       string      `json:"@message"`
	Time       time.Time   `json:"@timestamp"`
	Type       string      `json:"type"`
	Diagnostic *diagnostic `json:"diagnostic"`
	Change     *change     `json:"change"`
	Hook       change      `json:"hook"`
}

type change struct {
	Resource struct {
		Address string `json:"addr"`
	} `json:"resource"`
	Action string `json:"action"`
	ID     string `json:"id_value"` // only in the hook of a completed change
}

type diagnostic struct {
	Severity string `json:"severity"`
	Summary  string `json:"summary"`
	Detail   string `json:"detail"`
	Address  string `json:"address"` // of the resource; empty: of the configuration
	Range    *struct {
		Filename string `json:"filename"`
		Start    struct {
			Line int `json:"line"`
		} `json:"start"`
	} `json:"range"`
}

// String returns the diagnostic as one sentence.
func (d *diagnostic) String() string {
	text := d.Summary
	if detail := strings.Join(strings.Fields(d.Detail), " "); detail != "" {
		text += ": " + detail
	}
	if d.Range != nil && !strings.HasPrefix(d.Range.Filename, "instar_") {
		text += fmt.Sprintf(" (%s, line %d)", d.Range.Filename, d.Range.Start.Line)
	}
	return text
}

// lines returns the message as lines of a log.
func (m *message) lines() (list []sdk.LogLine) {
	stream, text := "stdout", m.Text
	if m.Level == "error" {
		stream = "stderr"
	}
	if m.Diagnostic != nil {
		text = m.Diagnostic.Severity + ": " + m.Diagnostic.String()
	}
	for line := range strings.Lines(text) {
		list = append(list, sdk.LogLine{Time: m.Time, Stream: stream, Text: strings.TrimRight(line, "\r\n")})
	}
	return list
}

// output passes what terraform writes on to a log, and keeps the errors and the changed resources.
type output struct {
	log     io.Writer
	rest    []byte // the beginning of a line
	errors  []*diagnostic
	drifted []*change
	planned []string // addresses

	hasStarted bool // terraform has begun to change a resource
}

// Write implements io.Writer.
func (o *output) Write(p []byte) (int, error) {
	o.rest = append(o.rest, p...)
	for {
		line, rest, found := bytes.Cut(o.rest, []byte("\n"))
		if !found {
			break
		}
		o.line(line)
		o.rest = rest
	}
	return o.log.Write(p)
}

func (o *output) line(line []byte) {
	var m message
	if json.Unmarshal(line, &m) != nil {
		return // not a message, but the output of a program that terraform has started
	}
	if m.Diagnostic != nil && m.Diagnostic.Severity == "error" {
		o.errors = append(o.errors, m.Diagnostic)
	}
	o.hasStarted = o.hasStarted || m.Type == "apply_start"
	if m.Type == "resource_drift" && m.Change != nil {
		o.drifted = append(o.drifted, m.Change)
	}
	if m.Type == "planned_change" && m.Change != nil {
		o.planned = append(o.planned, m.Change.Resource.Address)
	}
}

func driftText(address, action string) string {
	if action == "delete" {
		return address + " does not exist any more"
	}
	return address + " has changed"
}

// explain returns terraform's own errors in place of the exit status of its process.
func (o *output) explain(err error) string {
	if err == nil || len(o.errors) == 0 {
		return fmt.Sprint(err)
	}
	texts := make([]string, len(o.errors))
	for i, d := range o.errors {
		texts[i] = d.String()
	}
	return strings.Join(texts, "; ")
}

// isOfConfiguration reports whether an error is in the module or its inputs, so that the same call fails again.
func (o *output) isOfConfiguration() bool {
	for _, d := range o.errors {
		if d.Address == "" && d.Range != nil {
			return true
		}
	}
	return false
}

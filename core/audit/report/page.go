package report

import (
	"bytes"
	_ "embed" // the page and its styles
	"fmt"
	"html/template"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

//go:embed page.html
var pageText string

//go:embed page.css
var pageStyles string

// The page has no script and loads nothing, and its policy for browsers enforces that.
var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{"text": visible}).Parse(pageText))

// view has the data of the page.
type view struct {
	*Report
	Name, Source, Cluster string
	Head                  core.TreeHead
	Styles                template.CSS
	Period                string
	Created               string
	Headlines             []Figure
	Controls              []controlView
	Tables                []tableView
	Extended              string
	Inside                int // records with their contents
}

type controlView struct {
	Control
	Evidence []link
}

type link struct {
	ID, Title string
	Count     int
}

type tableView struct {
	ID, Title, Lead, Empty string
	Topic                  Topic
	Columns                []column
	Rows                   []rowView
}

// Title of a column, for the template.
func (c column) Title() string { return c.title }

type rowView struct {
	Cells   []cell
	Records string
}

type cell struct {
	Text string
	Time bool
}

// headlines are the tables whose counts stand at the top of the page.
var headlines = []struct{ topic, of string }{
	{"changes", "changes"},
	{"refusals", "refused"},
	{"exceptions", "exceptions"},
	{"violations", "violations"},
	{"drills", "restore drills"},
	{"tokens", "tokens"},
	{"instances", "instances had it"},
	{"machines", "machines had it"},
	{"unknown", "not known"},
}

// printPage makes the page around its data.
func printPage(r *Report, data []byte) ([]byte, error) {
	v, err := viewOf(r)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := pageTemplate.Execute(&out, v); err != nil {
		return nil, fmt.Errorf("print report: %w", err)
	}
	out.WriteString(dataBegin)
	out.Write(data) // JSON as Go writes it has no < that could end the element
	out.WriteString(dataEnd + "</body>\n</html>\n")
	return out.Bytes(), nil
}

func viewOf(r *Report) (*view, error) {
	framework, known := FrameworkOf(r.Framework)
	if !known {
		return nil, core.Errorf(core.CodeUnsupported, "unknown framework %q", r.Framework)
	}
	location, err := findZone(r.Zone)
	if err != nil {
		return nil, err
	}
	checkpoint, err := audit.OpenCheckpoint(r.Checkpoint, audit.Trust{})
	if err != nil {
		return nil, err
	}
	v := &view{
		// a file of this package
		Report: r, Name: framework.Name, Source: framework.Source, Head: checkpoint.Head, Styles: template.CSS(pageStyles),
		Period: period(r.From.In(location), r.To.In(location)), Created: moment(r.Created.In(location)),
	}
	if r.Subject != "" {
		v.Name = "Patching of " + visible(r.Subject)
	}
	v.Cluster, _, _ = strings.Cut(checkpoint.Head.Origin, "/")
	tables := map[string]*Topic{}
	for i := range r.Topics {
		tables[r.Topics[i].ID] = &r.Topics[i]
	}
	for _, h := range headlines {
		if t := tables[h.topic]; t != nil {
			v.Headlines = append(v.Headlines, Figure{h.of, t.Count})
			if h.topic == "instances" || h.topic == "machines" {
				// these tables also have earlier objects, and the report is about all of them
				v.Headlines = append(v.Headlines, t.Figures...)
			}
		}
	}
	for _, c := range r.Controls {
		with := controlView{Control: c}
		for _, id := range c.Topics {
			if t, described := tables[id], topicOf(id); t != nil && described != nil {
				with.Evidence = append(with.Evidence, link{id, described.title, t.Count})
			}
		}
		v.Controls = append(v.Controls, with)
	}
	for i := range r.Topics {
		if described := r.describeTopic(r.Topics[i].ID); described != nil {
			v.Tables = append(v.Tables, table(described, &r.Topics[i], location))
		}
	}
	sizes := make([]string, len(r.Earlier))
	for i, e := range r.Earlier {
		sizes[i] = strconv.FormatUint(e.Size, 10)
	}
	v.Extended = strings.Join(sizes, ", ")
	for i := range r.Records {
		if r.Records[i].Leaf == nil {
			v.Inside++
		}
	}
	return v, nil
}

// table leaves out columns in which no row has anything.
func table(described *topic, t *Topic, location *time.Location) tableView {
	out := tableView{ID: t.ID, Title: described.title, Lead: described.lead, Empty: described.empty, Topic: *t}
	for _, c := range described.columns {
		for i := range t.Rows {
			if t.Rows[i].Values[c.key] != "" {
				out.Columns = append(out.Columns, c)
				break
			}
		}
	}
	for i := range t.Rows {
		row := rowView{Cells: make([]cell, 0, len(out.Columns))}
		for _, c := range out.Columns {
			text := t.Rows[i].Values[c.key]
			if at, err := time.Parse(time.RFC3339, text); err == nil && c.time {
				text = moment(at.In(location))
			}
			row.Cells = append(row.Cells, cell{text, c.time})
		}
		numbers := make([]string, len(t.Rows[i].Records))
		for j, seq := range t.Rows[i].Records {
			numbers[j] = strconv.FormatUint(seq, 10)
		}
		row.Records = strings.Join(numbers, ", ")
		out.Rows = append(out.Rows, row)
	}
	return out
}

// moment is a time to the second, with its offset unless it is UTC.
func moment(t time.Time) string {
	if t.Location() == time.UTC {
		return t.Format(time.DateTime)
	}
	return t.Format(time.DateTime + " -07:00")
}

// period names days if it is made of whole ones.
func period(from, to time.Time) string {
	const day = "2 January 2006"
	midnight := func(t time.Time) bool {
		return t.Hour() == 0 && t.Minute() == 0 && t.Second() == 0 && t.Nanosecond() == 0
	}
	if !midnight(from) || !midnight(to) {
		return moment(from) + " to " + moment(to)
	}
	if last := to.AddDate(0, 0, -1); last.After(from) {
		return from.Format(day) + " to " + last.Format(day)
	}
	return from.Format(day)
}

// visible shows characters that would hide others, or turn them around.
func visible(text string) string {
	hidden := func(r rune) bool {
		return unicode.IsControl(r) || r >= '\u202a' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069' ||
			r == '\u200e' || r == '\u200f' || r == '\u2028' || r == '\u2029'
	}
	if !strings.ContainsFunc(text, hidden) {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			out.WriteByte(' ')
		case hidden(r):
			fmt.Fprintf(&out, "⟨%04X⟩", r)
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}

package compose

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Rank says how much a note matters.
type Rank string

// The ranks.
const (
	Broken   Rank = "broken"   // a part of the project does not work, loses data or is open, unless the user acts
	Differs  Rank = "differs"  // it works in another way
	Harmless Rank = "harmless" // there is nothing to do
)

// ranks are in the order in which they are printed.
var (
	ranks    = []Rank{Broken, Differs, Harmless}
	headings = map[Rank]string{Broken: "will not work as it is:", Differs: "works in another way:", Harmless: "harmless:"}
)

// Note tells about a key that is not converted, or that works in another way. It never has a password.
type Note struct {
	File string `json:"file"`
	Line int    `json:"line"`
	Key  string `json:"key"`
	Text string `json:"text"`
	Rank Rank   `json:"rank"`

	service string
	source  string // it holds only while a volume has this source
	route   string // it holds only while this route admits all addresses. Such notes are the first of their rank
	kind    string // the same for notes that say the same about other places
}

func (n Note) String() string {
	return oneLine(fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Key, n.Text))
}

// notConverted is the format of a note that consists of advice.
const notConverted = "not converted: %s"

// note adds a note with the rank Differs.
func (c *converter) note(k key, format string, args ...any) {
	c.noteAt(c.entryOf(k), Differs, format, args...)
}

func (c *converter) noteBroken(k key, format string, args ...any) {
	c.noteAt(c.entryOf(k), Broken, format, args...)
}

func (c *converter) noteHarmless(k key, format string, args ...any) {
	c.noteAt(c.entryOf(k), Harmless, format, args...)
}

// noteSource is note for a volume that instar does not manage.
func (c *converter) noteSource(source string, k key, format string, args ...any) {
	before := len(c.result.Notes)
	c.note(k, format, args...)
	if len(c.result.Notes) > before {
		c.result.Notes[before].source = source
	}
}

// ForgetSettled removes the notes about sources that the overlay has adopted, and routes that it guards
// or removes.
func (r *Result) ForgetSettled(set *core.Set) {
	isOpen := map[string]bool{}
	for _, d := range set.Services {
		for _, original := range d.Adopt {
			r.Notes = slices.DeleteFunc(r.Notes, func(n Note) bool { return n.source == original })
		}
		for _, route := range d.Spec.Routes {
			isOpen[route.BlockName()] = route.Filters == nil || len(route.Filters.Allow) == 0
		}
	}
	r.Notes = slices.DeleteFunc(r.Notes, func(n Note) bool { return n.route != "" && !isOpen[n.route] })
}

func (c *converter) entryOf(k key) entry {
	e := c.positions.find(k)
	e.key = k
	return e
}

func (c *converter) noteAt(e entry, rank Rank, format string, args ...any) {
	n := Note{
		File: e.file, Line: e.line, Key: e.key.String(), Text: fmt.Sprintf(format, args...), Rank: rank, kind: format,
	}
	if rank == Broken || format == notConverted {
		n.kind = n.Text // each has its own remedy
	}
	if len(e.key) > 1 && e.key[0] == "services" {
		n.service = e.key[1]
	}

	if c.budget().spend(len(c.result.Notes)) && !slices.Contains(c.result.Notes, n) {
		c.result.Notes = append(c.result.Notes, n)
	}
}

func compareNotes(a, b Note) int {
	place := func(n Note) int {
		if n.route != "" {
			return 2*slices.Index(ranks, n.Rank) - 1
		}
		return 2 * slices.Index(ranks, n.Rank)
	}
	return cmp.Or(place(a)-place(b), cmp.Compare(a.File, b.File), a.Line-b.Line)
}

// maxPlaces is how many further places of a kind of note are named.
const maxPlaces = 4

// NoteLines returns the notes for people, under the headings of their ranks. Unless all are wanted, each kind has one
// line, and harmless ones are only counted.
func (r *Result) NoteLines(all bool) (lines []string) {
	shown, last := 0, Rank("")
	for i, n := range r.Notes {
		isAlike := func(other Note) bool { return !all && other.kind == n.kind && other.Rank == n.Rank }
		if slices.ContainsFunc(r.Notes[:i], isAlike) || n.Rank == Harmless && !all {
			continue
		}
		if n.Rank != last {
			lines = append(lines, headings[n.Rank])
		}

		var places []string
		for _, other := range r.Notes[i+1:] {
			if isAlike(other) {
				places = append(places, oneLine(other.Key))
			}
		}
		line := "  " + n.String()
		if places != nil {
			line += " (also " + english.Some(places, maxPlaces) + ")"
		}
		lines, shown, last = append(lines, line), shown+1, n.Rank
	}

	if shown < len(r.Notes) {
		lines = append(lines, "-all-notes shows "+english.Count(len(r.Notes)-shown, "similar or harmless note"))
	}
	return lines
}

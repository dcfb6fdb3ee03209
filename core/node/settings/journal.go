package settings

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

const (
	journalFile = "journal.json"
	// longestValue keeps the record below the limit of the store.
	longestValue = 16 << 10
)

// journal has the changes of a node until the log has them.
type journal struct {
	// Raw has the current values by path, with credentials.
	Raw map[string]string `json:"raw"`
	// Versions ends with the current one. Only the first can have a Number, which means that it was published.
	Versions []core.NodeSettings `json:"versions"`
}

// observation is the state of the node at one moment.
type observation struct {
	raw, shown map[string]string
	// undescribed has the paths whose driver has not described itself, so that shown says less than it could.
	undescribed map[string]bool
	isEdited    bool
}

func observe(values nodesettings.Values, binaries []driverhost.Binary, drivers []core.Driver) observation {
	o := observation{raw: map[string]string{}, shown: values.Show(drivers), undescribed: map[string]bool{}}

	for path, v := range values {
		isItsDriver := func(d core.Driver) bool { return string(d.Kind)+"/"+d.Name == v.Driver }
		o.raw[path], o.undescribed[path] = string(v.JSON), v.Driver != "" && !slices.ContainsFunc(drivers, isItsDriver)
		if len(o.shown[path]) > longestValue {
			o.shown[path] = strings.ToValidUTF8(o.shown[path][:longestValue], "") + "…"
		}
	}

	for _, b := range binaries {
		path, text := "binary."+string(b.Kind)+"."+b.Name, "sha256:"+b.SHA256
		if !b.Accepted {
			text += ", not accepted"
		}

		at := slices.IndexFunc(drivers, func(d core.Driver) bool { return d.SHA256 == b.SHA256 })
		o.raw[path], o.shown[path], o.undescribed[path] = text, text, at < 0
		if at >= 0 {
			o.shown[path] += ", version " + drivers[at].Version
		}
	}
	return o
}

// add makes an observation the current version, and reports whether that has changed the journal.
func (j *journal) add(o observation, author nodesettings.Author, now time.Time) bool {
	next := core.NodeSettings{
		Format: core.Format, ID: rand.Text(), Time: now.UTC(), User: author.User, Reason: author.Reason,
		Values: o.shown, Edited: o.isEdited,
	}
	if len(j.Versions) == 0 {
		j.Raw, j.Versions = o.raw, []core.NodeSettings{next}
		return true
	}

	last := &j.Versions[len(j.Versions)-1]
	differs := func(path string) bool { return j.Raw[path] != o.raw[path] }
	for path := range next.Values {
		if o.undescribed[path] && !differs(path) { // a slow start of a driver is no change
			next.Values[path] = last.Values[path]
		}
	}

	next.Changes = nodesettings.DiffShown(last.Values, next.Values, differs)
	if len(next.Changes) > 0 {
		j.Raw, j.Versions = o.raw, append(j.Versions, next)
		return true
	}

	isChanged := !showsSame(last, &next)
	last.Values, last.Edited = next.Values, next.Edited
	return isChanged
}

func showsSame(a, b *core.NodeSettings) bool {
	return a.Edited == b.Edited && maps.Equal(a.Values, b.Values)
}

func (j *journal) find(id string) int {
	return slices.IndexFunc(j.Versions, func(v core.NodeSettings) bool { return v.ID == id })
}

// after returns what must follow the stored object, and its verb; an empty verb: the log is current.
func (j *journal) after(stored core.NodeSettings) (next core.NodeSettings, verb core.Verb) {
	at := j.find(stored.ID)
	if at == len(j.Versions)-1 {
		current := &j.Versions[at]
		if showsSame(&stored, current) {
			return stored, ""
		}
		stored.Values, stored.Edited = current.Values, current.Edited
		return stored, core.VerbAgentReport
	}

	// After a restore, or on a new machine with an old name, the stored object is not the predecessor of this one.
	next = j.Versions[at+1]
	if at < 0 && stored.Number > 0 {
		next.Changes = nodesettings.DiffShown(stored.Values, next.Values, func(path string) bool {
			return stored.Values[path] != next.Values[path]
		})
		if next.Number > 0 {
			next.User, next.Reason = "", "recorded again after a restore"
		}
	}
	next.Number = stored.Number + 1
	return next, core.VerbNodeSettings
}

// confirm drops the versions before one that the log has.
func (j *journal) confirm(stored core.NodeSettings) {
	j.Versions = j.Versions[j.find(stored.ID):]
	j.Versions[0].Number = stored.Number
}

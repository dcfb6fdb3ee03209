package core

import (
	"fmt"
	"slices"
	"time"
)

// DataKind says how a DataPlace keeps data. Later versions may add kinds.
type DataKind string

// The kinds of places.
const (
	DataVolume   DataKind = "volume"
	DataCopy     DataKind = "copy"
	DataSnapshot DataKind = "snapshot"
	DataSetAside DataKind = "set_aside" // a volume snapshot with data that a restore or a failover has replaced
	DataBackup   DataKind = "backup"    // the newest one that this cluster knows of
)

// DataPlace is a place that has data of a service's volumes.
type DataPlace struct {
	Kind    DataKind `json:"kind"`
	Name    string   `json:"name,omitempty"` // of a volume snapshot
	Node    string   `json:"node,omitempty"` // empty for a backup
	Volumes []string `json:"volumes"`
	// Taken is the moment of the data. It is zero for a volume, and for a copy of unknown age.
	Taken    time.Time `json:"taken,omitzero"`
	Revision int       `json:"revision,omitempty"` // that last wrote the data; 0: unknown
	Trouble  string    `json:"trouble,omitempty"`  // why the service cannot get this data now
	// Command gives the service this data. It is empty with Trouble, and for a volume and its current copies.
	Command string  `json:"command,omitempty"`
	Remedy  *Remedy `json:"remedy,omitempty"` // Command as data; older servers omit it
	// Reverted: the data had gone back in time, so it lacks writes from before Taken.
	Reverted bool `json:"reverted,omitempty"`
}

// SetCommand sets the command that gives the service this data.
func (p *DataPlace) SetCommand(command Remedy) { p.Command, p.Remedy = command.String(), &command }

// MayBeNewer reports whether the place may have writes from after a moment. An unknown age counts as newer (I16).
func (p *DataPlace) MayBeNewer(than time.Time) bool { return p.Taken.IsZero() || p.Taken.After(than) }

// ServiceData says where the data of a service's managed volumes is.
type ServiceData struct {
	Service string      `json:"service"`
	Places  []DataPlace `json:"places"` // the newest first
	// Restored: the cluster has an earlier state, so its repository may have backups that Places lacks.
	Restored bool `json:"restored,omitempty"`
	// Tasks are the tasks of rollouts that can change the data: those of the service, and of the services that use it.
	Tasks []DataTask `json:"tasks,omitempty"`
}

// DataTask is a task of rollouts, such as a migration. Data from before LastSuccess lacks what that run has changed.
type DataTask struct {
	Service     string    `json:"service"`
	Name        string    `json:"name"`
	LastSuccess time.Time `json:"last_success"`
}

// Of keeps the places that have one of some volumes; without any, all.
func (d ServiceData) Of(volumes ...string) ServiceData {
	isWanted := func(name string) bool { return len(volumes) == 0 || slices.Contains(volumes, name) }
	d.Places = slices.DeleteFunc(slices.Clone(d.Places), func(p DataPlace) bool {
		return !slices.ContainsFunc(p.Volumes, isWanted)
	})
	return d
}

// Best returns the newest place from which lost data can come back. It is never data that was set aside.
func (d ServiceData) Best() (DataPlace, bool) {
	for _, p := range d.Places {
		if p.Command != "" && p.Kind != DataSetAside {
			return p, true
		}
	}
	return DataPlace{}, false
}

// Text names the place and the moment of its data in a sentence.
func (p *DataPlace) Text() string {
	when := "of " + p.Taken.UTC().Format("2006-01-02 15:04:05 MST")
	if p.Taken.IsZero() {
		when = "of unknown age"
	}
	if p.Reverted {
		when = "reverted to an earlier state"
	}

	switch p.Kind {
	case DataVolume:
		return "the volume on " + p.Node
	case DataCopy:
		return fmt.Sprintf("the copy on %s (%s)", p.Node, when)
	case DataBackup:
		return "the backup " + when
	case DataSetAside:
		return fmt.Sprintf("snapshot %s on %s (set aside, %s)", p.Name, p.Node, when)
	}
	return fmt.Sprintf("%s %s on %s (%s)", p.Kind, p.Name, p.Node, when)
}

// Offer is Text with the command that brings the data back, or with the reason why none does.
func (p *DataPlace) Offer() string { return p.offer().Text }

func (p *DataPlace) offer() Hint {
	switch {
	case p.Trouble != "":
		return Hintf("%s, but %s", p.Text(), p.Trouble)
	case p.Command == "":
		return Hint{Text: p.Text()}
	case p.Remedy == nil:
		return Hintf("%s: `%s`", p.Text(), p.Command)
	}
	return Hintf("%s: `%s`", p.Text(), *p.Remedy)
}

// Advice returns the text of Hint.
func (d ServiceData) Advice() string { return d.Hint().Text }

// Hint says how a service that has lost its volumes gets its newest data; zero: no other place is known. It names
// newer data that only a person may choose, or that cannot be used now.
func (d ServiceData) Hint() Hint {
	var parts []Hint
	best, hasBest := d.Best()
	lead := "data is in"
	if hasBest {
		parts = append(parts, Hintf("restore its data from %s", best.offer()))
		lead = "newer data may be in"
	}

	// One place of each kind is enough.
	named := map[DataKind]bool{DataVolume: true}
	for _, p := range d.Places {
		if p.Text() != best.Text() && p.MayBeNewer(best.Taken) && !named[p.Kind] {
			parts = append(parts, Hintf("%s %s", lead, p.offer()))
			named[p.Kind] = true
		}
	}

	if d.Restored && best.Kind != DataBackup {
		parts = append(parts, Hintf("`%s` may show newer backups", Command("backup list")))
	}
	return JoinHints(parts, "; ")
}

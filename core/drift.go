package core

import (
	"fmt"
	"slices"
	"time"
)

// Drift describes the changes since a running instance was created.
type Drift struct {
	Message string    `json:"message"` // for example "/usr/bin/python3.11 has changed"
	Since   time.Time `json:"since"`   // when it changed, or was found to have changed
	// Urgent: the backend will end the instance soon, so its replacement cannot wait.
	Urgent bool `json:"urgent,omitempty"`
	// Stopping: the backend has begun to end it, so it leaves its routes if another instance serves. Since level 12.
	Stopping bool `json:"stopping,omitempty"`
}

// DriftCause is one cause of drift of a service's instances.
type DriftCause struct {
	Drift              // since the first instance drifted
	Instances int      `json:"instances"` // how many have drifted
	Nodes     []string `json:"nodes"`     // their nodes
}

// DriftView is one cause of drift of a service, with its instances and routes.
type DriftView struct {
	Service string `json:"service"`
	Drift          // since the first instance or route drifted
	// Routes are those that a data plane did not have as declared, sorted.
	Routes []DriftedRoute `json:"routes,omitempty"`
	// Instances are those that have drifted, sorted.
	Instances []DriftedInstance `json:"instances"`
	Next      string            `json:"next"` // what happens next, in a sentence
}

// DriftedInstance is an instance that has drifted.
type DriftedInstance struct {
	ID     string    `json:"id"`
	Node   string    `json:"node"`
	Driver string    `json:"driver"`
	Since  time.Time `json:"since"`
	// Leaves: its replacement serves already.
	Leaves bool `json:"leaves,omitempty"`
}

// DriftedRoute is a route that was changed in a data plane by something other than instar.
type DriftedRoute struct {
	Route    string    `json:"route"`
	Node     string    `json:"node"`
	Driver   string    `json:"driver"`
	Target   string    `json:"target"`
	Since    time.Time `json:"since"`
	Repaired time.Time `json:"repaired,omitzero"` // when the data plane had the declared route again; zero: not yet
}

// DriftCauses collects the causes of drift of a service. The zero value is ready for use.
type DriftCauses []DriftCause

// Add counts an instance under its cause, if it has drifted.
func (c *DriftCauses) Add(s *InstanceStatus) {
	if s.Drift == nil {
		return
	}
	i := slices.IndexFunc(*c, func(d DriftCause) bool { return d.Message == s.Drift.Message })
	if i < 0 {
		i = len(*c)
		*c = append(*c, DriftCause{Drift: *s.Drift})
	}
	cause := &(*c)[i]
	if s.Drift.Since.Before(cause.Since) {
		cause.Since = s.Drift.Since
	}
	cause.Instances++
	if !slices.Contains(cause.Nodes, s.Node) {
		cause.Nodes = append(cause.Nodes, s.Node)
	}
}

// Sentence describes the cause: "/usr/bin/python3.11 has changed since 14:02 UTC: 3 instances will be replaced".
func (d *DriftCause) Sentence(now time.Time) string {
	layout := "15:04 MST"
	if since := now.Sub(d.Since); since > 12*time.Hour || since < -12*time.Hour {
		layout = "2006-01-02 15:04 MST"
	}
	number := "1 instance"
	if d.Instances != 1 {
		number = fmt.Sprintf("%d instances", d.Instances)
	}
	return fmt.Sprintf("%s since %s: %s will be replaced", d.Message, d.Since.UTC().Format(layout), number)
}

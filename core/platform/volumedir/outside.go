package volumedir

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Query asks a node about data that instar does not manage: the source of a volume, or an original to adopt.
type Query struct {
	Service string `json:"service"`
	Project string `json:"project,omitempty"`
	Driver  string `json:"driver"`
	Target  string `json:"target,omitempty"`
	// Volume names the data in its Source.
	Volume core.VolumeSpec `json:"volume"`
	// Measures: the data would be copied, so Extent and Room are needed.
	Measures bool `json:"measures,omitempty"`
	// FindsHostname asks only for a host name: that of Instance, or else that of the last writer of Volume.
	FindsHostname bool   `json:"finds_hostname,omitempty"`
	Instance      string `json:"instance,omitempty"`
}

// Outside is the answer to a Query.
type Outside struct {
	Source string `json:"source,omitempty"` // empty: the node does not have the data, or may not look
	Dir    string `json:"dir,omitempty"`    // empty: no directory of the node has it
	// Refusal says why the service cannot have the data.
	Refusal string `json:"refusal,omitempty"`
	// Writers are the foreign containers beside which the service must not run.
	Writers []sdk.VolumeWriter `json:"writers,omitempty"`
	Extent  Extent             `json:"extent,omitzero"`
	Room    Room               `json:"room,omitzero"`
	// IsOpen: the mode of Dir lets all users in. That of its copy will, too, without private directories above it.
	IsOpen bool `json:"is_open,omitempty"`
	// IsPartial: there was no time to measure all files.
	IsPartial bool `json:"is_partial,omitempty"`
	// IsEmpty: Dir has no files, apart from those that keep an empty directory in Git.
	IsEmpty bool `json:"is_empty,omitempty"`
	// Hostname is that of a container, or the one in the names of the files. LastHostname is what an earlier plan saw.
	Hostname     string `json:"hostname,omitempty"`
	LastHostname string `json:"last_hostname,omitempty"`
}

// DescribeWriters names the writers, and says how to end them. There must be one at least.
func (o *Outside) DescribeWriters() (what, remedy string) {
	var names []string
	remedy = "run `docker compose down`, without -v"
	for _, w := range o.Writers {
		if w.Project == "" {
			remedy = "stop and remove " + english.Plural(len(o.Writers), "that container", "those containers")
		}
		if !w.Running {
			w.Name += " (stopped, but the engine will start it again)"
		}
		names = append(names, w.Name)
	}
	return english.Plural(len(names), "container ", "containers ") + english.And(names) + " can write to " + o.Source,
		remedy
}

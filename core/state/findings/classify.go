package findings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Listed is an instance that a driver reports.
type Listed struct {
	ID, Cluster, Service string
	Revision             core.Digest
	Generation           uint64
	Running              bool
	Ended                string // how it ended, if it is not running
	Fingerprint          string
	Addresses            map[string]string
	Unhealthy            string // describes the failing health check; empty: none fails
	Hollow               bool   // the driver has lost what the instance was created from, and knows only that it runs
}

// Target names a compute target on a node.
type Target struct{ Node, Driver, Name string }

// Classify compares the instances of a target with the state. It returns one finding for each instance that exists or
// should exist, sorted by instance. The caller sets Found.
func Classify(r state.Reader, cluster string, at Target, listed []Listed) []core.Finding {
	c := classifier{state: r, cluster: cluster, at: at}
	var out []core.Finding
	there := map[string]bool{}
	for i := range listed {
		l := &listed[i]
		there[l.ID] = true
		class, detail := c.classOf(l)
		f := c.newFinding(l.ID, class, detail)
		f.Service, f.Revision, f.Generation, f.Addresses = l.Service, l.Revision, l.Generation, l.Addresses
		f.Fingerprint, f.Unhealthy, f.Ended = l.Fingerprint, l.Unhealthy, !l.Running
		out = append(out, f)
	}
	for id, inst := range state.Instances.By(r, state.ByNode, at.Node) {
		if !there[id] && c.isHere(&inst) && c.isExpected(&inst) {
			f := c.newFinding(id, core.ClassMissing, "the driver does not know it")
			f.Service = inst.Service
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, b core.Finding) int { return strings.Compare(a.Instance, b.Instance) })
	return out
}

// hollow is the detail of findings for Listed.Hollow.
const hollow = "it runs, but what it was made from is lost with the driver's state"

type classifier struct {
	state   state.Reader
	cluster string
	at      Target
}

// newFinding returns a finding at the classifier's target.
func (c *classifier) newFinding(id string, class core.Class, detail string) core.Finding {
	return core.Finding{
		Format: core.Format, Node: c.at.Node, Driver: c.at.Driver, Target: c.at.Name,
		Instance: id, Class: class, Detail: detail,
	}
}

// isHere reports whether the state has an instance at the classifier's target.
func (c *classifier) isHere(inst *core.Instance) bool {
	return inst.Node == c.at.Node && inst.Driver == c.at.Driver && inst.Target == c.at.Name
}

// isExpected reports whether the driver should have an instance: it was created and has not ended.
func (c *classifier) isExpected(inst *core.Instance) bool {
	status, _ := state.InstanceStatuses.Get(c.state, inst.ID)
	return inst.Desired == core.DesiredRun && status.Phase >= core.InstanceRunning && !status.Phase.Over()
}

func (c *classifier) classOf(l *Listed) (core.Class, string) {
	if l.Cluster != c.cluster {
		return core.ClassForeign, "of cluster " + l.Cluster
	}
	inst, known := state.Instances.Get(c.state, l.ID)
	switch {
	case known && c.isHere(&inst):
		return c.compareKnown(&inst, l)
	case known:
		return core.ClassUnknown, fmt.Sprintf("the state has it on %s, %s/%s", inst.Node, inst.Driver, inst.Target)
	}
	if _, ok := state.Services.Get(c.state, l.Service); !ok {
		return core.ClassUnknown, fmt.Sprintf("the state has no service %q", l.Service)
	}
	number, ok := RevisionOf(c.state, l.Service, l.Revision)
	if !ok {
		return core.ClassUnknown, fmt.Sprintf("the state has no such revision of %q: it is newer than the snapshot",
			l.Service)
	}
	if l.Hollow {
		return core.ClassDrifted, hollow
	}
	detail := fmt.Sprintf("of revision %d, made after the snapshot or already forgotten by it", number)
	if !l.Running {
		detail += "; " + l.Ended
	}
	return core.ClassExcess, detail
}

// compareKnown compares a reported instance with the one in the state.
func (c *classifier) compareKnown(inst *core.Instance, l *Listed) (core.Class, string) {
	revision, ok := state.Revisions.Get(c.state, core.RevisionID(inst.Service, inst.Revision))
	status, _ := state.InstanceStatuses.Get(c.state, inst.ID)
	switch {
	case ok && revision.Digest != l.Revision:
		return core.ClassDrifted, fmt.Sprintf("made from %s, the state says %s", short(l.Revision), short(revision.Digest))
	case !l.Running && inst.Run != "" && status.Phase.Over():
		return core.ClassAdopt, "a task that has ended: " + l.Ended
	case !l.Running:
		return core.ClassMissing, l.Ended
	case l.Hollow:
		return core.ClassDrifted, hollow
	case status.Fingerprint != "" && status.Fingerprint != l.Fingerprint:
		return core.ClassDrifted, "it is not as it was made: its fingerprint has changed"
	case inst.Desired != core.DesiredRun:
		return core.ClassAdopt, "draining: " + inst.Reason
	case l.Unhealthy != "":
		return core.ClassAdopt, "runs, but its health check fails: " + l.Unhealthy
	}
	return core.ClassAdopt, ""
}

// RevisionOf returns the number of a service's revision with a digest; the newest if several have it.
func RevisionOf(r state.Reader, service string, digest core.Digest) (number int, ok bool) {
	for _, rev := range state.Revisions.By(r, state.ByService, service) {
		if rev.Digest == digest && rev.Number > number {
			number, ok = rev.Number, true
		}
	}
	return number, ok
}

func short(d core.Digest) string { return string(d[:min(len(d), len("sha256:")+8)]) }

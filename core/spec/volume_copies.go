package spec

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	// maxCopies bounds the nodes that have a volume. Each copy costs its node a round.
	maxCopies = 5
	// minCopyEvery is the shortest interval of rounds.
	minCopyEvery = time.Second
)

// copies reads that attribute; 0: it is not set.
func (f *fields) copies() int {
	if !f.given("copies") {
		return 0
	}
	return f.positive("copies", 1)
}

// volumeCopies checks copies, failover, copy_every and max_loss.
func (s *serviceChecker) volumeCopies() {
	first, _ := s.spec.Replication()
	isPinned := func(v core.VolumeSpec) bool { return v.Local || v.Source != "" && v.StaysOnNode() }
	for i := range s.spec.Volumes {
		v := &s.spec.Volumes[i]
		at := func(name string) []string { return []string{"volume", v.Name, name} }
		hasSettings := v.Failover != "" || v.CopyEvery != 0 || v.MaxLoss != 0
		switch r := v.Replication(); {
		case v.From != "" && (hasSettings || v.Copies != 0):
			s.fault("Not the owner", fmt.Sprintf("The copies of this volume are declared in service %q.", v.From), at("from")...)
		case v.Source != "" && (hasSettings || v.Copies != 0):
			s.fault("No copies", "instar copies only volumes that it manages. Remove source, or the attributes for copies.",
				at("source")...)
		case v.From != "" || v.Source != "":
		case v.Copies < 0 || v.Copies > maxCopies:
			s.fault("Out of range", fmt.Sprintf("copies must be between 1 and %d, not %d. The volume itself counts as one.",
				maxCopies, v.Copies), at("copies")...)
		case r.Failover != core.FailoverManual && r.Failover != core.FailoverAuto:
			s.fault("Invalid value", fmt.Sprintf(`failover must be "manual" or "auto", not %q.`, v.Failover), at("failover")...)
		case r.Copies == 1 && r.Failover == core.FailoverAuto, v.Copies == 0 && hasSettings:
			s.fault("No copies", "failover, copy_every and max_loss need copies = 2 or more. The volume itself counts as one.",
				"volume", v.Name)
		case r.CopyEvery.Std() < minCopyEvery:
			s.fault("Out of range", fmt.Sprintf("copy_every must be at least %s.", minCopyEvery), at("copy_every")...)
		case r.MaxLoss/2 < r.CopyEvery:
			s.fault("Always behind", fmt.Sprintf("max_loss (%s) must be at least twice as long as copy_every (%s).",
				r.MaxLoss, r.CopyEvery), "volume", v.Name)
		case r != first:
			s.fault("Conflicting copies", "All volumes of a service are copied at the same instant, so they need the same "+
				"copies, failover, copy_every and max_loss.", "volume", v.Name)
		case r.Copies > 1 && slices.ContainsFunc(s.spec.Volumes, isPinned):
			s.fault("No copies", "A volume with source ties the service to its node, so it could not start from a copy. "+
				"Remove that source, or if all nodes have its files, set shared or read_only there, and local = false.",
				at("copies")...)
		}
	}
}

func (f *flattener) volumeCopies(at string, v *core.VolumeSpec) {
	f.number(at+".copies", int64(v.Copies))
	f.word(at+".failover", quoted(string(v.Failover)))
	f.duration(at+".copy_every", v.CopyEvery)
	f.duration(at+".max_loss", v.MaxLoss)
}

package report

import (
	"strings"

	"github.com/instarhq/instar/core"
)

// nodeMachine is the machine of a node.
type nodeMachine struct {
	core.Machine
	bill string // id of the bill of its packages
	seq  uint64 // of the record that had it first
	has  *openRow
}

// readMachine follows the machines of a report about one vulnerability.
func (e entry) readMachine() {
	if e.c.subject == "" {
		return
	}
	h := e.c.exposed.machines[e.op.ID]
	m, written := read[core.Machine](e)
	if !written {
		if h != nil && h.has != nil {
			e.c.addExposure("machines", h.has, e.rec.Txn.Meta, "the node left the cluster", []uint64{e.rec.Seq})
		}
		delete(e.c.exposed.machines, e.op.ID)
		return
	}
	if h == nil {
		h = &nodeMachine{}
		e.c.exposed.machines[e.op.ID] = h
	} else if h.bill == m.Bill() {
		return
	}
	h.Machine, h.bill, h.seq = m, m.Bill(), e.rec.Seq
	e.compareMachine(e.op.ID)
}

// compareMachine starts and ends the vulnerabilities of a machine. A bill that was not compared with the advisories
// ends none.
func (e entry) compareMachine(node string) {
	h := e.c.exposed.machines[node]
	known := e.c.exposed.assessments[h.bill]
	switch {
	case known == nil:
	case len(known.found) == 0 && h.has != nil:
		e.c.addExposure("machines", h.has, e.rec.Txn.Meta, known.endReason(), []uint64{h.seq, known.seq})
		h.has = nil
	case len(known.found) > 0 && h.has == nil:
		records, packages := []uint64{h.seq}, []string(nil)
		for _, f := range known.found {
			records, packages = append(records, f.seq), append(packages, f.values["package"])
		}
		h.has = e.startRow(node, map[string]string{
			"node": node, "system": h.System, "kernel": h.Kernel, "package": strings.Join(packages, ", "),
		}, records...)
	}
}

// addUnknown adds what may have vulnerabilities that the other tables lack.
func (c *collector) addUnknown() {
	add := func(what, artifact, bill string, records ...uint64) {
		why := "nothing is known of what is inside"
		if known := c.exposed.assessments[bill]; known != nil {
			why = strings.Join(known.unknown, "; ")
			if why == "" {
				return
			}
			records = append(records, known.seq)
		}
		c.addExposure("unknown", &openRow{
			row: Row{ID: what, Records: records, Values: map[string]string{"what": what, "artifact": artifact, "why": why}},
		}, core.Meta{}, "", nil)
	}
	for name, s := range c.exposed.services {
		if revision := c.exposed.revisions[core.RevisionID(name, s.active)]; s.active != 0 {
			add("service "+name, revision.source, revision.bill, s.seq, revision.seq)
		}
	}
	for name, h := range c.exposed.machines {
		add("node "+name, h.System, h.bill, h.seq)
	}
}

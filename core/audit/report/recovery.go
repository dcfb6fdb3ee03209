package report

import (
	"fmt"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
)

func (e entry) addSnapshots() {
	s, written := read[core.Schedule](e)
	values := map[string]string{"schedule": s.Name, "place": s.URL}
	switch verb := core.Verb(e.rec.Txn.Meta.Verb); {
	case !written:
		return
	case verb == core.VerbScheduleRan && s.Last != nil:
		values["file"] = s.Last.Name
	case verb == core.VerbScheduleFailed && s.Failing != nil:
		values["failure"] = s.Failing.Error
	default:
		return
	}
	e.addEvent("snapshots", strconv.FormatUint(e.rec.Seq, 10)+"/"+s.Name, values)
}

func (e entry) addDrill() {
	d, written := read[core.Drill](e)
	if !written {
		return
	}
	values := map[string]string{"who": e.rec.Txn.Meta.Principal, "file": d.File, "place": d.Place, "failure": d.Failure}
	if d.Failure == "" {
		values["records"] = strconv.FormatUint(d.Records, 10)
		values["took"] = d.Took.Std().Round(time.Millisecond).String()
	}
	e.addEvent("drills", strconv.FormatUint(e.rec.Seq, 10), values)
}

func (e entry) addRestore() {
	l, written := read[core.Lineage](e)
	if !written {
		return
	}
	event := fmt.Sprintf("restored from a snapshot: the log goes on as %s after record %d of %s",
		l.Origin, l.Previous.Size, l.Previous.Origin)
	if l.Recovered != "" {
		event = fmt.Sprintf("recovered from the copy of node %s after most voters were lost: the log goes on as %s "+
			"after record %d", l.Recovered, l.Origin, l.Previous.Size)
	}
	m := &e.rec.Txn.Meta
	e.addEvent("restores", strconv.FormatUint(e.rec.Seq, 10), map[string]string{
		"who": m.Principal, "event": event, "why": m.Reason,
	})
}

func (e entry) addRecovery() {
	m := &e.rec.Txn.Meta
	if !m.HasVerb(core.VerbRecoveryApprove, core.VerbRecoveryEnd) {
		return
	}
	event := "approved: the restored state may act on what runs"
	if m.HasVerb(core.VerbRecoveryEnd) {
		event = "over: what runs agrees with the restored state"
	}
	e.addEvent("restores", strconv.FormatUint(e.rec.Seq, 10), map[string]string{
		"who": m.Principal, "event": event, "why": m.Reason,
	})
}

package auditlog

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/recorddiff"
	"github.com/instarhq/instar/core/state"
)

// maxScan is the maximum number of records that one filtered page reads. The cursor continues from there.
const maxScan = 20000

type listRecordsInput struct {
	Limit     int       `query:"limit" minimum:"1" maximum:"1000" default:"100"`
	Before    uint64    `query:"before" doc:"Only records before this one; 0: from the newest"`
	Principal string    `query:"principal" maxLength:"255"`
	Verb      string    `query:"verb" maxLength:"255" doc:"A verb, or its part before a dot: service"`
	Object    string    `query:"object" maxLength:"300" doc:"kind/id of an object that the record changes; or only the kind"`
	Reason    string    `query:"reason" maxLength:"1024" doc:"A part of the reason, in upper or lower case"`
	Without   []string  `query:"without" maxItems:"20" doc:"Leave out principals that begin with one of these: controller,agent:"`
	Since     time.Time `query:"since"`
	Until     time.Time `query:"until"`
}

// listRecords searches the log backwards.
func (f *Feature) listRecords(ctx context.Context, in *listRecordsInput) (core.Page[core.Record], error) {
	head, err := f.Store.Head(ctx)
	if err != nil {
		return core.Page[core.Record]{}, err
	}
	out := core.Page[core.Record]{Items: []core.Record{}, Seq: head.Size}
	next := head.Size
	if in.Before != 0 && in.Before-1 < next {
		next = in.Before - 1
	}
	if !in.Until.IsZero() {
		last, err := state.RecordsUntil(ctx, f.Store.Record, head.Size, in.Until)
		if err != nil {
			return out, err
		}
		next = min(next, last)
	}

	var earlier uint64
	if !in.Since.IsZero() {
		earlier, err = state.RecordsUntil(ctx, f.Store.Record, head.Size, in.Since.Add(-time.Nanosecond))
		if err != nil {
			return out, err
		}
	}

	for scanned := 0; next > earlier; next-- {
		if len(out.Items) == in.Limit || scanned == maxScan {
			out.Next = strconv.FormatUint(next+1, 10)
			break
		}
		rec, err := f.Store.Record(ctx, next)
		if core.CodeOf(err) == core.CodeCorrupt && len(out.Items) > 0 { // the next page names the hole
			out.Next = strconv.FormatUint(next+1, 10)
			break
		}
		if err != nil {
			return out, err
		}
		scanned++
		if in.matches(&rec) {
			out.Items = append(out.Items, rec)
		}
	}
	return out, nil
}

func (in *listRecordsInput) matches(rec *core.Record) bool {
	m := &rec.Txn.Meta
	// A user at a node's socket has @NODE after the name, except on the leader.
	if in.Principal != "" && !strings.HasPrefix(m.Principal+"@", in.Principal+"@") {
		return false
	}
	if in.Verb != "" && m.Verb != in.Verb && !strings.HasPrefix(m.Verb, in.Verb+".") {
		return false
	}
	if !strings.Contains(strings.ToLower(m.Reason), strings.ToLower(in.Reason)) {
		return false
	}
	if slices.ContainsFunc(in.Without, func(prefix string) bool { return strings.HasPrefix(m.Principal, prefix) }) {
		return false
	}
	return in.Object == "" || changes(rec, in.Object)
}

// changes reports whether a record writes an object, or any of a kind. People also change a service through its parts:
// a restart writes instances, and a promotion a rollout. What instar itself writes to those would bury the rest.
func changes(rec *core.Record, object string) bool {
	kind, id, one := strings.Cut(object, "/")
	withParts := kind == string(core.KindService) && id != "" && !recorddiff.IsOwnWork(rec)
	for i := range rec.Txn.Ops {
		o := &rec.Txn.Ops[i]
		if string(o.Kind) == kind && (!one || o.ID == id) {
			return true
		}
		if withParts && state.ServiceOf(o) == id {
			return true
		}
	}
	return false
}

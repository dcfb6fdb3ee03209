package auditlog

import (
	"context"
	"encoding/json"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/recorddiff"
	"github.com/instarhq/instar/core/spec"
)

type changesInput struct {
	Seq   []uint64 `query:"seq" maxItems:"100" doc:"The numbers of the records"`
	Brief bool     `query:"brief" doc:"Only the summaries"`
}

// RecordChanges says for people what a record has changed. It is derived from the log, so no proof covers it.
type RecordChanges struct {
	Seq     uint64                    `json:"seq"`
	Summary string                    `json:"summary"`
	Changes []recorddiff.ObjectChange `json:"changes,omitempty"`
}

func (f *Feature) listChanges(ctx context.Context, in *changesInput) ([]RecordChanges, error) {
	history := recorddiff.History{Record: f.Store.Record, Object: f.valueAt}
	all := []RecordChanges{}
	for _, seq := range in.Seq {
		record, err := f.Store.Record(ctx, seq)
		if err != nil {
			return nil, err
		}

		one := RecordChanges{Seq: seq, Summary: history.Summarize(ctx, &record, describeValues)}
		if !in.Brief {
			one.Changes = history.Changes(ctx, &record)
		}
		all = append(all, one)
	}
	return all, nil
}

func (f *Feature) valueAt(ctx context.Context, kind core.Kind, id string, at uint64) (json.RawMessage, error) {
	object, err := f.Store.Get(ctx, kind, id, at)
	if core.IsNotFound(err) {
		return nil, nil
	}
	return object.Value, err
}

func describeValues(d core.Diff) string {
	d = spec.Readable(d)
	if d.Old == "" || d.New == "" {
		return d.Old + d.New
	}
	return d.Old + " → " + d.New
}

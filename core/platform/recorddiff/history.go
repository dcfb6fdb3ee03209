package recorddiff

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// OwnPrincipals are the beginnings of the principals under which instar records its own work.
var OwnPrincipals = []string{"controller", "autoscaler", "patcher", "agent:"}

// IsOwnWork reports whether instar has written a record by itself.
func IsOwnWork(r *core.Record) bool {
	isOwn := func(prefix string) bool { return strings.HasPrefix(r.Txn.Meta.Principal, prefix) }
	return slices.ContainsFunc(OwnPrincipals, isOwn)
}

// History reads former values of objects.
type History struct {
	Record func(ctx context.Context, seq uint64) (core.Record, error)
	// Object returns a value as of a record; nil: the object did not exist.
	Object func(ctx context.Context, kind core.Kind, id string, at uint64) (json.RawMessage, error)
}

// Changes returns what a record has done to the objects that it is about.
func (h History) Changes(ctx context.Context, r *core.Record) []ObjectChange {
	all := []ObjectChange{}
	for _, o := range mainOps(r) {
		c := h.changeOf(ctx, r.Seq, &o)
		if c.isEmpty() {
			continue
		}

		declared, err := h.declaredChanges(ctx, r.Seq, &o, &c)
		if err != nil {
			c.Unknown = err.Error()
		}
		c.Diff = append(c.Diff, declared...)
		all = append(all, c)
	}
	return all
}

// Summarize says in a line what a record changes; describe formats the values of a difference. For instar's own work it
// only names an object, which needs no former value.
func (h History) Summarize(ctx context.Context, r *core.Record, describe func(core.Diff) string) string {
	const mostCompared = 3
	ops := mainOps(r)
	if len(ops) == 0 {
		return ""
	}

	text := nameOf(&ops[0], nil, attributesOf(ops[0].Value))
	for i := 0; i < min(len(ops), mostCompared) && !IsOwnWork(r); i++ {
		if c := h.changeOf(ctx, r.Seq, &ops[i]); !c.isEmpty() {
			text = c.summary(describe)
			break
		}
	}
	if len(ops) > 1 {
		text += fmt.Sprintf(" (+%d)", len(ops)-1)
	}
	return text
}

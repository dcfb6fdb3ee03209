// Package recorddiff says what a record of the audit log has changed, for the client and the console alike.
//
// A record has only the new value of each object. What has changed follows from the record that wrote the former one.
package recorddiff

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// consequences are the kinds that instar writes because another object changes. They are named only if a record has no
// others.
var consequences = []core.Kind{
	core.KindRevision, core.KindConfig, core.KindRollout, core.KindRoute, core.KindRouteStatus, core.KindInstance,
	core.KindInstanceStatus, core.KindCheck, core.KindTask, core.KindPolicySet, core.KindSignatures, core.KindSecretValue,
}

// bookkeeping are the attributes that nobody chooses, and those that would show a digest or the cipher of a secret.
var bookkeeping = []string{
	"format", "created", "updated", "since", "began", "drilled", "revisions", "rollouts", "active", "previous",
	"keep_until", "backoff", "unplaced", "unmet", "evicted", "secret", "sealed", "data",
}

// ObjectChange is what a record has done to one object.
type ObjectChange struct {
	Object  string      `json:"object" doc:"Its kind and name, such as: token leaver"`
	Action  string      `json:"action" doc:"For people, such as: is deleted"`
	Diff    []core.Diff `json:"diff,omitempty"`
	Unknown string      `json:"unknown,omitempty" doc:"Why further differences could not be read"`
}

func (c *ObjectChange) isEmpty() bool { return c.Action == changed && len(c.Diff) == 0 }

// The actions.
const (
	created = "is created"
	deleted = "is deleted"
	changed = "changes"
	written = "is written" // its former value could not be read
)

// summary is a change in one line, with its first difference.
func (c *ObjectChange) summary(describe func(core.Diff) string) string {
	if len(c.Diff) == 0 {
		return c.Object + " " + c.Action
	}

	first := c.Diff[0]
	path, shared := first.Path, sharedPath(c.Diff)
	switch {
	case first.Old != "" && first.New != "":
		return fmt.Sprintf("%s: %s %s", c.Object, path, describe(first))
	case first.New == "":
		return fmt.Sprintf("%s: %s is removed", c.Object, cmp.Or(shared, path))
	case shared != "" && shared != path:
		return fmt.Sprintf("%s: %s is added", c.Object, shared)
	}
	return fmt.Sprintf("%s: %s is set to %s", c.Object, path, describe(first))
}

// sharedPath returns the path below which all differences are, if all come or all go.
func sharedPath(diff []core.Diff) string {
	shared := diff[0].Path
	for _, d := range diff {
		if (d.Old == "") != (diff[0].Old == "") {
			return ""
		}
		for shared != "" && !strings.HasPrefix(d.Path+".", shared+".") {
			shared = shared[:max(strings.LastIndex(shared, "."), 0)]
		}
	}
	return shared
}

// IsCondition reports whether an operation writes nothing, but requires that the object did not exist.
func IsCondition(o *core.Op) bool { return o.Delete && o.IfSeq == 0 }

// mainOps returns the writes of a record that say what it is about.
func mainOps(r *core.Record) []core.Op {
	all := slices.DeleteFunc(slices.Clone(r.Txn.Ops), func(o core.Op) bool { return IsCondition(&o) })
	main := slices.DeleteFunc(slices.Clone(all), func(o core.Op) bool { return slices.Contains(consequences, o.Kind) })
	if len(main) == 0 {
		return all
	}

	// The scaling of a service is written before the service itself.
	isService := func(o core.Op) bool { return o.Kind == core.KindService }
	if i := slices.IndexFunc(main, isService); i > 0 && main[0].Kind == core.KindScaling {
		main[0], main[i] = main[i], main[0]
	}
	return main
}

// changeOf compares a write with the former value of its object.
func (h History) changeOf(ctx context.Context, seq uint64, o *core.Op) ObjectChange {
	// A download is an event. How it differs from the one before says nothing.
	var download core.Download
	if o.Kind == core.KindDownload && json.Unmarshal(o.Value, &download) == nil {
		return ObjectChange{Object: download.Data, Action: "is handed out"}
	}

	before, err := h.valueBefore(ctx, seq, o)
	was, is := attributesOf(before), attributesOf(o.Value)
	c := ObjectChange{Object: nameOf(o, was, is), Action: changed}
	switch {
	case o.Delete:
		c.Action = deleted
	case err != nil:
		c.Action = written
	case before == nil:
		c.Action = created
	case o.Kind != core.KindSecretValue:
		c.Diff = compare(was, is)
	}

	if o.Kind == core.KindService && is["deleting"] != was["deleting"] && !o.Delete {
		c.Action, c.Diff = deleted, nil
	}
	return c
}

// valueBefore returns the value that a write has replaced; nil: there was none.
func (h History) valueBefore(ctx context.Context, seq uint64, o *core.Op) ([]byte, error) {
	if o.IfSeq == 0 || seq == 1 {
		return nil, nil
	}
	if o.IfSeq == core.AnySeq {
		return h.Object(ctx, o.Kind, o.ID, seq-1)
	}

	former, err := h.Record(ctx, o.IfSeq)
	if err != nil {
		return nil, err
	}
	for _, op := range former.Txn.Ops {
		if op.Kind == o.Kind && op.ID == o.ID {
			return op.Value, nil
		}
	}
	return nil, fmt.Errorf("record %d does not write %s/%s", o.IfSeq, o.Kind, o.ID)
}

// declaredChanges returns in what the revision that a write gives a service differs from the former one.
func (h History) declaredChanges(ctx context.Context, seq uint64, o *core.Op, c *ObjectChange) ([]core.Diff, error) {
	i := slices.IndexFunc(c.Diff, func(d core.Diff) bool { return d.Path == "revision" })
	if o.Kind != core.KindService || i < 0 {
		return nil, nil
	}

	var revisions [2]core.Revision
	for n, number := range []string{c.Diff[i].Old, c.Diff[i].New} {
		if cmp.Or(number, "0") == "0" {
			return nil, nil
		}
		value, err := h.Object(ctx, core.KindRevision, o.ID+"/"+number, seq)
		if err == nil {
			err = json.Unmarshal(value, &revisions[n])
		}
		if err != nil {
			return nil, fmt.Errorf("read revision %s: %w", number, err)
		}
	}
	return spec.Diff(&revisions[0].Spec, &revisions[1].Spec, nil), nil
}

// nameOf names an object as its owner does. Only tokens have an id that is no name.
func nameOf(o *core.Op, was, is map[string]string) string {
	kind, name := strings.ReplaceAll(string(o.Kind), "_", " "), o.ID
	if principal := cmp.Or(is["principal"], was["principal"]); o.Kind == core.KindToken && principal != "" {
		name = strings.TrimPrefix(strings.Trim(principal, `"`), "token:")
	}
	if strings.HasSuffix(kind, " "+name) { // there is only one
		return kind
	}
	return kind + " " + name
}

// attributesOf returns the values of an object by path. Items of a list that have a name stand under that.
func attributesOf(object []byte) map[string]string {
	all := map[string]string{}
	if len(object) > 0 {
		addAttributes(all, "", object)
	}
	return all
}

func addAttributes(all map[string]string, path string, value json.RawMessage) {
	var members map[string]json.RawMessage
	var items []map[string]json.RawMessage
	switch {
	case json.Unmarshal(value, &members) == nil:
		for name, member := range members {
			if !slices.Contains(bookkeeping, name) {
				addAttributes(all, strings.TrimPrefix(path+"."+name, "."), member)
			}
		}
	case json.Unmarshal(value, &items) == nil:
		for i, item := range items {
			at := fmt.Sprintf("%s[%d]", path, i)
			if name := strings.Trim(string(item["name"]), `"`); name != "" {
				at = path + "." + name
				delete(item, "name")
			}
			text, _ := json.Marshal(item) // it was JSON
			addAttributes(all, at, text)
		}
	default:
		all[path] = withoutQuotes(string(value))
	}
}

// withoutQuotes keeps the quotes only of texts that would not be one word without them.
func withoutQuotes(value string) string {
	if word := strings.Trim(value, `"`); word != "" && !strings.ContainsAny(word, ` "\`) {
		return word
	}
	return value
}

// compare lists changed values before those that come or go, and a revision first.
func compare(was, is map[string]string) (diff []core.Diff) {
	both := maps.Clone(was)
	maps.Copy(both, is)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		if was[path] != is[path] {
			diff = append(diff, core.Diff{Path: path, Old: was[path], New: is[path]})
		}
	}

	rank := func(d core.Diff) int {
		switch {
		case d.Path == "revision":
			return 0
		case d.Old != "" && d.New != "":
			return 1
		}
		return 2
	}
	slices.SortStableFunc(diff, func(a, b core.Diff) int { return rank(a) - rank(b) })
	return diff
}

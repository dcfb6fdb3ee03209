package receiver

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/redact"
)

// Record is a record of the log as receivers get it: one JSON object without line breaks. It has the fields of the API,
// without nesting. The values have neither secrets nor output of instances.
type Record struct {
	Origin    string    `json:"origin"` // of the log: name/cluster-id/generation; with Seq it names the record
	Seq       uint64    `json:"seq"`
	Time      time.Time `json:"time"`
	Clock     time.Time `json:"clock,omitzero"` // see core.Meta
	Principal string    `json:"principal"`
	Verb      string    `json:"verb"`
	Services  []string  `json:"services,omitempty"` // the services that it changes, sorted
	Reason    string    `json:"reason,omitempty"`
	RequestID string    `json:"request_id,omitempty"`
	Cause     uint64    `json:"cause,omitempty"` // the record that has caused this one
	Node      string    `json:"node,omitempty"`  // the node that has proposed it
	LeafHash  core.Hash `json:"leaf_hash"`
	Writes    []Write   `json:"writes"`
	// Shortened is set if values or writes are missing because the receiver limits the size of messages.
	Shortened bool `json:"shortened,omitempty"`
}

// Write is one object that a record writes or deletes.
type Write struct {
	Kind   core.Kind       `json:"kind"`
	ID     string          `json:"id"`
	Delete bool            `json:"delete,omitempty"`
	Value  json.RawMessage `json:"value,omitempty"`
}

// Describe converts a record of the log for receivers.
func Describe(origin string, rec *core.Record, schema redact.Schema) Record {
	m := &rec.Txn.Meta
	out := Record{
		Origin: origin, Seq: rec.Seq, Time: m.Time, Clock: m.Clock, Principal: m.Principal, Verb: m.Verb,
		Reason:    string(secretPatterns.Bytes([]byte(core.WithoutExcerpts(m.Reason)))),
		RequestID: m.RequestID, Cause: m.Cause, Node: m.Origin, LeafHash: rec.LeafHash,
		Writes: make([]Write, len(rec.Txn.Ops)),
	}
	for i := range rec.Txn.Ops {
		op := &rec.Txn.Ops[i]
		out.Writes[i] = Write{Kind: op.Kind, ID: op.ID, Delete: op.Delete, Value: withoutSecrets(op, schema)}
		if service := state.ServiceOf(op); service != "" && !slices.Contains(out.Services, service) {
			out.Services = append(out.Services, service)
		}
	}
	slices.Sort(out.Services)
	return out
}

// secretPatterns replaces everything that looks like a secret.
var secretPatterns = redact.NewRedactor(nil)

// withoutSecrets returns the value of a write without secrets; nil if it has no value, or one that cannot be decoded.
func withoutSecrets(op *core.Op, schema redact.Schema) json.RawMessage {
	var value any
	var known bool
	switch op.Kind {
	case core.KindRevision:
		var r core.Revision
		r, known = state.Revisions.Decode(op)
		r.Spec = redact.Spec(r.Spec, schema)
		value = r
	case core.KindRoute:
		var r core.Route
		r, known = state.Routes.Decode(op)
		attributes, _ := schema(core.DriverTraffic, r.Spec.Driver)
		r.Spec.Config = redact.Values(r.Spec.Config, attributes)
		value = r
	case core.KindConfig:
		var c core.Config
		c, known = state.Configs.Decode(op)
		value = map[string]any{"name": c.Name, "digest": c.Digest, "bytes": len(c.Data)}
	case core.KindToken:
		var t core.Token
		t, known = state.Tokens.Decode(op)
		t.Secret = ""
		value = t
	case core.KindJoinToken:
		var t core.JoinToken
		t, known = state.JoinTokens.Decode(op)
		t.Secret = ""
		value = t
	default:
		return removeSecrets(op.Value)
	}
	if !known {
		return nil
	}
	return removeSecrets(encode(value))
}

// removeSecrets removes the output of instances, and everything that looks like a secret.
func removeSecrets(data []byte) json.RawMessage {
	out := secretPatterns.Bytes(core.WithoutOutput(data))
	if len(out) == 0 || !json.Valid(out) {
		return nil
	}
	return out
}

// encode returns v as JSON in one line; nil if it cannot be encoded.
func encode(v any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(v) != nil {
		return nil
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// Short returns the record without the values of its writes.
func (r Record) Short() Record {
	r.Shortened = true
	r.Writes = slices.Clone(r.Writes)
	for i := range r.Writes {
		r.Writes[i].Value = nil
	}
	return r
}

// encodeWithin returns the record as JSON of at most maxBytes. If it is too long, it leaves out the values, then some
// of the writes, and then the services and the reason.
func (r Record) encodeWithin(maxBytes int) []byte {
	data := encode(r)
	if len(data) <= maxBytes {
		return data
	}
	r = r.Short()
	for data = encode(r); len(data) > maxBytes && len(r.Writes) > 0; data = encode(r) {
		r.Writes = r.Writes[:len(r.Writes)/2]
	}
	if len(data) > maxBytes {
		r.Services, r.Reason = nil, ""
		data = encode(r)
	}
	return data
}

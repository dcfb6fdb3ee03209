// Package visibility removes from answers and events what a role may not see: the output of instances, and the author
// and the reason of a change, which are part of the audit log.
//
// Stored objects have authors in fields and in sentences. The package finds them by their form in any JSON, so that new
// fields are hidden, too.
package visibility

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

// JSON removes what the caller's role may not see from an answer or an object.
func JSON(caller route.Reader, data []byte) []byte {
	if !caller.SeesOutput() {
		data = core.WithoutOutput(data)
	}
	if !caller.SeesPast() && caller.Role != "" { // a caller without a role gets only its own sign-in
		data = WithoutAuthors(data, caller.Principal)
	}
	return data
}

// Notice removes what the caller's role may not see from an event.
func Notice(caller route.Reader, n core.Notice) core.Notice {
	if !caller.SeesPast() {
		n.By, n.Message = "", hideAuthorsInText(n.Message, caller.Principal)
	}
	if !caller.SeesOutput() {
		n.Message = core.WithoutExcerpts(n.Message)
	}
	return n
}

// hidden replaces an author, a reason or a command line.
const hidden = "(hidden)"

// principalPattern matches the principal of a user or a source in a sentence, without punctuation after it. The name of
// a user of an identity provider may have spaces. Principals of instar's own loops have no prefix.
const principalPattern = `(?:(?:local|token|cert|source):[^\s,]*[^\s,.:;)]|sso:(?:[^,.:;)]|[,.:;)]\S)+|anonymous\b)`

var (
	// mayHaveAuthor matches all JSON that WithoutAuthors changes.
	mayHaveAuthor = regexp.MustCompile(`(?:local|token|cert|source|sso):|anonymous|"reason"`)
	principalRE   = regexp.MustCompile(`^(?:(?:local|token|cert|source|sso):|anonymous$)`)
	// authorsRE matches "by token:ann, token:bob", and a reason after a colon, which has no end.
	authorsRE = regexp.MustCompile(`(?s)\b(by (?:order of )?)(` + principalPattern + `)((?:, ` +
		principalPattern + `)*)(: .*)?`)
)

// declaredFields have the words of a declaration or the output of an instance. They only look like authors.
var declaredFields = []string{"spec", "env", "config", "labels", "diff", "changes", "logs", "lines", "hcl"}

// WithoutAuthors hides who has made changes and why, and the command lines of sessions. The caller's own changes stay.
func WithoutAuthors(data []byte, caller string) []byte {
	if !mayHaveAuthor.Match(data) {
		return data
	}
	var v any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&v) != nil {
		return nil
	}
	out, err := json.Marshal(hideAuthors(v, caller))
	if err != nil {
		return nil
	}
	return out
}

func hideAuthors(v any, caller string) any {
	switch v := v.(type) {
	case string:
		return hideAuthorsInText(v, caller)
	case []any:
		for i := range v {
			v[i] = hideAuthors(v[i], caller)
		}
	case map[string]any:
		hideOverride(v, caller)
		hideAuthorFields(v, caller)
		for name, inner := range v {
			if !slices.Contains(declaredFields, name) {
				v[name] = hideAuthors(inner, caller)
			}
		}
	}
	return v
}

// hideAuthorFields hides the fields of one object that have another principal than the caller, with the reason beside
// them.
func hideAuthorFields(object map[string]any, caller string) {
	// a member has the reason of its removal, but not the author
	isByOther := object["role"] != nil && object["address"] != nil
	for name, value := range object {
		text, _ := value.(string)
		isAuthor := strings.HasSuffix(name, "by") || name == "author" || name == "paused"
		if isAuthor && text != caller && principalRE.MatchString(text) {
			object[name], isByOther = hidden, true
		}
	}
	if !isByOther {
		return
	}
	if reason, _ := object["reason"].(string); reason != "" {
		object["reason"] = hidden
	}
	if isSession, _ := object["terminal"].(bool); isSession {
		object["command"] = []any{hidden}
	}
	if exec, isExec := object["exec"].(map[string]any); isExec {
		exec["command"] = []any{hidden}
	}
}

// hideOverride hides "PRINCIPAL: REASON" of an override in a decision of automatic scaling, which repeats it in its
// text.
func hideOverride(decision map[string]any, caller string) {
	limits, _ := decision["limits"].([]any)
	for _, one := range limits {
		limit, _ := one.(map[string]any)
		note, _ := limit["note"].(string)
		if limit["by"] != string(core.BoundOverride) || note == "" || note == caller || strings.HasPrefix(note, caller+": ") {
			continue
		}
		limit["note"] = hidden
		if text, ok := decision["text"].(string); ok {
			decision["text"] = strings.ReplaceAll(text, note, hidden)
		}
	}
}

// hideAuthorsInText hides them in a sentence such as "rejected by token:ann: too risky".
func hideAuthorsInText(text, caller string) string {
	if !strings.Contains(text, "by ") {
		return text
	}
	return authorsRE.ReplaceAllStringFunc(text, func(found string) string {
		parts := authorsRE.FindStringSubmatch(found)
		if parts[2] == caller && parts[3] == "" {
			return found
		}
		return parts[1] + hidden
	})
}

// RecordWithoutAuthors returns a copy of a record from which events can be made for a caller that may not read the
// audit log.
func RecordWithoutAuthors(rec *core.Record, caller string) *core.Record {
	out := *rec
	out.Txn.Ops = slices.Clone(rec.Txn.Ops)
	if out.Txn.Meta.Principal != caller {
		out.Txn.Meta.Reason = ""
	}
	for i := range out.Txn.Ops {
		op := &out.Txn.Ops[i]
		op.Value = WithoutAuthors(op.Value, caller)
		if op.Kind == core.KindRefusal {
			op.ID = op.ID[:max(0, strings.LastIndex(op.ID, "/"))] // it ends with the author
		}
	}
	return &out
}

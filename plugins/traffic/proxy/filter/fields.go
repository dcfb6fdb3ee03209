package filter

import (
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/trusted"
)

func field(name, value string) http1.Field {
	return http1.Field{Name: []byte(name), Value: []byte(value)}
}

// valueOf returns the values of the fields with a name, which is in lower case, as one list.
func valueOf(fields []http1.Field, name string) string {
	var values []string
	for _, f := range fields {
		if http1.EqualFold(f.Name, name) {
			values = append(values, string(f.Value))
		}
	}
	return strings.Join(values, ", ")
}

// replacement replaces headers. It removes all their spellings, because many frameworks read X_User as X-User.
type replacement struct {
	removed []string // as trusted.IsSpelling wants them
	added   []http1.Field
}

// newReplacement makes fields of a kind. An empty value only removes a header.
func newReplacement(headers map[string]string, kind http1.Kind) (r replacement) {
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		r.removed = append(r.removed, strings.ReplaceAll(strings.ToLower(name), "_", "-"))
		if headers[name] != "" || kind == http1.KindDeclared {
			r.added = append(r.added, http1.Field{Name: []byte(name), Value: []byte(headers[name]), Kind: kind})
		}
	}
	return r
}

// apply returns a changed copy of fields.
func (r replacement) apply(fields []http1.Field) []http1.Field {
	kept := make([]http1.Field, 0, len(fields)+len(r.added))
	for _, f := range fields {
		if !slices.ContainsFunc(r.removed, func(name string) bool { return trusted.IsSpelling(f.Name, name) }) {
			kept = append(kept, f)
		}
	}
	return append(kept, r.added...)
}

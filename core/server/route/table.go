package route

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
)

// Table has the routes of a server, each with a complete declaration.
type Table struct {
	byPath  map[string]*Route
	shownBy map[core.Kind]*Operation
}

// NewTable checks routes. Its error names each operation whose declaration lacks something or contradicts itself.
func NewTable(routes []Route) (*Table, error) {
	t := &Table{byPath: map[string]*Route{}, shownBy: map[core.Kind]*Operation{}}
	ids := map[string]bool{}
	var errs []error
	for i := range routes {
		r := &routes[i]
		fault := r.fault()
		if ids[r.ID] || t.byPath[r.Path] != nil {
			fault = "its id or its path is declared twice"
		}
		ids[r.ID], t.byPath[r.Path] = true, r
		for _, kind := range r.Shows {
			if other := t.shownBy[kind]; other != nil {
				fault = fmt.Sprintf("%s shows the kind %s, too", other.ID, kind)
			}
			t.shownBy[kind] = &r.Operation
		}
		if fault != "" {
			errs = append(errs, fmt.Errorf("operation %q (%s): %s", r.ID, r.Path, fault))
		}
	}
	return t, errors.Join(errs...)
}

// fault returns what is wrong with the declaration of a route; empty: nothing.
func (r *Route) fault() string {
	kind, hasVerb := r.Scope.kind, r.Verb != "" && r.Verb != NoRecord
	switch {
	case r.ID == "" || r.Summary == "" || !strings.Contains(r.Path, " /") || r.register == nil:
		return "it needs an ID, a Summary, a Path with its method, and a handler"
	case !r.Roles.public && len(r.Roles.roles) == 0:
		return "it has no Roles"
	case kind == 0:
		return "it has no Scope"
	case r.Roles.public && kind != noService:
		return "a public operation must have the scope NoService"
	case strings.Contains(r.Path, "{service}") != (kind == pathService):
		return "a path with {service} needs the scope PathService, and that scope needs such a path"
	case (kind == eachItem || kind == pathObject) && !r.onlyReads():
		return "its scope checks only reads, but its roles are those of a change"
	case r.isGet() && r.Verb != "":
		return "a GET must not have a Verb"
	case !r.isGet() && r.Verb == "":
		return "it needs a Verb, or NoRecord"
	case hasVerb != r.writes:
		return "an operation with a verb needs route.Write, and route.Write needs a verb"
	}
	return ""
}

// Find returns the route with a pattern of http.ServeMux; nil: there is none.
func (t *Table) Find(pattern string) *Route { return t.byPath[pattern] }

// auditLog stands for the operation that shows the kinds which no other one shows.
var auditLog = &Operation{ID: "list-records", Roles: LogReaders, Scope: WholeCluster}

// operationOf returns the operation whose callers may see the stored objects of a kind.
func (t *Table) operationOf(kind core.Kind) *Operation {
	if o := t.shownBy[kind]; o != nil {
		return o
	}
	return auditLog
}

// StoredObject is an object as the log has it.
type StoredObject struct {
	ID     string          `json:"id"`
	Object json.RawMessage `json:"object"`
}

// CheckKind refuses a caller whose role may not see the stored objects of a kind.
func (r Reader) CheckKind(kind core.Kind) error {
	shownBy := r.request.Table.operationOf(kind)
	return shownBy.Roles.Check(r.Caller, shownBy.ID)
}

// ReadsKind reports whether the caller's role may see the stored objects of a kind.
func (r Reader) ReadsKind(kind core.Kind) bool {
	return r.request.Table.operationOf(kind).Roles.Allows(r.Role)
}

// ReadsStored reports whether an object as the log has it is within the limit of the caller's token.
func (r Reader) ReadsStored(kind core.Kind, id string, value []byte) bool {
	switch scope := r.request.Table.operationOf(kind).Scope.kind; {
	case !r.LimitReads, scope == noService, kind == core.KindPolicy:
		return true
	case scope == wholeCluster:
		return false
	case kind == core.KindService:
		return r.MayRead(id)
	case kind == core.KindRouteStatus:
		var status core.RouteStatus
		return json.Unmarshal(value, &status) == nil && r.ReadsRoute(status.Route)
	}
	return r.MayRead(serviceField(value))
}

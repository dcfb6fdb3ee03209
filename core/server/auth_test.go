package server_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/e2e/lib/generated"
)

// operations are the ids of all operations of the OpenAPI document.
func operations(t *testing.T) map[string]string {
	t.Helper()
	data, err := server.OpenAPI(declared)
	if err != nil {
		t.Fatal(err)
	}
	var document struct {
		Paths map[string]map[string]struct {
			ID string `json:"operationId"`
		} `json:"paths"`
	}
	if err := json.Unmarshal(data, &document); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for path, methods := range document.Paths {
		for method, operation := range methods {
			out[operation.ID] = method + " " + path
		}
	}
	return out
}

// declared has the routes of all operations, without the parts that their handlers call.
var declared = features.Routes(features.API{})

// allows reports whether a role is sufficient for an operation.
func allows(id string, role core.AccessRole) bool {
	return slices.ContainsFunc(declared, func(r route.Route) bool { return r.ID == id && r.Roles.Allows(role) })
}

// Every operation of the document has a declaration, with its roles and its scope.
func TestEveryOperationIsDeclared(t *testing.T) {
	table, err := route.NewTable(declared)
	if err != nil {
		t.Fatal(err)
	}
	all := operations(t)
	if len(all) < 30 {
		t.Fatalf("the document has %d operations only", len(all))
	}
	for id, where := range all {
		method, path, _ := strings.Cut(where, " ")
		if r := table.Find(strings.ToUpper(method) + " " + path); r == nil || r.ID != id {
			t.Errorf("%s (%s) has no route", id, where)
		}
	}
}

// grants are the rights to a part of a request or an answer, for the table. Each has a test. A grant without roles is
// for administrators at a node's socket only.
var grants = []struct {
	what  string
	roles route.Roles
}{
	{"the output of instances, in all answers: last lines before a crash, quotes in messages", route.OutputReaders},
	{
		"who else has changed something and why, and the command lines of their `instar run`; earlier versions of " +
			"objects, by at= and in streams", route.LogReaders,
	},
	{
		"exceptions from policies, with a token that has the permission `policy-exceptions`; a deployer's: for its services",
		route.Everyone,
	},
	{
		"decisions about vulnerabilities, with a token that has the permission `vulnerability-triage`; a deployer's: " +
			"for its services", route.Everyone,
	},
	{
		"commands in fresh instances (`instar run`), with a token that has the permission `sessions`; a deployer's: " +
			"in those of its services", route.Everyone,
	},
	{
		"commands in serving containers (`instar exec`), with a token that has the permission `exec`; a deployer's: " +
			"in those of its services", route.Everyone,
	},
	{"certificate files in a route that no revision of the service has used before", route.Operators},
	{"files of a node that not every user there can read, as artifacts, without artifact_sources", route.Roles{}},
}

// accessTable is the table as docs/operation/security.md has it: operations with the same roles in one row.
func accessTable() string {
	order := []core.AccessRole{
		core.AccessAdmin, core.AccessOperator, core.AccessDeployer, core.AccessAuditor, core.AccessViewer,
	}
	row := func(roles route.Roles) string {
		cells := " ✓ |" // at the socket
		for _, role := range order {
			cells += map[bool]string{true: " ✓ |", false: "   |"}[roles.Allows(role)]
		}
		return cells + map[bool]string{true: " ✓ |", false: "   |"}[roles.IsPublic()]
	}
	rows := map[string][]string{}
	for _, r := range declared {
		cells := row(r.Roles)
		rows[cells] = append(rows[cells], "`"+r.ID+"`")
	}
	var lines []string
	for cells, operations := range rows {
		slices.Sort(operations)
		lines = append(lines, cells+" "+strings.Join(operations, ", ")+" |")
	}
	slices.Sort(lines)
	slices.Reverse(lines)
	for _, g := range grants {
		lines = append(lines, row(g.roles)+" "+g.what+" |")
	}
	return "| at the socket | admin | operator | deployer | auditor | viewer | no token | what |\n" +
		"|---|---|---|---|---|---|---|---|\n|" +
		strings.Join(lines, "\n|") + "\n"
}

func TestAccessTableIsDocumented(t *testing.T) {
	generated.Section(t, "../../docs/operation/security.md", accessTable())
}

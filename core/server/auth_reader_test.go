package server_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/state"
)

// reads returns the paths of all reads that a deployer may make about a service, except for the endless watch.
func reads(t *testing.T, service string) []string {
	t.Helper()
	var paths []string
	for id, where := range operations(t) {
		path, isRead := strings.CutPrefix(where, "get ")
		if isRead && allows(id, core.AccessDeployer) && !slices.Contains([]string{"watch", "events", "list-objects"}, id) {
			paths = append(paths, pathFor(path, service))
		}
	}
	for _, kind := range state.Kinds() {
		paths = append(paths, "/v1/objects?kind="+string(kind))
	}
	return append(paths, "/v1/events?from_start=true&end=true", "/v1/services?limit=1", "/v1/instances?service="+service,
		"/v1/services/"+service+"?at=2", "/v1/objects?kind=revision&at=5", "/v1/metrics/query?query=up", "/v1/audit/records",
		"/v1/bills/"+string(core.DigestBytes([]byte(service))))
}

func TestLimitedReadsHaveNothingOfOtherServices(t *testing.T) {
	f := newTeams(t)
	unlimited, shown := f.token("old", core.AccessDeployer, false, "blog*"), 0
	limited := []string{f.token("a", core.AccessDeployer, true, "blog*"), f.token("b", core.AccessViewer, true, "blog")}
	for _, path := range reads(t, "bank") {
		if status, body := f.send(unlimited, http.MethodGet, path, ""); status == http.StatusOK &&
			strings.Contains(body, "bank") {
			shown++
		}
		for _, token := range limited {
			status, body := f.send(token, http.MethodGet, path, "")
			if status == http.StatusOK && strings.Contains(body, "bank") ||
				status != http.StatusForbidden && strings.Contains(path, "bank") {
				t.Errorf("%s: status %d, %s", path, status, body)
			}
		}
	}
	if shown < 50 {
		t.Errorf("only %d answers show the bank to a token without the limit", shown)
	}
	for _, path := range []string{"/metrics", "/v1/metrics/query?query=up", "/v1/rebalance"} {
		if status, body := f.send(limited[0], http.MethodGet, path, ""); status != http.StatusForbidden {
			t.Errorf("%s: status %d, %s", path, status, body)
		}
	}
}

func TestLimitedReadsHaveTheOwnServices(t *testing.T) {
	f := newTeams(t)
	unlimited, limited := f.token("old", core.AccessDeployer, false, "blog*"), f.token("new", core.AccessDeployer,
		true, "blog*")
	aboutAll := []string{"/v1/checkpoints", "/v1/sources", "/v1/sources/blog", "/v1/nodes/n1/drain"}
	for _, path := range reads(t, "blog") {
		status, body := f.send(unlimited, http.MethodGet, path, "")
		if status != http.StatusOK || !strings.Contains(body, "blog") || slices.Contains(aboutAll, path) ||
			strings.HasPrefix(path, "/v1/objects") {
			continue
		}
		if status, body := f.send(limited, http.MethodGet, path, ""); status != http.StatusOK ||
			!strings.Contains(body, "blog") {
			t.Errorf("%s: status %d, %s", path, status, body)
		}
	}
	for path, want := range map[string]string{
		"/v1/status": "service blog serves value 1 of secret blog", "/v1/objects?kind=revision": "blog.tar",
		"/v1/services?limit=1": `"blog"`,
	} {
		if _, body := f.send(limited, http.MethodGet, path, ""); !strings.Contains(body, want) {
			t.Errorf("%s has no %s: %s", path, want, body)
		}
	}
}

func TestLimitedWatch(t *testing.T) {
	f := newTeams(t)
	resp := f.request(f.token("new", core.AccessViewer, true, "blog*"), http.MethodGet, "/v1/watch?from_start=true", "")
	defer func() { _ = resp.Body.Close() }()
	lines, all := bufio.NewScanner(resp.Body), ""
	lines.Scan() // the stream has begun
	f.Put(t, func(tx *state.Tx) { state.Instances.Delete(tx, "bank-a") })
	f.Put(t, func(tx *state.Tx) { state.Instances.Delete(tx, "blog-a") })
	f.Put(t, func(tx *state.Tx) { state.Nodes.Put(tx, "last", core.Node{Format: 1, Name: "last"}) })
	for !strings.Contains(all, `"id":"last"`) && lines.Scan() {
		all += lines.Text() + "\n"
	}
	for text, want := range map[string]bool{
		"bank": false, "blog.tar": true, "blog@n1/local": true, `"id":"blog-a","delete":true`: true,
	} {
		if strings.Contains(all, text) != want {
			t.Errorf("the stream has %s is %v:\n%s", text, !want, all)
		}
	}
}

// A query can select the measurements of any service, and decisions show its result.
func TestLimitedReadsAllowOnlyKnownQueries(t *testing.T) {
	f := newTeams(t)
	scale := func(query string) *core.ScaleSpec {
		target := core.ScaleTarget{Name: "q", Value: 1, Measured: core.Measured{Measure: core.MeasureQuery, Query: query}}
		return &core.ScaleSpec{Min: 1, Max: 2, Targets: []core.ScaleTarget{target}}
	}
	f.Put(t, func(tx *state.Tx) {
		state.Scalings.Put(tx, "blog", core.Scaling{Format: 1, Service: "blog", Spec: *scale("known")})
	})
	analysis := &core.AnalysisSpec{Queries: []core.AnalysisQuery{{Name: "q", Query: "other"}}}
	unlimited, limited := f.token("old", core.AccessDeployer, false, "blog"), f.token("new",
		core.AccessDeployer, true, "blog")
	for _, c := range []struct {
		token    string
		declared core.Declared
		want     int
	}{
		{limited, core.Declared{Scale: scale("known")}, http.StatusOK},
		{limited, core.Declared{Scale: scale("other")}, http.StatusForbidden},
		{limited, core.Declared{Spec: core.Spec{Rollout: core.RolloutSpec{Analysis: analysis}}}, http.StatusForbidden},
		{unlimited, core.Declared{Scale: scale("other")}, http.StatusOK},
	} {
		c.declared.Name = "blog"
		data, err := json.Marshal(map[string]core.Set{"set": {Services: []core.Declared{c.declared}}})
		if err != nil {
			t.Fatal(err)
		}
		if status, body := f.send(c.token, http.MethodPost, "/v1/apply", string(data)); status != c.want {
			t.Errorf("%s: status %d, %s", data, status, body)
		}
	}
}

func TestTokensWithLimitedReadsAreChecked(t *testing.T) {
	f := newTeams(t)
	for _, c := range []struct {
		token client.NewToken
		want  string
	}{
		{client.NewToken{Role: core.AccessAuditor, Services: []string{"blog"}}, "cannot be limited"},
		{client.NewToken{Role: core.AccessViewer}, "needs services"},
		{client.NewToken{Role: core.AccessViewer, Services: []string{"blog"}}, "needs stored formats of level"},
	} {
		f.Put(t, func(tx *state.Tx) {
			state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: 1, Level: core.LevelGuards - 1})
		})
		c.token.Name, c.token.LimitReads = "x", true
		if _, err := f.CreateToken(t.Context(), client.Write{}, c.token); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.token, err)
		}
	}
}

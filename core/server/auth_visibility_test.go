package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/deployapi"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// stillLog is the output of an instance that writes one line and then nothing.
type stillLog struct{ deployapi.Output }

func (stillLog) Logs(ctx context.Context, _ string, _ bool, _ int, line func(core.LogLine) error) error {
	if err := line(core.LogLine{Stream: "stdout", Text: "hello"}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// follow begins a stream and returns its lines; the channel is closed when the server has ended it.
func (s *secured) follow(c *http.Client, path, token string) <-chan string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+path, http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := c.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %s", path, resp.Status)
	}
	lines := make(chan string, 1000)
	go func() {
		defer close(lines)
		defer func() { _ = resp.Body.Close() }()
		for scanner := bufio.NewScanner(resp.Body); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	return lines
}

// until reads lines until one has a text; false: the stream has ended before.
func until(t *testing.T, lines <-chan string, text string) bool {
	t.Helper()
	for {
		select {
		case line, open := <-lines:
			if !open || text != "" && strings.Contains(line, text) {
				return open
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("the stream continues, and has no %q", text)
		}
	}
}

// A stream ends when its token is revoked or expires. Streams of other tokens continue.
func TestStreamsEndWithTheToken(t *testing.T) {
	s := newSecured(t)
	s.update(func(tx *state.Tx) {
		state.Instances.Put(tx, "shop-a", core.Instance{Format: 1, ID: "shop-a", Service: "shop", Node: "n1"})
	})
	stays, _ := s.grant("stays", core.AccessAuditor, time.Time{})
	revoked, id := s.grant("revoked", core.AccessAuditor, time.Time{})
	expired, _ := s.grant("expired", core.AccessAuditor, time.Now().Add(time.Hour))
	type stream struct {
		path  string
		lines <-chan string
	}
	streams := map[string][]stream{}
	for _, path := range []string{"/v1/watch", "/v1/events", "/v1/instances/shop-a/logs?follow=true"} {
		for _, token := range []string{stays, revoked, expired} {
			lines := s.follow(s.client(nil), path, token)
			streams[token] = append(streams[token], stream{path, lines})
		}
	}
	s.update(func(tx *state.Tx) { state.Tokens.Delete(tx, id) })
	for _, stream := range streams[revoked] {
		if until(t, stream.lines, "\x00") {
			t.Errorf("%s continues after the token was revoked", stream.path)
		}
	}
	s.ahead.Store(int64(2 * time.Hour))
	for _, stream := range streams[expired] {
		if until(t, stream.lines, "\x00") {
			t.Errorf("%s continues after the token has expired", stream.path)
		}
	}
	s.update(func(tx *state.Tx) { state.Services.Put(tx, "news", core.Service{Format: 1, Name: "news", Count: 1}) })
	for _, stream := range streams[stays][:2] {
		if !until(t, stream.lines, "news") {
			t.Errorf("%s of another token has ended, too", stream.path)
		}
	}
}

// A watch sends each role only the objects that the role can read by other operations.
func TestWatchShowsWhatTheRoleMaySee(t *testing.T) {
	s := newSecured(t)
	put := func(count int) {
		s.update(func(tx *state.Tx) {
			state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: count})
			state.Instances.Put(tx, "shop-a", core.Instance{Format: 1, ID: "shop-a", Service: "shop", Node: "n1"})
			state.InstanceStatuses.Put(tx, "shop-a", core.InstanceStatus{
				Format: 1, ID: "shop-a", Service: "shop", Node: "n1", Phase: core.InstanceFailed,
				Failure: &core.Failure{
					Message: "exited" + core.Excerpt("an \"answer\" with hunter2"), Logs: []string{"password hunter2"},
				},
			})
		})
	}
	put(4711)
	put(4712)
	s.update(func(tx *state.Tx) { state.Services.Put(tx, "former", core.Service{Format: 1, Name: "former"}) })
	s.update(func(tx *state.Tx) { state.Services.Delete(tx, "former") })
	for _, tt := range []struct {
		role          core.AccessRole
		audit, output bool
	}{
		{core.AccessAdmin, true, true},
		{core.AccessAuditor, true, true},
		{core.AccessDeployer, false, true},
		{core.AccessViewer, false, false},
	} {
		token, _ := s.grant("who-"+string(tt.role), tt.role, time.Time{}, "bank")
		lines := s.follow(s.client(nil), "/v1/watch?from_start=true", token)
		var all strings.Builder
		changed := false
		for line := range lines {
			all.WriteString(line + "\n")
			if strings.Contains(line, `"count":4713`) {
				break
			}
			if !changed && strings.Contains(line, `"count":4712`) { // the stream has begun
				changed = true
				put(4713)
			}
		}
		for text, want := range map[string]bool{
			`"count":4712`: true, "exited": true, `"count":4711`: tt.audit, `"principal":"test"`: tt.audit,
			"test.put": tt.audit, "former": tt.audit,
			"hunter2": tt.output, "who-": tt.audit && tt.role != core.AccessOperator,
		} {
			if strings.Contains(all.String(), text) != want {
				t.Errorf("%s: the stream has %s is %v, want %v", tt.role, text, !want, want)
			}
		}
		for _, path := range []string{"/v1/instances", "/v1/instances/shop-a"} {
			a := s.call(s.client(nil), http.MethodGet, path, "Bearer "+token, "")
			if !strings.Contains(a.body, "exited") || strings.Contains(a.body, "hunter2") != tt.output {
				t.Errorf("%s, %s: %s", tt.role, path, a.body)
			}
		}
		a := s.call(s.client(nil), http.MethodGet, "/v1/services/shop?at=1", "Bearer "+token, "")
		if want := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[tt.audit]; a.status != want {
			t.Errorf("%s reads the history: %d, want %d: %s", tt.role, a.status, want, a.body)
		}
		put(4712)
	}
}

// A deployer may use certificate files that the service has used before. No role may use those of the node.
func TestCertificateFiles(t *testing.T) {
	s := newSecured(t)
	key := filepath.Join(s.dataDir, "identity", "node.key")
	link := filepath.Join(t.TempDir(), "key.pem")
	if err := errors.Join(os.Mkdir(filepath.Dir(key), 0o700), os.WriteFile(key, nil, 0o600),
		os.Symlink(key, link)); err != nil {
		t.Fatal(err)
	}
	spec := func(path string) core.Spec {
		certificate := &core.TLS{Certificate: path, Key: path}
		if path == "" {
			certificate.ACME = "ops@example.com"
		}
		return core.Spec{
			Compute: core.Compute{Driver: "process"},
			Routes:  []core.RouteSpec{{Name: "shop", Driver: "proxy", TLS: certificate}},
		}
	}
	s.update(func(tx *state.Tx) {
		state.Revisions.Put(tx, "shop/1", core.Revision{
			Format: 1, Service: "shop", Number: 1, Spec: spec("/etc/ssl/shop.pem"),
		})
		state.Revisions.Put(tx, "bank/1", core.Revision{
			Format: 1, Service: "bank", Number: 1, Spec: spec("/etc/ssl/bank.pem"),
		})
	})
	deployer, _ := s.grant("ci", core.AccessDeployer, time.Time{}, "shop")
	operator, _ := s.grant("ops", core.AccessOperator, time.Time{})
	for path, want := range map[string][2]int{ // for the deployer, for the operator
		"/etc/ssl/shop.pem": {200, 200}, "/etc/ssl/bank.pem": {403, 200}, "/etc/ssl/new.pem": {403, 200},
		"":  {200, 200}, // instar obtains it
		key: {422, 422}, link: {422, 422}, s.dataDir + "/none/../identity/node.key": {422, 422},
	} {
		data, err := json.Marshal(map[string]any{
			"set": core.Set{Services: []core.Declared{{Name: "shop", Count: 1, Spec: spec(path)}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		for i, token := range []string{deployer, operator} {
			for _, operation := range []string{"/v1/plan", "/v1/apply"} {
				if a := s.call(s.client(nil), http.MethodPost, operation, "Bearer "+token, string(data)); a.status != want[i] {
					t.Errorf("%s %s, caller %d: status %d, want %d: %s", operation, path, i, a.status, want[i], a.body)
				}
			}
		}
	}
}

// Every kind of objects is assigned to the operation that shows it, or only to the audit log.
func TestEveryKindIsShownSomewhere(t *testing.T) {
	for _, kind := range state.Kinds() {
		shows := func(r route.Route) bool { return slices.Contains(r.Shows, kind) }
		if !slices.ContainsFunc(declared, shows) && kind != core.KindLineage {
			t.Errorf("no operation has the kind %s in its Shows", kind)
		}
	}
}

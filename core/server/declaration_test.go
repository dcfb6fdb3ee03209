package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/route"
)

// polish is a complete declaration of a write.
var polish = route.Operation{
	ID: "polish", Path: "POST /v1/services/{service}/polish", Summary: "Polish a service",
	Roles: route.Deployers, Scope: route.PathService, Verb: "service.polish",
}

type polishInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		With string `json:"with,omitempty"`
	}
}

// echoMeta answers with the Meta that it gets.
func echoMeta(_ context.Context, meta core.Meta, _ *polishInput) (core.Meta, error) { return meta, nil }

func configOf(routes ...route.Route) server.Config {
	return server.Config{Routes: routes, Now: time.Now, Logger: hclog.NewNullLogger()}
}

func newHandler(t *testing.T, config server.Config) http.Handler {
	t.Helper()
	handler, err := server.New(config)
	if err != nil {
		t.Fatal(err)
	}
	return handler
}

// I12: no server starts with an operation that has forgotten its roles, its scope or its verb.
func TestIncompleteOperationIsRefused(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*route.Operation){
		"it has no Roles":              func(o *route.Operation) { o.Roles = route.Roles{} },
		"it has no Scope":              func(o *route.Operation) { o.Scope = route.Scope{} },
		"it needs a Verb":              func(o *route.Operation) { o.Verb = "" },
		"route.Write needs a verb":     func(o *route.Operation) { o.Verb = route.NoRecord },
		"a GET must not have a Verb":   func(o *route.Operation) { o.Path = "GET /v1/services/{service}/polish" },
		"needs the scope PathService":  func(o *route.Operation) { o.Scope = route.NoService },
		"that scope needs such a path": func(o *route.Operation) { o.Path = "POST /v1/polish" },
		"its scope checks only reads":  func(o *route.Operation) { o.Path, o.Scope = "POST /v1/polish", route.EachItem },
		"a public operation":           func(o *route.Operation) { o.Roles = route.Public },
		"a Path with its method":       func(o *route.Operation) { o.Path = "/v1/services/{service}/polish" },
		"is declared twice":            func(o *route.Operation) { o.ID = "other" },
		"other shows the kind service": func(o *route.Operation) { o.Shows = []core.Kind{core.KindService} },
	} {
		o, other := polish, polish
		other.ID, other.Path, other.Shows = "other", "PUT /v1/{service}", []core.Kind{core.KindService}
		change(&o)
		_, err := server.New(configOf(route.Write(other, echoMeta), route.Write(o, echoMeta)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
	withoutMeta := route.JSON(polish, func(context.Context, *polishInput) (string, error) { return "", nil })
	_, err := server.New(configOf(withoutMeta))
	if err == nil || !strings.Contains(err.Error(), "needs route.Write") {
		t.Errorf("a handler that does not take its verb: %v", err)
	}
}

// The role, the scope, the limit of the body, the verb and the node that answers all follow from the declaration.
func TestDeclarationDecides(t *testing.T) {
	t.Parallel()
	deployer := identity.Caller{Principal: "token:ci", Role: core.AccessDeployer, Services: []string{"blog*"}}
	viewer := identity.Caller{Principal: "token:tv", Role: core.AccessViewer}
	for name, c := range map[string]struct {
		runs          route.Place
		caller        identity.Caller
		service, body string
		status        int
		answer        string
	}{
		"its verb":        {route.OnReceiver, deployer, "blog", "{}", 200, `"service.polish"`},
		"another role":    {route.OnReceiver, viewer, "blog", "{}", 403, "which does not allow polish"},
		"another service": {route.OnReceiver, deployer, "bank", "{}", 403, "may change only blog*"},
		"a large body":    {route.OnReceiver, deployer, "blog", `{"with":"` + strings.Repeat("x", 99) + `"}`, 413, "too"},
		"on the leader":   {route.ByMethod, deployer, "blog", "{}", 200, "from n2"},
	} {
		o := polish
		o.Runs, o.MaxBody = c.runs, 50
		config := configOf(route.Write(o, echoMeta))
		config.Forward = followerOf("n2").Handler
		handler := newHandler(t, config)
		ctx, w := identity.WithCaller(t.Context(), c.caller), httptest.NewRecorder()
		path := "/v1/services/" + c.service + "/polish"
		handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(c.body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.answer) {
			t.Errorf("%s: %d %s, want %d with %q", name, w.Code, w.Body, c.status, c.answer)
		}
	}
}

// followerOf returns the forwarding of a node whose leader answers each request with its name.
func followerOf(leader string) *server.Forwarding {
	return &server.Forwarding{
		Node: "n1", Leader: func() string { return leader },
		Send: func(node string, _ *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			_, _ = w.WriteString("from " + node) // to memory
			return w.Result(), nil
		},
	}
}

// Package server serves instar's HTTP/JSON API. It identifies callers, checks their access, forwards requests to the
// leader and maps errors, all as the routes declare it (package route). It has no handlers of its own. The OpenAPI 3.1
// document at /openapi.json is generated from the routes.
//
// Conventions:
//
//   - Everything is under /v1. Answers are the nouns of package core, unchanged.
//   - Errors are RFC 9457 problems with a stable code, the object and a hint; problem.go has the one
//     mapping from codes to HTTP statuses.
//   - Lists page (limit, cursor) and have the sequence number of their state. Single objects, and
//     lists of stored objects, can be read as of an earlier one with ?at=.
//   - Writes take a Request-Id header; repeating a write with the same id makes it happen once. They
//     answer with the receipt of the record.
//   - /v1/watch streams changes as server-sent events and resumes from a sequence number.
package server

//go:generate go test -run "TestOpenAPIDocument|TestAccessTableIsDocumented|TestReferenceIsCurrent" . -update

import (
	"context"
	"crypto/x509"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Version is the version of the API; it changes only when a client of the old one would break.
const Version = "1"

// Config configures the API of a node.
type Config struct {
	Routes []route.Route
	State  *state.State // has the tokens, and the objects that scopes are about
	// VerifyClient verifies a client certificate and returns the id of its Token object. nil: the node is standalone, and
	// accepts no certificates.
	VerifyClient func(*x509.Certificate) (string, error)
	// NoteUse records a request with a token that expires, so that the status can warn before its end. It may be nil.
	NoteUse func(token string, now time.Time) error
	// RecordDownload is needed by the operations that hand out data.
	RecordDownload route.Recorder
	// CatchUp returns when State has everything that was committed before the call. nil: it always has.
	CatchUp func(context.Context) error
	// Forward wraps the handlers after the check of the role, and forwards requests to the leader. nil: the node is
	// standalone, and answers all requests.
	Forward  func(http.Handler) http.Handler
	Observer Observer // nil: another member has counted the requests
	Now      func() time.Time
	Logger   hclog.Logger
}

// SetupConfig configures the API of a node that is not a member of a cluster yet.
type SetupConfig struct {
	Routes  []route.Route
	Node    string
	Waiting func() string // what the node waits for
	Logger  hclog.Logger
}

type server struct {
	Config
	setupOf  string // the name of the node, while it has no State
	table    *route.Table
	mux      *http.ServeMux
	refusals *ratelimit.Limiter
	catchUps *ratelimit.Limiter
}

// New makes the handler of the whole API. It identifies callers by the token or client certificate of a request, or by
// the caller that the listener has put into its context (identity.WithCaller). It refuses incomplete routes.
func New(config Config) (http.Handler, error) {
	s, err := newServer(config)
	if err != nil {
		return nil, err
	}
	s.serveDocument()
	s.mux.HandleFunc("/", unknownPath)
	if config.Forward == nil {
		return s.access(ignoreConsistent(s.mux)), nil
	}
	return s.access(config.Forward(s.mux)), nil
}

// NewSetup makes the API of a node that has no state yet.
func NewSetup(config SetupConfig) (http.Handler, error) {
	s, err := newServer(Config{Routes: config.Routes, Now: time.Now, Logger: config.Logger})
	if err != nil {
		return nil, err
	}
	s.setupOf = config.Node
	s.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		err := core.Errorf(core.CodeUnavailable, "node %s is not ready: it waits for %s", config.Node, config.Waiting())
		writeError(w, err)
	})
	return s.access(s.mux), nil
}

// OpenAPI returns the document of routes as JSON, without a running daemon.
func OpenAPI(routes []route.Route) ([]byte, error) {
	s, err := newServer(Config{Routes: routes, Now: time.Now, Logger: hclog.NewNullLogger()})
	if err != nil {
		return nil, err
	}
	return s.register(http.NewServeMux(), routes).OpenAPI().MarshalJSON()
}

func newServer(config Config) (*server, error) {
	table, err := route.NewTable(config.Routes)
	if err != nil {
		return nil, err
	}
	useProblems()
	s := &server{Config: config, table: table, mux: http.NewServeMux()}
	s.Logger = config.Logger.Named("api")
	s.refusals = ratelimit.New(refusalsPerSecond, refusalBurst, s.Now)
	s.catchUps = ratelimit.New(refusalsPerSecond, refusalBurst, s.Now)
	for i := range config.Routes {
		s.mux.Handle(config.Routes[i].Path, s.onDemand(config.Routes[i:i+1]))
	}
	return s, nil
}

func humaConfig() huma.Config {
	c := huma.DefaultConfig("instar", Version)
	c.CreateHooks = nil // answers are the types of core, without $schema members
	c.Transformers = append(c.Transformers, hideRestricted)
	c.DocsPath, c.SchemasPath = "", ""
	c.Components.Schemas = huma.NewMapRegistry("#/components/schemas/", schemaName)
	c.Info.Description = "The API of instard. Errors are RFC 9457 problems."
	return c
}

// schemaName returns different names in the OpenAPI document for types with the same name in core and in audit.
func schemaName(t reflect.Type, hint string) string {
	name := huma.DefaultSchemaNamer(t, hint)
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if strings.HasSuffix(t.PkgPath(), "/core/audit") {
		return "Audit" + name
	}
	if t == reflect.TypeFor[core.Checkpoint]() {
		return "StateCheckpoint" // Checkpoint is the signed tree head
	}
	return name
}

// ignoreConsistent removes the parameter consistent, for a standalone node: all its reads are consistent. On members of
// a cluster, Forwarding handles the parameter.
func ignoreConsistent(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if query := r.URL.Query(); query.Has("consistent") {
			query.Del("consistent")
			r = r.Clone(r.Context())
			r.URL.RawQuery = query.Encode()
		}
		next.ServeHTTP(w, r)
	})
}

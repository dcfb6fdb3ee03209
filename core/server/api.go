// Package server serves instar's HTTP/JSON API: handlers around the typed state, the audit log and the
// operator's verbs. The OpenAPI 3.1 document at /openapi.json is generated from the handlers (huma).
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

//go:generate go test -run "TestOpenAPIDocument|TestAccessTableIsDocumented" . -update

import (
	"context"
	"crypto/x509"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Version is the version of the API; it changes only when a client of the old one would break.
const Version = "1"

// maxBody is the maximum size of a request's body in bytes: the largest set, with the additional fields of the client.
const maxBody = spec.MaxDeclaredBytes + 1<<20

// bodyTime is the timeout of a body: enough for the largest one over a slow line.
const bodyTime = 2 * time.Minute

// Store has the store's methods that the API needs in addition to the typed state: earlier versions and the audit log.
type Store interface {
	core.Reader
	core.Feed
	core.Log
}

// Operations are the commands of operators.
type Operations interface {
	// Plan gets the principal and the reason of the later Apply, because policies may use them.
	Plan(ctx context.Context, meta core.Meta, set core.Set) (core.Plan, error)
	Apply(ctx context.Context, meta core.Meta, set core.Set, expect map[string]uint64) (core.Applied, error)
	Rollback(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error)
	Scale(ctx context.Context, meta core.Meta, service string, count int) (core.Applied, error)
	Delete(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	Abort(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	PauseRollout(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	ResumeRollout(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	PromoteRollout(ctx context.Context, meta core.Meta, rollout string, full bool) (core.Applied, error)
	ApproveRollout(ctx context.Context, meta core.Meta, rollout string, reject bool) (core.Applied, error)
	ReplaceInstance(ctx context.Context, meta core.Meta, instance string) (core.Applied, error)
	Restart(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	DrainNode(ctx context.Context, meta core.Meta, node string, undo bool) (core.Applied, error)
	InterruptNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error)
	RemoveUnknownNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error)
	Rebalancer
	Tasks
	Secrets
}

// Volumes rolls back a service with its data.
type Volumes interface {
	RollbackWithData(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error)
}

// LogSource reads the output of instances.
type LogSource interface {
	// Logs calls line for each line, oldest first. With follow it continues until ctx ends or the instance is gone. tail limits the number
	// of existing lines; 0: all.
	Logs(ctx context.Context, instance string, follow bool, tail int, line func(core.LogLine) error) error
}

// EndedSource reads the last lines of instances that were destroyed.
type EndedSource interface {
	// Ended returns those of the service's instances that have ended last, or those of one instance.
	Ended(ctx context.Context, service, instance string) core.EndedOutputs
}

// Config configures an API. State, Store and Operations are required.
type Config struct {
	Routes     []route.Route
	Drained    func(*state.View, string) (core.DrainView, error) // the progress of a node's drain; nil: nodes cannot be drained
	State      *state.State
	Store      Store
	Operations Operations
	Volumes    Volumes
	Logs       LogSource
	Ended      EndedSource    // nil: no output is kept
	Terminals  TerminalSource // nil: no sessions
	// Observe reads a route from this node's data planes; nil: there are none.
	Observe func(ctx context.Context, route core.Route) []core.RouteObservation
	// Interim returns the measurements so far of a rollout's analysis; nil: not known here.
	Interim func(ctx context.Context, rollout string) (core.Verdict, error)
	// Load returns the measurements of all nodes after from and up to to; services nil: all services. nil: there are no measurements.
	Load       func(ctx context.Context, services []string, from, to time.Time) (measure.Load, error)
	Unread     func(context.Context) []core.Risk // services with metrics that cannot be read; nil: none
	Membership Membership                        // nil: this node is standalone
	SSO        IdentityProvider                  // nil: there is no single sign-on
	SecretKeys SecretKeys                        // nil: there are none
	Ready      func() string                     // what the replica waits for; empty: it is current; nil: always ready
	// VerifyClient verifies a client certificate and returns the id of its Token object; nil: certificates are not accepted. See
	// credentials.Store.VerifyClient.
	VerifyClient func(*x509.Certificate) (string, error)
	// SignClient signs a client certificate for a Token object; nil: this node cannot.
	SignClient func(ctx context.Context, csr []byte, token string, lifetime time.Duration) (pem string, expires time.Time, err error)
	// Forward wraps the handlers, after authentication and authorization, and forwards requests to the leader. nil: this node answers
	// all requests.
	Forward  func(http.Handler) http.Handler
	Observer Observer                                     // nil: requests are not counted
	Debug    func(ctx context.Context, w io.Writer) error // writes the diagnostics bundle; nil: there is none
	Metrics  http.Handler                                 // answers /metrics; nil: there are none
	// Query asks the cluster's metrics targets; nil: there are none.
	Query   func(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error)
	Now     func() time.Time                 // nil: time.Now
	Steady  func() time.Time                 // the clock of schedules and deadlines; nil: Now
	Leader  func() string                    // the leader's node name, or empty
	Heard   func() time.Time                 // when this node last had a leader; nil: there always is one
	Waiting func(*state.View, string) string // what a service waits for; may be nil
	Node    string
	Version string        // of instard
	Origin  func() string // name/cluster-id/generation of the log, which a restore changes
	Logger  hclog.Logger
}

type server struct {
	Config
	log      hclog.Logger
	table    *route.Table
	refusals *ratelimit.Limiter
	creating sync.Mutex // held while a token is created
	movable  movable
	sessions sync.Map // the open sessions of this node: chan core.TerminalInput, by TaskRunID
}

// Principal returns the caller's principal, for the audit log.
func (s *server) Principal(ctx context.Context) string { return identity.Principal(ctx) }

// New makes the handler of the whole API. It identifies callers by the token or client certificate of a request, or by the caller that the
// listener has put into its context (identity.WithCaller).
func New(config Config) http.Handler {
	s, mux, api := build(config)
	next := ignoreConsistent(mux)
	if config.Forward != nil {
		next = config.Forward(mux)
	}
	return limit(s.access(mux, next, patterns(api)))
}

// ignoreConsistent removes the parameter consistent, for a standalone node: all its reads are consistent. On members of a cluster,
// Forwarding handles the parameter.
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

// OpenAPI returns the generated document as JSON, without a running daemon.
func OpenAPI(routes []route.Route) ([]byte, error) {
	_, _, api := build(Config{Version: Version, Routes: routes})
	return api.OpenAPI().MarshalJSON()
}

func build(config Config) (*server, *http.ServeMux, huma.API) {
	s := newServer(config)
	mux := http.NewServeMux()
	c := huma.DefaultConfig("instar", Version)
	c.CreateHooks = nil // answers are the types of core, without $schema members
	c.Transformers = append(c.Transformers, hideRestricted)
	c.DocsPath, c.SchemasPath = "", ""
	c.Components.Schemas = huma.NewMapRegistry("#/components/schemas/", schemaName)
	c.RejectUnknownQueryParameters = true
	c.Info.Description = "The API of instard. Errors are RFC 9457 problems."
	useProblems()
	mux.HandleFunc("/", s.unknownPath)
	api := humago.New(mux, c)
	api.UseMiddleware(s.enforceScope) // first: it applies only to later operations, and needs the context of the adapter
	table, err := route.NewTable(config.Routes)
	if err != nil {
		panic(err)
	}
	s.table = table
	for i := range config.Routes {
		config.Routes[i].Register(api, s.problem)
	}
	configureEventStreams(api)
	s.registerApply(api)
	s.registerServices(api)
	s.registerRollouts(api)
	s.registerInstances(api)
	s.registerRoutes(api)
	s.registerLoad(api)
	s.registerNodes(api)
	s.registerDrain(api)
	s.registerRebalance(api)
	s.registerTasks(api)
	s.registerSessions(api)
	s.registerSecrets(api)
	s.registerDrift(api)
	s.registerStatus(api)
	s.registerTokens(api)
	s.registerSingleSignOn(api)
	s.registerCluster(api)
	s.registerCertificates(api)
	s.registerObjects(api)
	s.registerWatch(api)
	s.registerEvents(api)
	s.registerDebug(api)
	s.registerMetrics(api)
	s.registerMetricsQuery(api)
	s.registerProbes(api, func() string { return s.health().Waiting })
	return s, mux, api
}

func newServer(config Config) *server {
	s := &server{Config: withDefaults(config)}
	s.log = s.Logger.Named("api")
	s.refusals = ratelimit.New(refusalsPerSecond, refusalBurst, s.Now)
	return s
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

func withDefaults(c Config) Config {
	if c.Leader == nil {
		c.Leader = func() string { return "" }
	}
	if c.Waiting == nil {
		c.Waiting = func(*state.View, string) string { return "" }
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Drained == nil {
		c.Drained = func(*state.View, string) (core.DrainView, error) {
			return core.DrainView{}, core.Errorf(core.CodeUnsupported, "this API cannot drain nodes")
		}
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// limit limits the size of bodies.
func limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/restore", "/v1/documents": // these read files of any size as a stream
		case signInPath:
			r.Body = http.MaxBytesReader(w, r.Body, maxSignIn)
		default:
			r.Body = http.MaxBytesReader(w, r.Body, bodyLimit(r))
		}
		next.ServeHTTP(w, r)
	})
}

// op describes an operation, with the statuses of all errors.
func op(method, path, id, summary string) huma.Operation {
	return huma.Operation{
		Method: method, Path: path, OperationID: id, Summary: summary, MaxBodyBytes: maxBody, BodyReadTimeout: bodyTime,
		Errors: []int{400, 401, 403, 404, 409, 413, 422, 429, 500, 503},
	}
}

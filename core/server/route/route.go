// Package route declares the operations of the HTTP API. A Route is one Operation with its handler. The server derives
// everything else from it: the OpenAPI document, the checks of role and scope, forwarding, the limits of the body and
// the verb in the log.
//
// The package also has what handlers need: paging, earlier versions, and what the caller may read. It does not import
// the server, so each feature declares its own routes.
package route

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Operation declares an operation of the API. NewTable refuses one that is incomplete.
type Operation struct {
	ID      string // in the OpenAPI document, the access table, metrics and refusals
	Path    string // with the method: "GET /v1/services/{service}"
	Summary string
	Roles   Roles
	Scope   Scope
	// Ensembles means that the service in the path or the query may be an ensemble: the handler works on its members.
	// Without it, such a request is refused with their names.
	Ensembles bool
	// Verb is the verb of the record that the operation writes. Each method but GET needs one, or NoRecord.
	Verb core.Verb
	// HandsOut is the verb of the record that says who has got a file with the cluster's data. See HandOut.
	HandsOut core.Verb
	Runs     Place
	// DuringRecovery lets a write run while a restored cluster waits for the approval of its recovery. Without it, every
	// transaction of the handler is refused then. Set it only if the operation starts and replaces no instance.
	DuringRecovery bool
	// Shows lists the kinds of stored objects that a caller of this operation also sees in streams and in /v1/objects.
	// A kind that no operation shows is visible only to those who may read the audit log.
	Shows []core.Kind
	// MaxBody is the maximum size of the request's body in bytes; 0: the size of the largest set of services.
	MaxBody int64
	Status  int // of a success; 0: 200, or 204 without a body
}

// NoRecord is the Verb of an operation that is not a GET and writes no record, such as a simulation.
const NoRecord core.Verb = "-"

// AnySize is the MaxBody of an operation that reads a file as a stream. Its input embeds FileInput.
const AnySize = -1

const (
	// defaultMaxBody is the size of the largest set, with the additional fields of the client.
	defaultMaxBody = spec.MaxDeclaredBytes + 1<<20
	// bodyTimeout is enough for the largest body over a slow line.
	bodyTimeout = 2 * time.Minute
)

// Place says which node of a cluster answers an operation.
type Place int

const (
	// ByMethod has the receiving node answer a GET, and the leader every other method.
	ByMethod Place = iota
	// OnLeader has the leader answer a GET, too. While there is no leader, the receiving node answers.
	OnLeader
	// OnReceiver has the receiving node answer a write. The client chooses the node by its address.
	OnReceiver
)

// Method returns the HTTP method.
func (o *Operation) Method() string {
	method, _, _ := strings.Cut(o.Path, " ")
	return method
}

// BodyLimit returns the maximum size of a request's body in bytes, or AnySize.
func (o *Operation) BodyLimit() int64 {
	if o.MaxBody == 0 {
		return defaultMaxBody
	}
	return o.MaxBody
}

// describe returns the operation for the OpenAPI document, with the statuses of all errors.
func (o *Operation) describe() huma.Operation {
	method, path, _ := strings.Cut(o.Path, " ")
	out := huma.Operation{
		Method: method, Path: path, OperationID: o.ID, Summary: o.Summary, DefaultStatus: o.Status,
		MaxBodyBytes: o.BodyLimit(), BodyReadTimeout: bodyTimeout,
		Errors: []int{400, 401, 403, 404, 409, 413, 422, 429, 500, 503},
	}
	if o.MaxBody == AnySize {
		file := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
		out.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{"application/octet-stream": file}}
		out.BodyReadTimeout = -1
	}
	return out
}

// Route is an operation with its handler. JSON, Write, Raw, Stream and Events make one.
//
// The input of a handler is a struct with huma's tags. The name of its type is in the OpenAPI document if its field
// Body has an anonymous type. A handler returns errors with a code of package core, and the server maps them.
type Route struct {
	Operation
	writes   bool // the handler gets a core.Meta
	streams  bool
	register func(api huma.API, o huma.Operation)
}

// Register adds the route to an API.
func (r *Route) Register(api huma.API) { r.register(api, r.describe()) }

// IsStream reports whether the duration of a request depends on the client, or on the size of the data.
func (r *Route) IsStream() bool { return r.streams || r.MaxBody == AnySize }

type output[T any] struct{ Body T }

// JSON binds an operation that writes no record to a handler whose result is the body of the response.
func JSON[I, O any](o Operation, handle func(context.Context, *I) (O, error)) Route {
	return Raw(o, func(ctx context.Context, in *I) (*output[O], error) {
		body, err := handle(ctx, in)
		return &output[O]{Body: body}, err
	})
}

// Write binds an operation with a verb to its handler. The handler gets the Meta of the record: the caller and the
// verb, with the reason and the request id if the input embeds WriteInput.
func Write[I, O any](o Operation, handle func(context.Context, core.Meta, *I) (O, error)) Route {
	writer := &state.Writer{DuringRecovery: o.DuringRecovery}
	r := JSON(o, func(ctx context.Context, in *I) (O, error) {
		return handle(state.WithWriter(ctx, writer), metaOf(ctx, o.Verb, in), in)
	})
	r.writes = true
	return r
}

// Raw binds an operation to a handler that returns huma's output: *struct{} for none, or a short *huma.StreamResponse.
func Raw[I, O any](o Operation, handle func(context.Context, *I) (*O, error)) Route {
	return Route{Operation: o, register: func(api huma.API, described huma.Operation) {
		huma.Register(api, described, func(ctx context.Context, in *I) (*O, error) {
			out, err := handle(ctx, in)
			if err != nil {
				return nil, RequestOf(ctx).Problem(ctx, err)
			}
			return out, nil
		})
	}}
}

// Stream binds an operation to a handler whose response may take any time, such as a Download.
func Stream[I any](o Operation, handle func(context.Context, *I) (*huma.StreamResponse, error)) Route {
	r := Raw(o, handle)
	r.streams = true
	return r
}

// Events binds an operation to a handler that sends server-sent events. types has a value for each name of an event.
func Events[I any](o Operation, types map[string]any, handle func(context.Context, *I, sse.Sender)) Route {
	return Route{Operation: o, streams: true, register: func(api huma.API, described huma.Operation) {
		described.Middlewares = huma.Middlewares{delayHeaders}
		sse.Register(api, described, types, handle)
		documentNumericIDs(api.OpenAPI().Paths[described.Path].Get)
	}}
}

// isGet reports whether the method of the operation is GET.
func (o *Operation) isGet() bool { return o.Method() == http.MethodGet }

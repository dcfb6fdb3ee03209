package route

import (
	"context"
	"encoding/base64"
	"io"
	"strings"
	"unicode"

	"github.com/danielgtaylor/huma/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Request is what the server puts into the context of a handler, beside the caller.
type Request struct {
	Operation Operation
	Source    string // the address or the principal, for the limit of refusals
	Table     *Table
	State     *state.State
	Problem   func(ctx context.Context, err error) error // returns the response for an error
	Logger    hclog.Logger
	Record    Recorder
	Reason    string // of a download; a write has it in its input
}

type requestKey struct{}

// WithRequest returns a context with a request.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the request in a context; outside a server it is empty.
func RequestOf(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return &Request{}
}

// ServiceInput names a service.
type ServiceInput struct {
	Service string `path:"service" maxLength:"63"`
}

// WriteInput has the headers of all writes.
type WriteInput struct {
	RequestID string `header:"Request-Id" maxLength:"128" doc:"Makes a repeated write happen once"`
	Reason    string `header:"Instar-Reason" maxLength:"1024" doc:"Reason; stored in the audit log"`

	FullReason string `header:"Instar-Full-Reason" maxLength:"8000" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?$" doc:"A long reason or one with line breaks, in base64; replaces Instar-Reason"`
}

// PlanInput has the headers of a plan: the reason of the later change, because policies may require one.
type PlanInput struct {
	Reason     string `header:"Instar-Reason" maxLength:"1024" doc:"Reason of the later change; policies may require one"`
	FullReason string `header:"Instar-Full-Reason" maxLength:"8000" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?$" doc:"As in writes"`
}

func (in WriteInput) headers() WriteInput { return in }

func (in PlanInput) headers() WriteInput {
	return WriteInput{Reason: in.Reason, FullReason: in.FullReason}
}

// metaOf returns the Meta of a write. input is the handler's.
func metaOf(ctx context.Context, verb core.Verb, input any) core.Meta {
	meta := verb.By(identity.Principal(ctx), "")
	if in, ok := input.(interface{ headers() WriteInput }); ok {
		meta.Reason, meta.RequestID = in.headers().reason(), in.headers().RequestID
	}
	return meta
}

// reason returns the whole reason of a change. Clients send FullReason if the reason does not fit into Reason.
func (in WriteInput) reason() string {
	full, err := base64.StdEncoding.DecodeString(in.FullReason)
	if err != nil || len(full) == 0 { // the pattern of the header has refused invalid base64
		return in.Reason
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return ' '
		}
		return r
	}, string(full))
}

// FileInput has the body of an operation with the MaxBody AnySize.
type FileInput struct{ file io.Reader }

// Resolve implements huma.Resolver.
func (in *FileInput) Resolve(ctx huma.Context) []error {
	in.file = ctx.BodyReader()
	return nil
}

// File returns the body of the request, as a stream.
func (in *FileInput) File() io.Reader { return in.file }

// AtInput selects a version of an object.
type AtInput struct {
	At uint64 `query:"at" doc:"Read as of this sequence number; 0: now"`
}

// Find reads a stored object as of a sequence number; 0: the current version.
func Find[T any](ctx context.Context, table state.Table[T], id string, at uint64) (T, error) {
	st := RequestOf(ctx).State
	if at == 0 {
		return table.Find(st.View(), id)
	}
	return table.At(ctx, st, id, at)
}

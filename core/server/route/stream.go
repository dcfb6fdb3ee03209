package route

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
)

// Download returns a response with the file that write writes. data describes that file for the record of HandOut.
func Download(
	ctx context.Context, data, contentType string, write func(context.Context, io.Writer) error,
) (*huma.StreamResponse, error) {
	if err := HandOut(ctx, data); err != nil {
		return nil, err
	}

	return &huma.StreamResponse{Body: func(response huma.Context) {
		response.SetHeader("Content-Type", contentType)
		response.SetStatus(http.StatusOK)
		ctx := response.Context()
		err := write(ctx, response.BodyWriter())
		if err != nil {
			// The status has already been sent. A broken connection tells the client that the file is incomplete.
			request := RequestOf(ctx)
			request.Logger.Error("a download failed", "operation", request.Operation.ID, "error", err)
			panic(http.ErrAbortHandler)
		}
	}}, nil
}

// Lines returns a response with one JSON object a line. It sends the HTTP status with the first line, so an error
// before that becomes the answer. A later error only ends the stream.
func Lines[T any](write func(ctx context.Context, line func(T) error) error) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(response huma.Context) {
		ctx, hasStarted := response.Context(), false
		start := func() {
			if !hasStarted {
				hasStarted = true
				response.SetHeader("Content-Type", "application/jsonl")
				response.SetStatus(http.StatusOK)
			}
		}
		body := response.BodyWriter()
		encoder := json.NewEncoder(body)
		err := write(ctx, func(line T) error {
			start()
			err := encoder.Encode(line)
			if flusher, ok := body.(http.Flusher); ok {
				flusher.Flush()
			}
			return err
		})
		if hasStarted || err == nil {
			start()
			return
		}
		SendError(response, err)
	}}
}

// SendError answers with an error from within a stream that has sent nothing.
func SendError(response huma.Context, err error) {
	ctx := response.Context()
	if cause := context.Cause(ctx); core.CodeOf(cause) == core.CodeDenied {
		err = cause // the server has ended the stream, because the caller's token is no longer valid
	}
	var problem huma.StatusError
	if !errors.As(RequestOf(ctx).Problem(ctx, err), &problem) {
		problem = huma.Error503ServiceUnavailable(err.Error())
	}
	response.SetHeader("Content-Type", "application/problem+json")
	response.SetStatus(problem.GetStatus())
	_ = json.NewEncoder(response.BodyWriter()).Encode(problem) // fails only if the client has disconnected
}

// documentNumericIDs says that the id of an event is a sequence number. Package sse also allows strings.
func documentNumericIDs(operation *huma.Operation) {
	stream := operation.Responses["200"].Content["text/event-stream"]
	events, _ := stream.Schema.Items.Extensions["oneOf"].([]*huma.Schema)
	for _, event := range events {
		id := event.Properties["id"]
		id.Type, id.OneOf = huma.TypeInteger, nil
	}
}

// delayHeaders is the middleware of operations that send events.
func delayHeaders(ctx huma.Context, next func(huma.Context)) { next(streamContext{ctx}) }

// humaContext is a name under which huma.Context can be embedded, although it has a method Context.
type humaContext = huma.Context

// streamContext sends the headers of a response with the first event. So a client that has the headers misses no later
// change. Package sse would send them before the handler has chosen its position in the log.
type streamContext struct{ humaContext }

// BodyWriter implements huma.Context.
func (c streamContext) BodyWriter() io.Writer {
	body := c.humaContext.BodyWriter()
	if response, ok := body.(http.ResponseWriter); ok {
		return &streamWriter{ResponseWriter: response}
	}
	return body
}

// streamWriter flushes only after the first write.
type streamWriter struct {
	http.ResponseWriter
	hasWritten bool
}

// Write implements io.Writer.
func (w *streamWriter) Write(p []byte) (int, error) {
	w.hasWritten = true
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *streamWriter) Flush() {
	if w.hasWritten {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // the next write reports a broken connection
	}
}

// Unwrap lets package sse set write deadlines.
func (w *streamWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

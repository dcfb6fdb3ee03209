package server

import (
	"io"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
)

// configureEventStreams adapts the operations that send server-sent events. Call it before they are registered.
func configureEventStreams(api huma.API) {
	document := api.OpenAPI()
	document.OnAddOperation = append(document.OnAddOperation, documentNumericIDs)
	api.UseMiddleware(func(ctx huma.Context, next func(huma.Context)) {
		if eventStreamOf(ctx.Operation()) != nil {
			ctx = streamContext{ctx}
		}
		next(ctx)
	})
}

// eventStreamOf returns the description of an operation's events; nil: it sends none.
func eventStreamOf(operation *huma.Operation) *huma.MediaType {
	if response := operation.Responses["200"]; response != nil {
		return response.Content["text/event-stream"]
	}
	return nil
}

// documentNumericIDs says that the id of an event is a sequence number. Package sse also allows strings.
func documentNumericIDs(_ *huma.OpenAPI, operation *huma.Operation) {
	stream := eventStreamOf(operation)
	if stream == nil || stream.Schema == nil || stream.Schema.Items == nil {
		return
	}
	events, _ := stream.Schema.Items.Extensions["oneOf"].([]*huma.Schema)
	for _, event := range events {
		id := event.Properties["id"]
		id.Type, id.OneOf = huma.TypeInteger, nil
	}
}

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

// eventID returns the id of an event at a sequence number. Before the first record, an event has none.
func eventID(seq uint64) string {
	if seq == 0 {
		return ""
	}
	return strconv.FormatUint(seq, 10)
}

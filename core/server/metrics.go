package server

import (
	"net/http"
	"time"

	"github.com/instarhq/instar/core/server/route"
)

// Observer is called for every answered request. It must return immediately.
type Observer interface {
	// Request gets the id of the operation, or "unknown". stream: the duration depended on the client.
	Request(operation string, status int, took time.Duration, stream bool)
}

// observeAnswer wraps a response writer. The returned end reports the answer to the observer.
// r is nil for an unknown path.
func (s *server) observeAnswer(w http.ResponseWriter, r *route.Route) (wrapped http.ResponseWriter, end func()) {
	if s.Observer == nil {
		return w, func() {}
	}
	operation, stream := "unknown", false
	if r != nil {
		operation, stream = r.ID, r.IsStream()
	}
	seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
	began := time.Now()
	return seen, func() { s.Observer.Request(operation, seen.status, time.Since(began), stream) }
}

// statusWriter remembers the status of an answer.
type statusWriter struct {
	http.ResponseWriter
	status int
	sent   bool
}

// WriteHeader implements http.ResponseWriter.
func (w *statusWriter) WriteHeader(status int) {
	if !w.sent && status >= http.StatusOK {
		w.status, w.sent = status, true
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *statusWriter) Write(data []byte) (int, error) {
	w.sent = true
	return w.ResponseWriter.Write(data)
}

// Flush implements http.Flusher.
func (w *statusWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

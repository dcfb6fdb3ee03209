package front

import (
	"net/http"
	"time"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
)

// beginEntry begins the line of the access log. It copies from the request, whose bytes the body may overwrite.
func (x *exchange) beginEntry(from *peer, r *http1.Request) {
	x.entry = &accesslog.Entry{
		Time: x.began.UTC(), Client: from.client(r).String(), Method: string(r.Method), Host: string(r.Host),
		Path: string(r.Path),
	}
}

// noteStatus records the status of the answer, if there is an access log.
func (x *exchange) noteStatus(status int) {
	if x.entry != nil {
		x.entry.Status = status
	}
}

// noteBytes records a part of the answer's body, if there is an access log.
func (x *exchange) noteBytes(n int) {
	if x.entry != nil {
		x.entry.Bytes += int64(n)
	}
}

// endEntry writes the line to a file.
func (x *exchange) endEntry(path string) {
	x.entry.Duration = float64(time.Since(x.began).Microseconds()) / 1000
	if x.entry.Method == http.MethodHead {
		x.entry.Bytes = 0
	}
	x.server.accessLog.Add(path, x.entry)
	x.entry = nil
}

// FlushAccessLog writes the lines that wait.
func (s *Server) FlushAccessLog() { s.accessLog.Flush() }

// loggedWriter records the answer to a request of HTTP/2.
type loggedWriter struct {
	http.ResponseWriter
	x *exchange
}

// WriteHeader implements http.ResponseWriter.
func (w loggedWriter) WriteHeader(status int) {
	w.x.noteStatus(status)
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w loggedWriter) Write(p []byte) (int, error) {
	w.x.noteBytes(len(p))
	return w.ResponseWriter.Write(p)
}

package bounds

import (
	"io"
	"net/http"
	"time"
)

const (
	// stallTimeout is the time in which a client must send the next byte of a body, or read the next part of a response.
	stallTimeout = 30 * time.Second
	// bodyTimeout is the time in which a whole body must arrive.
	bodyTimeout = 5 * time.Minute
)

// LimitTimes ends requests whose body does not arrive or whose response the client does not read. Unlike the timeouts
// of http.Server, it allows a stream that sends nothing for hours. hasLongBody selects the requests whose whole body
// may take any time; nil: none.
func LimitTimes(next http.Handler, hasLongBody func(*http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		if r.ContentLength != 0 && r.Body != nil {
			b := &timedBody{ReadCloser: r.Body, control: control}
			if hasLongBody == nil || !hasLongBody(r) {
				b.end = time.Now().Add(bodyTimeout)
			}
			// This limits the body also if the handler does not read it, because the server then reads the rest.
			_ = control.SetReadDeadline(time.Now().Add(stallTimeout)) // fails only on connections without deadlines
			r.Body = b
		}
		_ = control.SetWriteDeadline(time.Time{})
		// The server writes the rest of its buffers after the handler has returned.
		defer func() { _ = control.SetWriteDeadline(time.Now().Add(stallTimeout)) }()
		next.ServeHTTP(&timedWriter{ResponseWriter: w, control: control}, r)
	})
}

// timedBody renews the read deadline with every read, and removes it at the end of the body: while the handler works,
// the server continues to read, to notice when the client disconnects.
type timedBody struct {
	io.ReadCloser
	control *http.ResponseController
	end     time.Time // when the whole body must have arrived; zero: any time
}

func (b *timedBody) Read(p []byte) (int, error) {
	deadline := time.Now().Add(stallTimeout)
	if !b.end.IsZero() && b.end.Before(deadline) {
		deadline = b.end
	}
	_ = b.control.SetReadDeadline(deadline) // see LimitTimes
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF { // io.Reader promises the bare error; after other errors the deadline must stay
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

// timedWriter sets a deadline for each write. Between writes there is none: in HTTP/2 it would end the stream.
type timedWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w *timedWriter) Write(p []byte) (int, error) {
	_ = w.control.SetWriteDeadline(time.Now().Add(stallTimeout)) // see LimitTimes
	n, err := w.ResponseWriter.Write(p)
	_ = w.control.SetWriteDeadline(time.Time{})
	return n, err
}

// FlushError implements the flusher that http.ResponseController looks for.
func (w *timedWriter) FlushError() error {
	_ = w.control.SetWriteDeadline(time.Now().Add(stallTimeout)) // see LimitTimes
	err := w.control.Flush()
	_ = w.control.SetWriteDeadline(time.Time{})
	return err
}

// Flush implements http.Flusher.
func (w *timedWriter) Flush() { _ = w.FlushError() } // the next write reports the same error

// Unwrap gives http.ResponseController access to the server's own writer.
func (w *timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

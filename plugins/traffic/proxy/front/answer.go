package front

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// response is an answer that no endpoint has given.
type response interface {
	summary() (status, size int)
	append(dst []byte, headRequest, end bool) []byte
	write(w http.ResponseWriter)
}

// answer is a response of the proxy itself. The text says what happened, without details of the instances.
type answer struct {
	status int
	retry  bool // with Retry-After
	text   string
}

var (
	noRoute     = &answer{404, false, "no route matches this host and path"}
	noPreview   = &answer{404, false, "no preview of this revision"}
	tooLarge    = &answer{413, false, "the request body is larger than this route allows"}
	ambiguous   = &answer{400, false, "the host or the path is ambiguous"}
	badBody     = &answer{400, false, "malformed request body"}
	slowRequest = &answer{408, false, "the request took too long to arrive"}
	badGateway  = &answer{502, false, "the service gave no valid answer"}
	unavailable = &answer{503, true, "the service cannot be reached right now"}
	held        = &answer{503, true, "too many requests wait for the service already"}
	late        = &answer{503, true, "the service did not become ready in time"}
	timedOut    = &answer{504, false, "the service did not answer in time"}
)

// retryAfter is the value of Retry-After, in seconds: about the time until a failed pool is replaced.
const retryAfter = 1

// refusal returns the answer for a request that got no connection to an endpoint.
func refusal(err error) *answer {
	switch {
	case errors.Is(err, route.ErrGone):
		return noRoute
	case errors.Is(err, route.ErrNoPreview):
		return noPreview
	case errors.Is(err, route.ErrHeld):
		return held
	case errors.Is(err, route.ErrLate):
		return late
	}
	return unavailable
}

// failure returns the answer for a request whose endpoint failed.
func failure(err error) *answer {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return timedOut
	}
	return badGateway
}

// malformed returns the answer for a request that is not valid HTTP.
func malformed(err error) *answer {
	var e *http1.Error
	if errors.As(err, &e) {
		return &answer{status: e.Status, text: e.Reason}
	}
	return &answer{status: 400, text: "malformed request"}
}

func (a *answer) summary() (status, size int) { return a.status, len(a.text) + 1 }

// append appends the whole answer as HTTP/1.1.
func (a *answer) append(dst []byte, headRequest, end bool) []byte {
	dst = http1.AppendStatus(dst, a.status, []byte(http.StatusText(a.status)))
	dst = append(dst, "Content-Type: text/plain; charset=utf-8\r\n"...)
	dst = appendDate(dst, time.Now())
	dst = http1.AppendLength(dst, int64(len(a.text)+1))
	if a.retry {
		dst = append(dst, "Retry-After: "...)
		dst = strconv.AppendInt(dst, retryAfter, 10)
		dst = append(dst, "\r\n"...)
	}
	if end {
		dst = append(dst, "Connection: close\r\n"...)
	}
	dst = append(dst, "\r\n"...)
	if headRequest {
		return dst
	}
	dst = append(dst, a.text...)
	return append(dst, '\n')
}

// write gives the answer to a client of net/http.
func (a *answer) write(w http.ResponseWriter) {
	h := w.Header()
	if a.retry {
		h.Set("Retry-After", strconv.Itoa(retryAfter))
	}
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(a.text)+1))
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.text+"\n") // fails only if the client has disconnected
}

// lastDate caches the Date line of the current second.
var lastDate atomic.Pointer[struct {
	second int64
	line   string
}]

func appendDate(dst []byte, now time.Time) []byte {
	d := lastDate.Load()
	if d == nil || d.second != now.Unix() {
		d = &struct {
			second int64
			line   string
		}{now.Unix(), "Date: " + now.UTC().Format(http.TimeFormat) + "\r\n"}
		lastDate.Store(d)
	}
	return append(dst, d.line...)
}

package silence

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// Transport fails a request with an *Error if its server is silent: while it connects, also through a proxy, while it
// sends the request, before the header of the answer, or in its body. The zero value is ready for use.
type Transport struct {
	Next  http.RoundTripper // nil: http.DefaultTransport
	Limit time.Duration     // 0: Limit
	// IsAlive is for servers that may work long on a request. It is asked at the limit, and true begins the wait anew.
	// May be nil.
	IsAlive func(context.Context) bool
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	w := &watch{ctx: ctx, cancel: cancel, peer: request.URL.Host, limit: cmp.Or(t.Limit, Limit), isAlive: t.IsAlive}
	request = request.WithContext(ctx)
	w.watchUpload(request)

	w.setWaiting(true)
	response, err := cmp.Or(t.Next, http.DefaultTransport).RoundTrip(request)
	w.setWaiting(false)
	if err != nil {
		defer cancel(nil)
		return nil, w.explain(err, false)
	}

	// After an upgrade, the body is a connection that belongs to the caller.
	if response.StatusCode == http.StatusSwitchingProtocols {
		cancel(nil)
		return response, nil
	}
	response.Body = &download{response.Body, w}
	return response, nil
}

// CloseIdleConnections passes on the call of an http.Client.
func (t Transport) CloseIdleConnections() {
	(&http.Client{Transport: t.Next}).CloseIdleConnections()
}

// errSilent is the cause with which a watch cancels its request.
var errSilent = errors.New("the server is silent")

// watch measures the silence during one request.
type watch struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	peer    string
	limit   time.Duration
	isAlive func(context.Context) bool

	mu        sync.Mutex
	timer     *time.Timer
	isWaiting bool
	events    int // counts the changes of isWaiting, and the parts of the request that were sent
}

func (w *watch) setWaiting(isWaiting bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isWaiting = isWaiting
	w.restart()
}

func (w *watch) noteProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.restart()
}

// restart forgets the silence so far. The caller holds mu.
func (w *watch) restart() {
	w.events++
	if w.timer != nil {
		w.timer.Stop()
	}
	if w.isWaiting {
		events := w.events
		w.timer = time.AfterFunc(w.limit, func() { w.expire(events) })
	}
}

// expire cancels the request, unless the server shows otherwise that it lives, or the count of events has changed.
func (w *watch) expire(events int) {
	isAlive := w.isAlive != nil && w.isAlive(w.ctx)

	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.events != events:
	case isAlive:
		w.restart()
	default:
		w.cancel(errSilent)
	}
}

// explain replaces the error that the cancellation has caused. HTTP/2 would only say "context canceled".
func (w *watch) explain(err error, hasAnswered bool) error {
	if errors.Is(context.Cause(w.ctx), errSilent) {
		return &Error{Peer: w.peer, Limit: w.limit, HasAnswered: hasAnswered}
	}
	return err
}

// watchUpload lets each part of the request's body count as progress, also if the transport sends the body again.
func (w *watch) watchUpload(request *http.Request) {
	if request.Body == nil || request.Body == http.NoBody {
		return
	}
	request.Body = &upload{request.Body, w}

	if getBody := request.GetBody; getBody != nil {
		request.GetBody = func() (io.ReadCloser, error) {
			body, err := getBody()
			if err != nil {
				return nil, err
			}
			return &upload{body, w}, nil
		}
	}
}

// upload is the body of a request. The transport reads the next part when the connection has taken the last one.
type upload struct {
	io.ReadCloser
	watch *watch
}

func (u *upload) Read(p []byte) (int, error) {
	defer u.watch.noteProgress()
	return u.ReadCloser.Read(p)
}

// download is the body of an answer.
type download struct {
	io.ReadCloser
	watch *watch
}

func (d *download) Read(p []byte) (int, error) {
	d.watch.setWaiting(true)
	n, err := d.ReadCloser.Read(p)
	d.watch.setWaiting(false)

	if err != nil && !errors.Is(err, io.EOF) {
		err = d.watch.explain(err, true)
	}
	return n, err
}

func (d *download) Close() error {
	defer d.watch.cancel(nil)
	return d.ReadCloser.Close()
}

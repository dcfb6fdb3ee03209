package cloud

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// bodyGuard prevents a transport from reading the body of a finished request. Transports can continue for a moment, but
// azblob unmaps the memory of a part when its upload has failed. A read after that would crash the process.
type bodyGuard struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (g bodyGuard) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return g.RoundTripper.RoundTrip(r)
	}
	body := &guardedBody{ReadCloser: r.Body}
	guarded := r.WithContext(r.Context())
	guarded.Body, guarded.GetBody = body, nil
	resp, err := g.RoundTripper.RoundTrip(guarded)
	if err != nil {
		body.end()
		return nil, err
	}
	resp.Body = &lastAnswer{resp.Body, body}
	return resp, nil
}

type guardedBody struct {
	io.ReadCloser
	mu   sync.Mutex
	over bool
}

// Read implements io.Reader.
func (b *guardedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.over {
		return 0, errors.New("the request is over")
	}
	return b.ReadCloser.Read(p)
}

// end returns when no read of the body is running.
func (b *guardedBody) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.over = true
}

// lastAnswer ends the body of the request when the response's body is closed.
type lastAnswer struct {
	io.ReadCloser
	request *guardedBody
}

// Close implements io.Closer.
func (a *lastAnswer) Close() error {
	a.request.end()
	return a.ReadCloser.Close()
}

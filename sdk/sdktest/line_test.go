package sdktest_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// line is one listener of the plane.
type line struct {
	plane    *plane
	address  string
	listener net.Listener
	server   *http.Server // nil: TCP

	mu    sync.Mutex
	conns map[net.Conn]bool // TCP
}

// shut refuses new connections. Requests in flight continue.
func (l *line) shut() {
	_ = l.listener.Close() // nothing of it is of use any more
	if l.server != nil {
		go func() { _ = l.server.Shutdown(context.Background()) }() // ends with the last request
	}
}

// close ends all connections.
func (l *line) close() {
	_ = l.listener.Close() // nothing of it is of use any more
	if l.server != nil {
		_ = l.server.Close()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn := range l.conns {
		_ = conn.Close()
	}
}

// claim chooses the endpoint of a request, under the lock that a switch takes.
func (p *plane) claim(r *planeRoute, preview string) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec := r.spec
	if p.is("returns before requests follow") && r.before.Generation > 0 {
		spec = r.before
	}
	var choice []string
	for _, pool := range spec.Pools {
		weight := pool.Weight
		if p.is("ignores weights") {
			weight = 1
		}
		if preview != "" {
			weight = 0
			if strconv.Itoa(pool.Revision) == preview && (pool.Preview || p.is("preview is reachable when it is not set")) {
				weight = 1
			}
		}
		for range weight {
			if len(pool.Endpoints) == 0 && p.is("gives an empty pool its share") {
				choice = append(choice, "")
			}
			for _, e := range pool.Endpoints {
				choice = append(choice, e.ID)
				if p.is("uses only the first endpoint") {
					break
				}
			}
		}
	}
	if len(choice) == 0 {
		r.unserved++
		return nil
	}
	r.turn++
	m := r.members[choice[r.turn%len(choice)]]
	if m == nil { // only where something is wrong
		return nil
	}
	m.InFlight++
	return m
}

// claimSticky chooses the endpoint of a request by its cookies; nil: they do not decide.
func (p *plane) claimSticky(w http.ResponseWriter, r *http.Request, route *planeRoute) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	sticky := route.spec.Sticky
	if sticky == nil || r.Header.Get(sdk.PreviewHeader) != "" || p.is("draws for each request") {
		return nil
	}
	use := func(pool *sdk.Pool) *member {
		m := route.members[pool.Endpoints[0].ID]
		m.InFlight++
		return m
	}
	if cookie, err := r.Cookie(sdk.PreviewHeader); err == nil {
		for i := range route.spec.Pools {
			if pool := &route.spec.Pools[i]; pool.Preview && strconv.Itoa(pool.Revision) == cookie.Value {
				return use(pool)
			}
		}
		if p.is("refuses an old preview cookie") {
			r.Header.Set(sdk.PreviewHeader, cookie.Value)
			return use(&route.spec.Pools[1])
		}
	}
	number, total := 0, 0
	if cookie, err := r.Cookie(sdk.ClientCookie); err == nil {
		number, _ = strconv.Atoi(cookie.Value)
	}
	if number < sdk.FirstClient || number > sdk.LastClient {
		number = sdk.FirstClient + rand.IntN(sdk.LastClient-sdk.FirstClient+1)
		http.SetCookie(w, &http.Cookie{
			Name: sdk.ClientCookie, Value: strconv.Itoa(number), MaxAge: int(sticky.MaxAge.Seconds()), Path: "/",
		})
	}
	for _, pool := range route.spec.Pools {
		total += pool.Weight
	}
	place := (number - sdk.FirstClient) * total / (sdk.LastClient - sdk.FirstClient + 1)
	for _, first := range []bool{true, false} {
		for i := range route.spec.Pools {
			if pool := &route.spec.Pools[i]; first == (pool.Revision == sticky.Revision) {
				if place < pool.Weight {
					return use(pool)
				}
				place -= pool.Weight
			}
		}
	}
	return nil
}

func (p *plane) contextOf(m *member) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.ctx
}

// done marks the request of claim as finished.
func (p *plane) done(r *planeRoute, m *member, took time.Duration, reached bool, failure error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.is("draining requests never end") || m.inRoute {
		m.InFlight--
	}
	m.Requests++
	m.times = append(m.times, took)
	if failure != nil && !p.is("does not count errors") {
		m.Errors++
	}
	m.State = sdk.EndpointUp
	if !reached && !p.is("a dead endpoint is up") {
		m.State = sdk.EndpointDown
	}
	p.ended(r)
}

// wait holds a request. It returns false if the limit is exceeded.
func (p *plane) wait(r *planeRoute) bool {
	p.mu.Lock()
	held := r.held
	if held == nil {
		p.mu.Unlock()
		return true
	}
	if r.waiting >= r.limit || p.is("a held request fails over quickly") {
		p.mu.Unlock()
		return false
	}
	r.waiting++
	p.mu.Unlock()
	<-held
	p.mu.Lock()
	r.waiting--
	p.mu.Unlock()
	return true
}

// ServeHTTP forwards one request.
func (l *line) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.plane.mu.Lock()
	route := l.plane.match(l.address, r.Host, r.URL.Path)
	l.plane.mu.Unlock()
	if route == nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	if !l.plane.wait(route) {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	preview := r.Header.Get(sdk.PreviewHeader)
	m := l.plane.claimSticky(w, r, route)
	if m == nil {
		m = l.plane.claim(route, preview)
	}
	switch {
	case m == nil && l.plane.is("waits for a pool without endpoints"):
		<-r.Context().Done()
	case m == nil && preview != "" || m == nil && l.plane.is("calls a route without pools unknown"):
		w.WriteHeader(http.StatusNotFound)
	case m == nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	default:
		l.forward(w, r, route, m)
	}
}

// forward uses the proxy of the standard library.
func (l *line) forward(w http.ResponseWriter, r *http.Request, route *planeRoute, m *member) {
	began, reached := time.Now(), true
	var failure error
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(l.plane.contextOf(m), cancel)()
	var answered time.Time
	proxy := httputil.ReverseProxy{
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host = "http", m.Address
			if l.plane.is("sends the endpoint as the host") {
				pr.Out.Host = ""
			}
			if !l.plane.is("passes the preview header on") {
				pr.Out.Header.Del(sdk.PreviewHeader)
			}
			if l.plane.is("passes on only the body of a POST") && r.Method != http.MethodPost {
				pr.Out.Body, pr.Out.ContentLength = nil, 0
			}
			if l.plane.is("passes on the first MiB of a body") && pr.Out.Body != nil {
				pr.Out.Body, pr.Out.ContentLength = io.NopCloser(io.LimitReader(pr.Out.Body, 1<<20)), -1
			}
		},
		FlushInterval: -1,
		ModifyResponse: func(resp *http.Response) error {
			answered = time.Now()
			if l.plane.is("keeps only the first cookie") {
				resp.Header.Set("Set-Cookie", resp.Header.Get("Set-Cookie"))
			}
			if l.plane.is("completes a broken answer") {
				resp.Body = smoothed{resp.Body}
			}
			if resp.StatusCode >= 500 {
				failure = errors.New(resp.Status)
			}
			if l.plane.is("keeps an answer until it is whole") && resp.StatusCode != http.StatusSwitchingProtocols {
				return whole(resp)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			failure, reached = err, r.Context().Err() != nil
			w.WriteHeader(http.StatusBadGateway)
		},
		ErrorLog: log.New(io.Discard, "", 0),
	}
	if strings.HasPrefix(l.plane.fault, "repeats a") {
		proxy.Transport = repeater{l.plane, route}
	}
	defer func() {
		if answered.IsZero() || l.plane.is("measures the time until the last byte") {
			answered = time.Now()
		}
		l.plane.done(route, m, answered.Sub(began), reached, failure)
	}()
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

// repeater sends a request again, as a data plane with retries does.
type repeater struct {
	plane *plane
	route *planeRoute
}

// RoundTrip sends the second request to another endpoint.
func (t repeater) RoundTrip(r *http.Request) (*http.Response, error) {
	send := func(ctx context.Context, address string, body []byte) (*http.Response, error) {
		out := r.Clone(ctx)
		out.URL.Host, out.Body = address, http.NoBody
		if len(body) > 0 {
			out.Body = io.NopCloser(bytes.NewReader(body))
		}
		return http.DefaultTransport.RoundTrip(out)
	}
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // the endpoint refuses a part
	}

	resp, err := send(r.Context(), r.URL.Host, body)
	isRepeated := err != nil
	if t.plane.is("repeats an answered POST") {
		isRepeated = err == nil && resp.StatusCode == http.StatusServiceUnavailable
	}
	if !isRepeated {
		return resp, err
	}
	if err == nil {
		_ = resp.Body.Close() // it is not used
	}
	return send(context.WithoutCancel(r.Context()), t.plane.claim(t.route, "").Address, body)
}

// smoothed is a body that ends normally after an error.
type smoothed struct{ io.ReadCloser }

// Read implements io.Reader.
func (e smoothed) Read(data []byte) (int, error) {
	n, err := e.ReadCloser.Read(data)
	if err != nil {
		err = io.EOF
	}
	return n, err
}

// whole reads a complete answer before it is forwarded.
func whole(resp *http.Response) error {
	data, err := io.ReadAll(resp.Body)
	resp.Body = io.NopCloser(bytes.NewReader(data))
	return err
}

// accept forwards TCP connections.
func (l *line) accept() {
	for {
		conn, err := l.listener.Accept()
		if err != nil {
			return
		}
		l.mu.Lock()
		l.conns[conn] = true
		l.mu.Unlock()
		go func() {
			l.carry(conn)
			_ = conn.Close() // both directions are done
			l.mu.Lock()
			delete(l.conns, conn)
			l.mu.Unlock()
		}()
	}
}

func (l *line) carry(conn net.Conn) {
	l.plane.mu.Lock()
	route := l.plane.match(l.address, "", "")
	l.plane.mu.Unlock()
	if route == nil {
		return
	}
	m := l.plane.claim(route, "")
	if m == nil {
		return
	}
	began := time.Now()
	other, err := net.Dial("tcp", m.Address)
	if err == nil {
		defer context.AfterFunc(l.plane.contextOf(m), func() {
			if !l.plane.is("never ends a TCP connection") {
				_ = conn.Close()
			}
		})()
		go func() {
			_, _ = io.Copy(other, conn)
			_ = other.Close() // ends the other direction
		}()
		_, _ = io.Copy(conn, other)
	}
	l.plane.done(route, m, time.Since(began), err == nil, err)
}

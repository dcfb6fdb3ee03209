package verdict

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// wish is one request: how the shop must answer it, and how long its client waits.
type wish struct {
	status   int           // 0: the shop never answers; reset: it resets the connection
	delay    time.Duration // before the head
	stream   time.Duration // from the head to the end of the body
	patience time.Duration // after which the client leaves; 0: it stays
}

const reset = -1

// list is what the clients of one revision have got.
type list struct {
	served, declined, failed uint64
	unanswered               uint64 // clients that have left without an answer
	// Of these, so many have certainly waited for over a second, and so many may have.
	leastAbandoned, mostAbandoned uint64
}

// shop is the application. Each request tells it how to answer.
type shop struct {
	address string
	orders  *sync.Map // by id: *order
	ids     *atomic.Int64
}

// order is a request on its way.
type order struct {
	wish
	arrived chan struct{}
	hurry   <-chan struct{} // closed when all delays must end
}

// startShops starts the instances of two revisions.
func startShops(t *testing.T) (old, fresh *shop) {
	t.Helper()
	orders, ids := &sync.Map{}, &atomic.Int64{}
	start := func() *shop {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}

		s := &shop{address: listener.Addr().String(), orders: orders, ids: ids}
		server := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(listener) }() // ends with Close
		t.Cleanup(func() { _ = server.Close() })
		return s
	}
	return start(), start()
}

func (s *shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	stored, isKnown := s.orders.LoadAndDelete(r.URL.Path)
	if !isKnown {
		return
	}
	o := stored.(*order)
	close(o.arrived)

	pause := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-o.hurry:
		}
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return // the client gets an answer that it does not expect
	}
	defer func() { _ = conn.Close() }()

	pause(o.delay)
	switch o.status {
	case 0:
		_, _ = io.Copy(io.Discard, conn) // until the data plane gives up
	case reset:
		_ = conn.(*net.TCPConn).SetLinger(0)
	case http.StatusSwitchingProtocols:
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
			"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		pause(o.stream)
	default:
		_, _ = fmt.Fprintf(conn, "HTTP/1.1 %d Status\r\nConnection: close\r\nContent-Length: 2\r\n\r\n1", o.status)
		pause(o.stream)
		_, _ = io.WriteString(conn, "2")
	}
}

// customers are the clients of one release.
type customers struct {
	t            *testing.T
	shop         *shop
	listen, host string
	hurry        chan struct{}

	travelling, open sync.WaitGroup
	mu               sync.Mutex
}

// send begins a request, and notes its outcome in a list.
func (c *customers) send(w wish, into *list) {
	path := "/" + strconv.FormatInt(c.shop.ids.Add(1), 10)
	o := &order{wish: w, arrived: make(chan struct{}), hurry: c.hurry}
	c.shop.orders.Store(path, o)

	c.travelling.Add(1)
	c.open.Go(func() {
		began := time.Now()
		status, err := c.request(path, o)

		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case err != nil && w.status != 0:
			c.t.Errorf("%s%s, %+v: %v", c.host, path, w, err)
		case err != nil:
			into.noteLeft(w, time.Since(began))
		case status >= 500:
			into.failed++
		case status >= 300:
			into.declined++
		default:
			into.served++
		}
	})
}

func (l *list) noteLeft(w wish, waited time.Duration) {
	l.unanswered++
	if w.patience > 2*time.Second {
		l.leastAbandoned++
	}
	if waited > 900*time.Millisecond {
		l.mostAbandoned++
	}
}

// request returns the status of the answer. The patience begins when the shop has the request, so that a busy machine
// changes no outcome.
func (c *customers) request(path string, o *order) (status int, err error) {
	arrive := sync.OnceFunc(c.travelling.Done)
	defer arrive()

	conn, err := net.Dial("tcp", c.listen)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()

	upgrade := ""
	if o.status == http.StatusSwitchingProtocols {
		upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	}
	if _, err := fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", path, c.host, upgrade); err != nil {
		return 0, err
	}
	select {
	case <-o.arrived:
		arrive()
	case <-time.After(time.Minute):
		return 0, errors.New("the request has not reached the shop")
	}

	// A client that gets an answer leaves only after its head.
	if o.status == 0 {
		c.wait(o.patience)
		return 0, errors.New("the client has left")
	}
	in := bufio.NewReader(conn)
	answer, err := http.ReadResponse(in, nil)
	if err != nil {
		return 0, err
	}

	switch {
	case o.patience > 0:
		c.wait(o.patience)
	case answer.StatusCode == http.StatusSwitchingProtocols:
		_, _ = io.Copy(io.Discard, in)
	default:
		_, err = io.Copy(io.Discard, answer.Body)
	}
	return answer.StatusCode, err
}

// wait waits for the patience of a client, or without one until the end of the release.
func (c *customers) wait(patience time.Duration) {
	if patience == 0 {
		<-c.hurry
		return
	}
	<-time.After(patience)
}

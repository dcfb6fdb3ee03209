package bounds_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/server/listener/bounds"
)

// closableConn records whether it was closed.
type closableConn struct {
	net.Conn
	closed bool
}

func (c *closableConn) Close() error { c.closed = true; return c.Conn.Close() }

func newConn() *closableConn {
	client, _ := net.Pipe()
	return &closableConn{Conn: client}
}

func TestOldestIdleConnectionIsClosedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connections := bounds.LimitConnections(3)
		conns := make([]*closableConn, 6)
		for i := range conns {
			conns[i] = newConn()
		}
		for _, c := range conns[:3] {
			connections.ConnState(c, http.StateNew)
			connections.ConnState(c, http.StateActive)
		}
		connections.ConnState(conns[1], http.StateIdle)
		connections.ConnState(conns[0], http.StateIdle)
		<-time.After(time.Second)
		check := func(step string, want ...int) {
			t.Helper()
			var got []int
			for i, c := range conns {
				if c.closed {
					got = append(got, i)
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%s: %v are closed, want %v", step, got, want)
			}
		}
		connections.ConnState(conns[3], http.StateNew)
		check("the connection that is idle for the longest time", 1)
		connections.ConnState(conns[1], http.StateClosed) // the server has noticed it
		connections.ConnState(conns[3], http.StateActive)
		connections.ConnState(conns[4], http.StateNew)
		check("the other idle connection", 0, 1)
		connections.ConnState(conns[5], http.StateNew)
		check("none may be closed yet, so the new one is", 0, 1, 5)
		<-time.After(2 * time.Second)
		connections.ConnState(conns[5], http.StateNew)
		check("the connection without a request", 0, 1, 4, 5)
		if connections.Len() != 3 {
			t.Errorf("%d connections", connections.Len())
		}
	})
}

// serve starts a server with a limit of connections and of times.
func serve(t *testing.T, limit int, handler http.HandlerFunc) (address string, connections *bounds.Connections) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	connections = bounds.LimitConnections(limit)
	server := &http.Server{
		Handler: bounds.LimitTimes(handler, nil), ConnState: connections.ConnState, ReadHeaderTimeout: 10 * time.Second,
	}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().String(), connections
}

// Other clients are served while many connections send nothing, or only half a request.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	address, connections := serve(t, 64, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	for i := range 500 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		switch i % 3 {
		case 0: // sends nothing
		case 1:
			_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\nX-Slow: ") // it may be closed already
		case 2:
			_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
			_, _ = bufio.NewReader(conn).ReadByte()
		}
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	deadline := time.Now().Add(30 * time.Second)
	for done := 0; done < 20; {
		resp, err := client.Get("http://" + address)
		if err == nil {
			_ = resp.Body.Close()
			done++
		} else if time.Now().After(deadline) { // a new connection may be closed until others are older than a second
			t.Fatal(err)
		}
	}
	if connections.Len() > 64 {
		t.Errorf("%d connections", connections.Len())
	}
}

// Uses synctest and pipes, so that no test waits for a real deadline.
func TestDeadlines(t *testing.T) {
	tests := map[string]struct {
		handler http.HandlerFunc
		send    func(conn net.Conn)
		within  time.Duration
		answer  string // part of what comes back
	}{
		"a body that does not come": {
			func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) },
			func(conn net.Conn) {
				_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nab")
			},
			31 * time.Second, "",
		},
		"a body that does not come and that the handler does not read": {
			func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
			func(conn net.Conn) {
				_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nab")
			},
			31 * time.Second, "",
		},
		"a body that comes byte by byte": {
			func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) },
			func(conn net.Conn) {
				_, err := io.WriteString(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n")
				for err == nil {
					<-time.After(20 * time.Second)
					_, err = conn.Write([]byte{'x'})
				}
			},
			6 * time.Minute, "",
		},
		"a stream that sends something every hour": {
			func(w http.ResponseWriter, _ *http.Request) {
				for range 3 {
					<-time.After(time.Hour)
					_, _ = io.WriteString(w, "news\n")
					_ = http.NewResponseController(w).Flush()
				}
			},
			func(conn net.Conn) {
				_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
			},
			4 * time.Hour, "news\n\r\n5\r\nnews\n",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &pipes{conns: make(chan net.Conn), done: make(chan struct{})}
				server := &http.Server{Handler: bounds.LimitTimes(tt.handler, nil)}
				go func() { _ = server.Serve(l) }()
				client, accepted := net.Pipe()
				l.conns <- accepted
				begin := time.Now()
				var sending sync.WaitGroup
				sending.Go(func() { tt.send(client) })
				defer sending.Wait()
				got, _ := io.ReadAll(client) // ends when the server gives up
				if took := time.Since(begin); took > tt.within {
					t.Errorf("it took %s, want at most %s", took, tt.within)
				}
				if !strings.Contains(string(got), tt.answer) {
					t.Errorf("the answer is %q", got)
				}
				_ = client.Close()
				_ = server.Close()
			})
		})
	}
}

// A request ends when the client does not read the answer, also if the answer is a stream.
func TestUnreadAnswerEndsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 1)
		l := &pipes{conns: make(chan net.Conn), done: make(chan struct{})}
		server := &http.Server{Handler: bounds.LimitTimes(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for {
				if _, err := w.Write(make([]byte, 64<<10)); err != nil {
					ended <- err
					return
				}
				if err := http.NewResponseController(w).Flush(); err != nil {
					ended <- err
					return
				}
			}
		}), nil)}
		go func() { _ = server.Serve(l) }()
		client, accepted := net.Pipe()
		l.conns <- accepted
		if _, err := io.WriteString(client, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		if err := <-ended; err == nil {
			t.Error("the request has ended without an error")
		}
		if took := time.Since(begin); took > time.Minute {
			t.Errorf("it took %s", took)
		}
		_ = client.Close()
		_ = server.Close()
	})
}

// pipes is a listener whose connections are made with net.Pipe.
type pipes struct {
	conns chan net.Conn
	done  chan struct{}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error { close(p.done); return nil }

func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "pipe"} }

func TestLogIsLimited(t *testing.T) {
	var out bytes.Buffer
	w := bounds.LimitLog(&out)
	for range 10000 {
		if n, err := w.Write([]byte("x\n")); n != 2 || err != nil {
			t.Fatal(n, err)
		}
	}
	if lines := strings.Count(out.String(), "\n"); lines < 5 || lines > 50 {
		t.Errorf("%d lines are logged", lines)
	}
}

package haproxy_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// upgrading is a WebSocket request. The answer must have the matching key.
const (
	upgrading = "GET /ws HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
	upgraded = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"
)

// serveConnections echoes upgraded connections. It answers /slow when the test allows it, and other requests with their
// own head.
func (b *balancer) serveConnections(mayAnswer <-chan struct{}) string {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatalf("%v", err)
	}
	b.Cleanup(func() { _ = l.Close() })
	serve := func(c net.Conn) {
		defer func() { _ = c.Close() }()
		in := bufio.NewReader(c)
		for {
			var head strings.Builder
			for line := ""; line != "\r\n"; head.WriteString(line) {
				var err error
				line, err = in.ReadString('\n')
				if err != nil {
					return
				}
			}
			switch text := head.String(); {
			case strings.HasPrefix(text, "GET /ws "):
				_, _ = io.WriteString(c, upgraded)
				_, _ = io.Copy(c, in)
				return
			case strings.HasPrefix(text, "GET /slow "):
				<-mayAnswer
				fallthrough
			default:
				answer := http.Response{
					StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, ContentLength: int64(len(text)),
					Body: io.NopCloser(strings.NewReader(text)),
				}
				if answer.Write(c) != nil {
					return
				}
			}
		}
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	return l.Addr().String()
}

// connect connects from a loopback address, and sends a text.
func connect(t *testing.T, from, to, send string) (net.Conn, *bufio.Reader) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := dialer.DialContext(t.Context(), "tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := io.WriteString(c, send); err != nil {
		t.Fatal(err)
	}
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	return c, bufio.NewReader(c)
}

// TestConnectionsAfterASwitch: connections to a warm revision are closed after the route's drain time, also those of a
// replaced worker. Requests continue.
func TestConnectionsAfterASwitch(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	mayAnswer := make(chan struct{})
	blue, green := b.serveConnections(mayAnswer), b.serveConnections(nil)
	d := b.driver()
	db, web := b.route("db", blue), b.route("web", blue)
	db.Protocol, db.Drain, web.Drain = sdk.ProtocolTCP, time.Second, time.Second
	apply(t, d, db)
	apply(t, d, web)
	var ends []*bufio.Reader
	open := func() {
		for _, listen := range []string{db.Listen, web.Listen} {
			_, in := connect(t, "127.0.0.1", listen, upgrading)
			if answer, err := http.ReadResponse(in, nil); err != nil || answer.StatusCode != http.StatusSwitchingProtocols {
				t.Fatalf("%v, %v", answer, err)
			}
			ends = append(ends, in)
		}
	}
	open()
	apply(t, d, b.route("other", blue)) // a reload
	open()
	_, slow := connect(t, "127.0.0.1", web.Listen, "GET /slow HTTP/1.1\r\nHost: shop\r\n\r\n")
	b.await("all are under way", func() bool {
		return observe(t, d, "db").Pools[0].Endpoints[0].InFlight == 2 &&
			observe(t, d, "web").Pools[0].Endpoints[0].InFlight == 3
	})
	switched := time.Now() // before the calls, because the drain time begins during them
	apply(t, d, next(db, pool(1, 0, blue), pool(2, 1, green)))
	apply(t, d, next(web, pool(1, 0, blue), pool(2, 1, green)))
	for _, in := range ends {
		if n, err := in.ReadByte(); err == nil {
			t.Errorf("an old connection says %q, want its end", n)
		}
	}
	if took := time.Since(switched); took < web.Drain {
		t.Errorf("connections ended %s after the switch, before their time", took)
	}
	if e := observe(t, d, "web").Pools[0].Endpoints[0]; e.InFlight != 1 || e.State != sdk.EndpointUp {
		t.Errorf("with one request left the old endpoint is %+v", e)
	}
	close(mayAnswer)
	if answer, err := http.ReadResponse(slow, nil); err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("the request got %v, %v", answer, err)
	}
}

// TestTrustedProxies: instances get the X-Forwarded fields of trusted proxies and not those of other clients, also if a
// replaced worker forwards the request.
func TestTrustedProxies(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	blue := b.serveConnections(nil)
	behind := b.free()
	d := b.driver("trusted_proxies", []string{"192.0.2.0/24", "127.0.0.9"}, "binds",
		map[string]string{behind: "accept-proxy"})
	direct, wrapped := b.route("direct", blue), b.route("wrapped", blue)
	wrapped.Listen = behind
	apply(t, d, direct)
	apply(t, d, wrapped)
	const request = "GET / HTTP/1.1\r\nHost: shop\r\nX-Forwarded-Proto: https\r\nX-Forwarded-For: 198.51.100.7\r\n" +
		"x_forwarded_proto: https\r\n\r\n"
	type front struct {
		from, to, begin string
		want            []string // fields that reach the instance
	}
	fronts := []front{
		{
			"127.0.0.9", direct.Listen, "",
			[]string{
				"x-forwarded-for: 127.0.0.9", "x-forwarded-for: 198.51.100.7", "x-forwarded-proto: https",
				"x_forwarded_proto: https",
			},
		},
		{"127.0.0.8", direct.Listen, "", []string{"x-forwarded-for: 127.0.0.8", "x-forwarded-proto: http"}},
		{
			"127.0.0.9", behind, "PROXY TCP4 203.0.113.5 127.0.0.1 7 8\r\n",
			[]string{
				"x-forwarded-for: 198.51.100.7", "x-forwarded-for: 203.0.113.5", "x-forwarded-proto: https",
				"x_forwarded_proto: https",
			},
		},
		{
			"127.0.0.8", behind, "PROXY TCP4 192.0.2.5 127.0.0.1 7 8\r\n",
			[]string{"x-forwarded-for: 192.0.2.5", "x-forwarded-proto: http"},
		},
	}
	var idle []func(when string)
	for _, f := range fronts {
		conn, in := connect(t, f.from, f.to, f.begin)
		ask := func(when string) {
			t.Helper()
			_, _ = io.WriteString(conn, request)
			answer, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatalf("%s, from %s to %s: %v", when, f.from, f.to, err)
			}
			head, _ := io.ReadAll(answer.Body)
			var got []string
			for line := range strings.Lines(string(head)) {
				line = strings.TrimSpace(strings.ToLower(line))
				if strings.HasPrefix(line, "x") {
					got = append(got, line)
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, f.want) {
				t.Errorf("%s, from %s to %s: the instance gets %q, want %q", when, f.from, f.to, got, f.want)
			}
		}
		ask("at first")
		idle = append(idle, ask)
	}
	apply(t, d, b.route("other", blue)) // a reload
	for _, ask := range idle {
		ask("after a reload")
	}
}

// Browsers and pools open spare connections. One that takes such a connection just as it times out would read a 408 as
// the answer to its request. After a mere end, it repeats the request.
func TestOnlyARequestThatHasBegunTimesOut(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	web := b.route("web", b.serveConnections(nil))
	apply(t, b.driver("read_header_timeout", "1s"), web)

	_, silent := connect(t, "127.0.0.1", web.Listen, "")
	if got, err := io.ReadAll(silent); err != nil || len(got) > 0 {
		t.Errorf("a connection without a request ended with %q, %v", got, err)
	}

	waittest.For(t, "half a head gets a 408", func() error { // after a pause of the test, it would come too late
		_, begun := connect(t, "127.0.0.1", web.Listen, "GET / HTTP/1.1\r\n")
		if got, err := io.ReadAll(begun); !strings.HasPrefix(string(got), "HTTP/1.1 408 ") {
			return errors.Join(fmt.Errorf("the answer is %q", got), err)
		}
		return nil
	})
}

package proxy_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
)

// A route moves between one interface and all of them. Connections that are open follow it.
func TestListenerWidensAndNarrows(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	served := pool(1, backend(t, func(http.ResponseWriter, *http.Request) {}))
	r.apply(served)
	narrow := r.route.Listen
	_, port, _ := net.SplitHostPort(narrow)
	connect := func() func() {
		conn, err := net.Dial("tcp", narrow)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		answers := bufio.NewReader(conn)
		return func() {
			t.Helper()
			_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n") // the read reports a failure
			answer, err := http.ReadResponse(answers, nil)
			if err != nil || answer.StatusCode != http.StatusOK {
				t.Fatalf("at %s: %+v, %v", r.route.Listen, answer, err)
			}
			_ = answer.Body.Close()
		}
	}
	for _, listen := range []string{":" + port, narrow} {
		open := connect()
		open()
		r.route.Listen = listen
		r.apply(served)
		open()
		connect()()
	}
}

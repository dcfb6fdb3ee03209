package forward

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
)

var entry = core.LogEntry{Instance: "web-a", Revision: 3, Node: "n1", Line: core.LogLine{
	Time: time.Date(2026, 3, 1, 14, 0, 0, 0, time.UTC), Stream: "stderr", Text: "a\nPRIORITY=0",
}}

func start(t *testing.T, receiver *Receiver) *Forwarder {
	t.Helper()
	f := New(receiver, hclog.NewNullLogger())
	go func() { _ = f.Run(t.Context()) }()
	return f
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantMessage(t *testing.T, conn net.Conn, want string) {
	t.Helper()
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
		t.Errorf("got  %q, %v\nwant %q", got, err, want)
	}
}

func TestLinesWaitForTheJournal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	f := start(t, &Receiver{Scheme: "journal", Address: path})
	for range queueLines + 11 {
		f.Send("web", entry)
	}
	if dropped := f.dropped.Load(); dropped != 10 && dropped != 11 {
		t.Errorf("%d lines were dropped, want those beyond the queue", dropped)
	}
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	must(t, err)
	wantMessage(t, conn, "PRIORITY=6\nSYSLOG_IDENTIFIER=web\nINSTAR_SERVICE=web\nINSTAR_REVISION=3\n"+
		"INSTAR_INSTANCE=web-a\nINSTAR_NODE=n1\nINSTAR_STREAM=stderr\nINSTAR_TIME=2026-03-01T14:00:00.000000Z\n"+
		"MESSAGE\n\x0c\x00\x00\x00\x00\x00\x00\x00a\nPRIORITY=0\n")
}

func TestSyslogOverTLS(t *testing.T) {
	server := httptest.NewTLSServer(nil) // for its certificate
	server.Close()
	root := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(root,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server.TLS)
	must(t, err)
	defer func() { _ = listener.Close() }()
	start(t, &Receiver{Scheme: "tls", Address: listener.Addr().String(), Root: root}).Send("web", entry)
	conn, err := listener.Accept()
	must(t, err)
	wantMessage(t, conn, `121 <14>1 2026-03-01T14:00:00.000000Z n1 web - stderr `+
		`[instar@32473 service="web" revision="3" instance="web-a"] a PRIORITY=0`)
}

package raftstore

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// deadlines is a connection that records the latest write deadline.
type deadlines struct {
	net.Conn
	write time.Time
}

func (d *deadlines) SetDeadline(t time.Time) error      { d.write = t; return nil }
func (d *deadlines) SetWriteDeadline(t time.Time) error { d.write = t; return nil }
func (d *deadlines) Write(data []byte) (int, error)     { return len(data), nil }

// TestWritesAreBounded: a near deadline of Raft is used. Otherwise each write has a deadline of its own.
func TestWritesAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(conn net.Conn) error
		want time.Duration
	}{
		"none": {func(net.Conn) error { return nil }, writePatience},
		"near": {
			func(conn net.Conn) error { return conn.SetDeadline(time.Now().Add(time.Second)) }, time.Second,
		},
		"near, of writes only": {
			func(conn net.Conn) error { return conn.SetWriteDeadline(time.Now().Add(time.Second)) }, time.Second,
		},
		"that of a snapshot": {
			func(conn net.Conn) error { return conn.SetDeadline(time.Now().Add(time.Hour)) }, writePatience,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inner := &deadlines{}
			conn := &boundedConn{Conn: inner}
			began := time.Now()
			if err := c.set(conn); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			if got := inner.write.Sub(began); got < c.want {
				t.Errorf("the write had %s, want %s", got, c.want)
			}
		})
	}
}

// TestClosingALayerEndsItsConnections, also those that are being opened.
func TestClosingALayerEndsItsConnections(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &boundedLayer{StreamLayer: tcpLayer{listener}}
	accepted := make(chan net.Conn, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			accepted <- conn
		}
	}()
	conn, err := l.Dial(raft.ServerAddress(listener.Addr().String()), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	other := <-accepted
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{conn, other} {
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a connection of a closed layer: %v", err)
		}
	}
	a, b := net.Pipe()
	defer b.Close() //nolint:errcheck // ends with the test
	if _, err := l.bound(a); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a closed layer took a connection: %v", err)
	}
}

// away is a peer that answers nothing until it is back.
type away struct {
	raft.Transport
	back atomic.Bool
}

func (a *away) AppendEntries(
	raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse,
) error {
	if a.back.Load() {
		return nil
	}
	return errors.New("connection refused")
}

// TestReplicationWaitsForThePeer: a request to an unreachable peer ends when the peer answers again, or when the
// transport is closed.
func TestReplicationWaitsForThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := make(chan struct{})
		peer := &away{}
		transport := quiet(peer, end, func(follower) bool { return true })
		heartbeat, entries := &raft.AppendEntriesRequest{Term: 2}, &raft.AppendEntriesRequest{
			Term: 2, PrevLogEntry: 7, PrevLogTerm: 1,
		}
		results := make(chan error, 1)
		send := func() {
			go func() { results <- transport.AppendEntries("n2", "n2", entries, nil) }()
			synctest.Wait()
		}
		send()
		if err := transport.AppendEntries("n2", "n2", heartbeat, nil); err == nil || len(results) > 0 {
			t.Fatalf("while the peer is unreachable, a heartbeat is answered (%v), or %d requests have ended", err, len(results))
		}
		peer.back.Store(true)
		if err := transport.AppendEntries("n2", "n2", heartbeat, nil); err != nil {
			t.Fatal(err)
		}
		if err := <-results; err == nil {
			t.Error("what the peer has not taken has no error")
		}
		peer.back.Store(false)
		send()
		close(end)
		if err := <-results; err == nil {
			t.Error("what the peer has not taken has no error")
		}
	})
}

func newTCPTransport(t *testing.T) raft.Transport {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	transport := NewTransport(tcpLayer{listener}, nil)
	t.Cleanup(func() {
		if err := closeTransport(transport); err != nil {
			t.Error(err)
		}
	})
	return transport
}

// Requests are sent even if the earlier answers have not been received. All answers can be received later, in their
// order, and the pipeline can be closed before that.
func TestPipelineNeedsNoConsumer(t *testing.T) {
	t.Parallel()
	const requests = 50
	leader, follower := quiet(newTCPTransport(t), nil, nil), newTCPTransport(t)
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for {
			select {
			case rpc := <-follower.Consumer():
				request := rpc.Command.(*raft.AppendEntriesRequest)
				rpc.Respond(&raft.AppendEntriesResponse{Term: request.Term, LastLog: request.PrevLogEntry, Success: false}, nil)
			case <-stop:
				return
			}
		}
	}()
	pipeline, err := leader.AppendEntriesPipeline("follower", follower.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	sent := make(chan error, 1)
	go func() { sent <- sendAll(pipeline, requests) }()
	select {
	case err := <-sent:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("a request waits until an earlier answer is received")
	}
	for i := range requests / 2 {
		select {
		case answer := <-pipeline.Consumer():
			if err := answer.Error(); err != nil {
				t.Fatal(err)
			}
			if got := answer.Response().LastLog; got != uint64(i) {
				t.Fatalf("answer %d belongs to request %d", i, got)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("answer %d does not come", i)
		}
	}
	if err := pipeline.Close(); err != nil {
		t.Error(err)
	}
	if _, err := pipeline.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}); err == nil {
		t.Error("a closed pipeline takes a request")
	}
}

func sendAll(p raft.AppendPipeline, requests int) error {
	for i := range requests {
		request := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: uint64(i)}
		if _, err := p.AppendEntries(request, &raft.AppendEntriesResponse{}); err != nil {
			return fmt.Errorf("request %d: %w", i, err)
		}
	}
	return nil
}

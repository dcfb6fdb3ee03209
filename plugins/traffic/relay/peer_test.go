package relay_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// message is a message between relays. It is sent as JSON in a frame.
type message map[string]any

func (m message) encode() []byte {
	data, err := json.Marshal(m)
	if err != nil {
		panic(err)
	}
	return data
}

// frame puts the length in front of data; an empty frame ends a direction of a stream.
func frame(data []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...) //nolint:gosec // tests send little
}

// readFrame reads one frame.
func readFrame(from io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return nil, err
	}
	data := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err := io.ReadFull(from, data)
	return data, err
}

// configOf returns the TLS configuration of a node. It does not verify the other end's certificate.
func configOf(t *testing.T, identity string) *tls.Config {
	t.Helper()
	own, err := tls.LoadX509KeyPair(filepath.Join(identity, "node.crt"), filepath.Join(identity, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"instar-relay/1"}, Certificates: []tls.Certificate{own},
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, //nolint:gosec // see above
	}
}

// peer is the test's connection to a relay, as another member.
type peer struct {
	*tls.Conn
	t *testing.T
}

func newPeer(t *testing.T, identity, address string) *peer {
	t.Helper()
	raw, err := dial(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	p := &peer{tls.Client(raw, configOf(t, identity)), t}
	if err := p.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *peer) write(data []byte) {
	p.t.Helper()
	if _, err := p.Write(data); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peer) send(m message) {
	p.t.Helper()
	p.write(frame(m.encode()))
}

func (p *peer) read() []byte {
	p.t.Helper()
	data, err := readFrame(p)
	if err != nil {
		p.t.Fatalf("the relay does not answer: %v", err)
	}
	return data
}

func (p *peer) receive() (m message) {
	p.t.Helper()
	if err := json.Unmarshal(p.read(), &m); err != nil {
		p.t.Fatal(err)
	}
	return m
}

// farRelay is the relay of n2, whose only instance answers hello.
type farRelay struct {
	listener net.Listener
	config   *tls.Config
	endpoint string
	cuts     atomic.Int64 // how many more requests are closed without an answer
}

func newFarRelay(t *testing.T, a *authority, endpoint string, cuts int64) *farRelay {
	t.Helper()
	identity := t.TempDir()
	a.identify(identity, "n2")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	f := &farRelay{listener: listener, config: configOf(t, identity), endpoint: endpoint}
	f.cuts.Store(cuts)
	go f.accept(t.Context())
	return f
}

// accept leaves the second connection without a handshake until the test ends. The first one is the watch and the
// second one a spare, so all requests use new connections.
func (f *farRelay) accept(ctx context.Context) {
	for n := 1; ; n++ {
		raw, err := f.listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = raw.Close() }()
			if n == 2 {
				<-ctx.Done()
				return
			}
			f.answer(tls.Server(raw, f.config))
		}()
	}
}

func (f *farRelay) answer(conn *tls.Conn) {
	data, err := readFrame(conn)
	var request struct{ Watch bool }
	if err != nil || json.Unmarshal(data, &request) != nil {
		return
	}
	if request.Watch {
		for {
			if _, err := conn.Write(frame(message{"open": []string{f.endpoint}}.encode())); err != nil {
				return
			}
			<-time.After(time.Second)
		}
	}
	if f.cuts.Add(-1) >= 0 {
		return
	}
	_, _ = conn.Write(append(append(frame(message{}.encode()), frame([]byte("hello"))...), frame(nil)...))
	_, _ = io.Copy(io.Discard, conn) // until the other end closes the connection
}

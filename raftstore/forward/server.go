package forward

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// clientSilence is the timeout for a silent client. It sends a ping every second.
const clientSilence = 15 * time.Second

// Server answers the requests of other nodes.
type Server struct {
	Handler Handler
	// Authorize checks whether a peer may propose a transaction; nil: it may propose everything. It can change the
	// transaction.
	Authorize func(peer string, txn *core.Txn) error
	Logger    hclog.Logger // nil: none
}

// Serve answers requests on the connection of a peer until it ends, closes it, and returns the reason; nil: the peer
// has closed it.
func (s *Server) Serve(ctx context.Context, conn net.Conn, peer string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // unblocks both
	session := &session{server: s, peer: peer, conn: conn, wake: make(chan struct{}, 1)}
	var writer sync.WaitGroup
	writer.Go(func() {
		if err := session.write(ctx); err != nil {
			cancel(err)
		}
	})
	cancel(session.read(ctx))
	if stop() {
		_ = conn.Close()
	}
	session.work.Wait()
	writer.Wait()
	if cause := context.Cause(ctx); !errors.Is(cause, io.EOF) {
		return cause
	}
	return nil
}

// session is one connection. Transactions are decoded one after the other, and wait without a goroutine. So a large
// number of them does not take CPU time from Raft.
type session struct {
	server *Server
	peer   string
	conn   net.Conn
	wake   chan struct{}  // has an element when answers is not empty
	work   sync.WaitGroup // requests with a goroutine

	mu       sync.Mutex
	inFlight int // read, and without a written response
	bytes    int // size of their payloads
	answers  []answered
}

// answered is a response with the size of its request.
type answered struct {
	frame
	size int
}

// A client waits for at most maxInFlight requests, but may have cancelled others.
const maxUnanswered = 4 * maxInFlight

var errFlood = errors.New("far more requests at a time than are taken")

func (s *session) read(ctx context.Context) error {
	r := bufio.NewReaderSize(s.conn, bufferSize)
	for {
		if r.Buffered() == 0 {
			if err := s.conn.SetReadDeadline(time.Now().Add(clientSilence)); err != nil {
				return err
			}
		}
		f, err := readFrame(r)
		if err != nil {
			return err
		}
		requests, bytes := s.enter(len(f.payload))
		switch {
		case requests > maxUnanswered || bytes > 2*maxInFlightBytes:
			return errFlood
		case f.kind == kindPing:
			s.send(f, kindPong, nil)
		case requests > maxInFlight || bytes > maxInFlightBytes:
			e := core.Errorf(core.CodeUnavailable, "node %q sends more requests at a time than are taken", s.peer)
			e.RetryAfter = 100 * time.Millisecond
			s.send(f, kindError, encodeFailure(e, 0))
		case f.kind == kindPropose:
			s.propose(f)
		default:
			s.work.Go(func() {
				kind, payload := s.handle(ctx, f)
				s.send(f, kind, payload)
			})
		}
	}
}

func (s *session) enter(size int) (requests, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight++
	s.bytes += size
	return s.inFlight, s.bytes
}

// send queues the response to f. It does not block: the number of requests limits the queue.
func (s *session) send(f frame, kind byte, payload []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers = append(s.answers, answered{frame{kind: kind, id: f.id, payload: payload}, len(f.payload)})
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// take returns the queued responses.
func (s *session) take() []answered {
	s.mu.Lock()
	defer s.mu.Unlock()
	batch := s.answers
	s.answers = nil
	return batch
}

func (s *session) leave(batch []answered) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight -= len(batch)
	for i := range batch {
		s.bytes -= batch[i].size
	}
}

// write sends responses. Those that are queued at the same time are sent in one write.
func (s *session) write(ctx context.Context) error {
	w := bufio.NewWriterSize(s.conn, bufferSize)
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return nil
		}
		if err := s.conn.SetWriteDeadline(time.Now().Add(clientSilence)); err != nil {
			return err
		}
		for batch := s.take(); len(batch) > 0; batch = s.take() {
			for i := range batch {
				if err := batch[i].writeTo(w); err != nil {
					return err
				}
			}
			s.leave(batch)
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

// propose decodes a transaction and passes it to the handler.
func (s *session) propose(f frame) {
	fail := func(err error) { s.send(f, kindError, encodeFailure(err, s.server.Handler.Progress().Seq)) }
	left, record, err := cutRemaining(f.payload)
	if err != nil {
		fail(err)
		return
	}
	txn, err := audit.Decode(record)
	if err == nil && s.server.Authorize != nil {
		if err = s.server.Authorize(s.peer, &txn); err != nil && s.server.Logger != nil {
			s.server.Logger.Warn("refused a transaction of another node", "peer", s.peer, "verb", txn.Meta.Verb, "error", err)
		}
	}
	if err != nil {
		fail(err)
		return
	}
	var until time.Time
	if left > 0 {
		until = time.Now().Add(left)
	}
	s.server.Handler.Propose(txn, until, func(receipt core.Receipt, err error) {
		if err != nil {
			fail(err)
			return
		}
		s.send(f, kindReceipt, encodeReceipt(receipt))
	})
}

// handle answers one of the other requests.
func (s *session) handle(ctx context.Context, f frame) (kind byte, payload []byte) {
	handler := s.server.Handler
	var err error
	switch f.kind {
	case kindIndex:
		var seq uint64
		seq, err = s.readIndex(ctx, f.payload)
		if err == nil {
			return kindSeq, binary.BigEndian.AppendUint64(nil, seq)
		}
	case kindProgress:
		payload, err = json.Marshal(handler.Progress())
		if err == nil {
			return kindReport, payload
		}
	case kindCompare:
		payload, err = s.compare(ctx, f.payload)
		if err == nil {
			return kindHead, payload
		}
	case kindRecords:
		payload, err = s.records(ctx, f.payload)
		if err == nil {
			return kindRaw, payload
		}
	default:
		err = core.Errorf(core.CodeUnsupported, "a request of kind %d, which this instard does not know", f.kind).
			WithHint("all nodes of a cluster should run the same version of instard")
	}
	return kindError, encodeFailure(err, 0)
}

func (s *session) readIndex(ctx context.Context, payload []byte) (uint64, error) {
	left, _, err := cutRemaining(payload)
	if err != nil {
		return 0, err
	}
	if left > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, left)
		defer cancel()
	}
	return s.server.Handler.ReadIndex(ctx)
}

func (s *session) compare(ctx context.Context, payload []byte) ([]byte, error) {
	var head core.TreeHead
	if err := json.Unmarshal(payload, &head); err != nil {
		return nil, core.Errorf(core.CodeInvalid, "the tree head does not decode: %w", err)
	}
	mine, err := s.server.Handler.Compare(ctx, s.peer, head)
	if err != nil {
		return nil, err
	}
	return json.Marshal(mine)
}

package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/coder/websocket"
)

// session is a WebSocket. A goroutine always reads, so that a close by the server is answered immediately.
type session struct {
	conn     *websocket.Conn
	messages chan []byte
	ended    chan struct{} // closed after err is set
	err      error
	until    time.Time
}

var (
	errMoved     = errors.New("the server went away and said so")
	errWrongEcho = errors.New("wrong echo")
)

// moveDelay is how long a user waits before it reconnects to a server that went away.
const moveDelay = 20 * time.Millisecond

// webSocket is a user that opens a session, sends messages at the planned times, and waits for their echoes. It
// closes the session after its duration and opens a new one. If the server closes the session, it reconnects
// immediately and repeats the messages without an echo.
func (r *Run) webSocket(ctx context.Context, s Stream, plan schedule) {
	var current *session
	defer func() {
		if current != nil {
			r.closeSession(current)
		}
	}()
	for n := 0; plan.wait(ctx, n) && r.another(); n++ {
		if current != nil && time.Now().After(current.until) {
			r.closeSession(current)
			current = nil
		}
		current = r.echo(s, current, plan.at(n), fmt.Appendf(nil, "message %d of %d", n, plan.offset))
	}
}

// echo sends a message and records the result. It returns the session if it still works.
func (r *Run) echo(s Stream, current *session, intended time.Duration, message []byte) *session {
	record := Record{Kind: Echo, Revision: NoRevision, Intended: intended, Begin: r.now()}
	deadline := time.Now().Add(r.config.Timeout)
	for {
		var err error
		if current == nil {
			current, err = r.openSession(s)
		}
		if err == nil {
			err = current.echo(message, deadline)
		}
		if err == nil {
			record.Status = http.StatusSwitchingProtocols
			record.FirstByte = r.now()
			record.End = record.FirstByte
			r.book.add(record, "")
			return current
		}
		if !r.again(current, err, deadline) {
			r.failed(record, outcomeOf(err), err)
			return nil
		}
		current = nil
	}
}

// again closes a session that failed with err, which is nil if none could be opened. It reports whether the message
// may be sent in another session.
func (r *Run) again(broken *session, err error, deadline time.Time) bool {
	if broken != nil {
		_ = broken.conn.CloseNow()
	}
	if errors.Is(err, errMoved) && time.Now().Before(deadline) {
		r.book.count(&r.book.moved)
		<-time.After(moveDelay)
		return true
	}
	if broken != nil {
		r.book.count(&r.book.lost)
	}
	return false
}

func outcomeOf(err error) Outcome {
	if errors.Is(err, errWrongEcho) {
		return WrongBody
	}
	return TransportError
}

// openSession opens a session, records the handshake as a separate request, and waits for the greeting.
func (r *Run) openSession(s Stream) (*session, error) {
	now := r.now()
	record := Record{Kind: WebSocket, Revision: NoRevision, Intended: now, Begin: now}
	ctx, cancel := context.WithTimeout(context.Background(), r.config.Timeout)
	defer cancel()
	transport := &http.Transport{DialContext: dialer(r.config.Timeout).DialContext, DisableKeepAlives: true}
	//nolint:bodyclose // see the documentation of Dial: the body need not be closed
	conn, res, err := websocket.Dial(ctx, "ws://"+r.config.Target+s.Path, &websocket.DialOptions{
		Host: r.config.Host, HTTPClient: &http.Client{Transport: transport},
	})
	if res != nil {
		record.FirstByte = r.now()
		record.Status = uint16(res.StatusCode)
		record.Revision = r.revision(res.Header)
	}
	if err != nil {
		outcome := TransportError
		if res != nil {
			outcome = BadStatus
		}
		r.failed(record, outcome, err)
		return nil, err
	}
	if err := r.greeted(ctx, s, conn, res, record); err != nil {
		_ = conn.CloseNow()
		return nil, err
	}
	opened := &session{
		conn: conn, messages: make(chan []byte, 1), ended: make(chan struct{}), until: time.Now().Add(s.Session),
	}
	go opened.read()
	return opened, nil
}

// greeted waits for the greeting and records the handshake.
func (r *Run) greeted(ctx context.Context, s Stream, conn *websocket.Conn, res *http.Response, record Record) error {
	r.book.count(&r.book.sessions)
	_, greeting, err := conn.Read(ctx)
	switch {
	case websocket.CloseStatus(err) == websocket.StatusGoingAway:
		err = errMoved
	case err != nil:
		r.book.count(&r.book.lost)
		err = fmt.Errorf("no greeting: %w", err)
		r.failed(record, TransportError, err)
		return err
	case s.Check != nil:
		if err = s.Check(Exchange{Status: res.StatusCode, Header: res.Header, Body: greeting}); err != nil {
			r.failed(record, WrongBody, err)
			return err
		}
	}
	record.End = r.now()
	r.book.add(record, "")
	return err
}

func (s *session) read() {
	defer close(s.ended)
	for {
		_, data, err := s.conn.Read(context.Background())
		if err != nil {
			s.err = err
			return
		}
		select {
		case s.messages <- data:
		default:
			s.err = fmt.Errorf("%w %.40q without a request", errWrongEcho, data)
			return
		}
	}
}

func (s *session) echo(message []byte, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if err := s.conn.Write(ctx, websocket.MessageText, message); err != nil {
		return s.why(ctx, err)
	}
	select {
	case got := <-s.messages:
		if !bytes.Equal(got, message) {
			return fmt.Errorf("%w %.40q of %.40q", errWrongEcho, got, message)
		}
		return nil
	case <-s.ended:
		return s.why(ctx, s.err)
	case <-ctx.Done():
		return fmt.Errorf("no echo: %w", ctx.Err())
	}
}

// why returns the reason why a session ended. The reader knows it, but writes fail with various errors after the peer
// has closed the session.
func (s *session) why(ctx context.Context, err error) error {
	select {
	case <-s.ended:
		err = s.err
	case <-ctx.Done():
	}
	if websocket.CloseStatus(err) == websocket.StatusGoingAway {
		return errMoved
	}
	return err
}

// closeSession closes a session with the closing handshake.
func (r *Run) closeSession(s *session) {
	err := s.conn.Close(websocket.StatusNormalClosure, "")
	<-s.ended
	status := websocket.CloseStatus(s.err)
	switch {
	case status == websocket.StatusGoingAway:
		r.book.count(&r.book.moved)
	case err == nil && errors.Is(s.err, net.ErrClosed):
		// If both sides close at the same time, the handshake succeeds (err), but the reader may find the connection
		// closed before it has read the frame of the other side.
	case status != websocket.StatusNormalClosure:
		r.book.count(&r.book.lost)
		now := r.now()
		r.failed(Record{Kind: Echo, Revision: NoRevision, Intended: now, Begin: now}, TransportError,
			fmt.Errorf("session not closed cleanly: %w", errors.Join(err, s.err)))
	}
}

package front

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// attempt is one attempt to get the answer to an HTTP/1.1 request from an endpoint. A connection reuses one value for
// all its requests.
type attempt struct {
	*conn
	buf     *buffer // from the pool, while the answer is passed on; nil while waiting for it
	options *route.Options

	pump      chan error // gives the result of sending the body; nil: the body went with the head
	pumpDone  atomic.Bool
	continued bool // the client was told to send the body
	started   bool // the answer's head went to the client
	exchanged bool // the exchange with the endpoint is finished
	end       bool // the client's connection ends with this answer
	keep      bool // the client's connection can carry another request
}

// begin prepares for the next attempt.
func (p *attempt) begin(options *route.Options) {
	p.options, p.pump = options, nil
	p.pumpDone.Store(false)
	p.continued, p.started, p.exchanged, p.end, p.keep = false, false, false, false, false
}

func (p *attempt) borrowBuffer() { p.buf = buffers.Get().(*buffer) }

func (p *attempt) returnBuffer() {
	if p.buf != nil {
		buffers.Put(p.buf)
		p.buf = nil
	}
}

// errClient is a failure on the client's side.
var errClient = errors.New("client failed")

// receive reads the answer and passes it on. An error means that the client has not got the whole answer.
func (p *attempt) receive() error {
	p.x.await(time.Now(), p.options.ResponseTimeout)
	for {
		if err := p.x.readHead(p.headRequest); err != nil {
			return err
		}
		res := &p.x.up.Response
		if res.Status >= 200 {
			break
		}
		if res.Status == 101 {
			return p.upgrade()
		}
		if err := p.interim(res); err != nil {
			return err
		}
	}
	return p.relay()
}

// interim passes on an interim answer (1xx). HTTP/1.0 has none, and 100 goes only to clients that wait for it.
func (p *attempt) interim(res *http1.Response) error {
	if p.req.Minor == 0 || res.Status == 100 && (!p.req.Continue || p.continued) {
		return nil
	}
	p.continued = p.continued || res.Status == 100
	p.write.push(p.nc, time.Now())
	if _, err := p.nc.Write(appendInterim(nil, res)); err != nil {
		return errClient
	}
	return nil
}

// relay passes the final answer on.
func (p *attempt) relay() error {
	res, gzip := p.x.finalHead()
	now := time.Now()
	framing := answerFraming{minor: p.req.Minor, headRequest: p.headRequest, end: p.req.Close || p.listener.ending()}
	if p.pump != nil && !p.pumpDone.Load() {
		// The endpoint may not read the rest of the body, and then the client's connection cannot be reused.
		framing.end = framing.end || res.Close || res.Status >= 400 || p.req.Continue && !p.continued
	}
	if p.x.flight.Preview {
		framing.preview = p.x.flight.Revision
	}
	framing.cookie = p.x.cookie
	p.borrowBuffer()
	defer p.returnBuffer()
	out := framing.appendResponse(p.buf[:0], res, now)
	p.started, p.end = true, framing.end
	var err error
	if gzip {
		err = p.relayCompressed(out, framing.chunked)
	} else {
		err = p.relayBody(out, framing.chunked, now)
	}
	if err != nil {
		if p.exchanged {
			return nil // only the client has failed to read the last bytes
		}
		return err
	}
	p.finish()
	return nil
}

// relayBody sends the head, which is in out, and the body. Body bytes that have arrived go out with the head, the
// others as soon as they arrive.
func (p *attempt) relayBody(out []byte, chunked bool, now time.Time) error {
	body := p.x.body()
	n, err := 0, error(nil)
	start := len(out) + http1.ChunkRoom
	if start < len(p.buf)/2 { // otherwise a very long head is sent alone
		n, err = p.first(body, p.buf[start:len(p.buf)-http1.ChunkTail])
	}
	for {
		p.write.push(p.nc, now)
		p.x.noteBytes(n)
		out = p.frame(out, start, n, chunked, errors.Is(err, io.EOF), body)
		done := body.Done()
		if !p.writePart(out, done) {
			return errClient
		}
		if done {
			return nil
		}
		if err != nil {
			return err
		}
		n, err = p.next(body, n >= bulk)
		out, start, now = p.buf[:0], http1.ChunkRoom, time.Now()
	}
}

// writePart sends a part of the answer, and reports whether the client has taken it. done: it is the last one.
func (p *attempt) writePart(out []byte, done bool) bool {
	if done && (p.pump == nil || p.pumpDone.Load()) {
		// Before the last bytes are sent: a client that has them must not find the request in flight.
		p.finishExchange(p.pump == nil || <-p.pump == nil)
	} else {
		p.x.beginStream()
	}
	if len(out) == 0 {
		return true
	}
	_, err := p.nc.Write(out)
	return err == nil
}

// first reads the part of the body that has arrived already, without waiting.
func (p *attempt) first(body *http1.Body, room []byte) (n int, err error) {
	n, err = gather(body, room, false)
	if raw := body.Raw(); raw > 0 && err == nil {
		// More of the body may have arrived than fits into the reader's buffer.
		more := p.x.up.TryRead(room[n:min(int64(len(room)), int64(n)+raw)])
		body.Advance(more)
		n += more
	}
	return n, err
}

// next waits for more of the body. It returns the large buffer to the pool while it waits, unless data arrives
// steadily, so that slow streams use little memory.
func (p *attempt) next(body *http1.Body, flowing bool) (int, error) {
	if !body.Ready() && (!flowing || body.Raw() == 0) {
		p.returnBuffer()
		_ = p.x.up.Reader.Fill(maxHead) // the next read returns its error again
		p.borrowBuffer()
	}
	return gather(body, p.buf[http1.ChunkRoom:len(p.buf)-http1.ChunkTail], true)
}

// frame frames the n bytes of body at p.buf[start:] and puts the head, which is in out, directly before them.
func (p *attempt) frame(out []byte, start, n int, chunked, last bool, body *http1.Body) []byte {
	if n > 0 {
		data := p.buf[start : start+n]
		if chunked {
			data = http1.Chunk(p.buf[start-http1.ChunkRoom:], n)
			start += n + http1.ChunkTail - len(data)
		}
		// The head is moved and not the body, because it is usually shorter.
		at := start - len(out)
		copy(p.buf[at:start], out)
		out = p.buf[at : start+len(data)]
	}
	if chunked && last {
		out = http1.AppendLastChunk(out, body.Trailer)
	}
	return out
}

// finishExchange ends the exchange with the endpoint after its whole answer. sent: it has read the whole request.
func (p *attempt) finishExchange(sent bool) {
	res := &p.x.up.Response
	p.end = p.unwatch() || p.end
	reuse := sent && !res.Close && !res.Suspect && p.x.up.Body.Done()
	p.x.finish(route.Outcome{Failed: p.x.hasFailed(), Now: time.Now()}, reuse)
	p.exchanged = true
}

// finish ends an attempt after the whole answer was passed on.
func (p *attempt) finish() {
	sent := true
	if !p.exchanged {
		if p.end && !p.pumpDone.Load() {
			p.interrupt()
		}
		sent = <-p.pump == nil
		p.finishExchange(sent)
	}
	if p.pump == nil {
		p.in.Discard(int(p.req.Length))
	}
	p.keep = sent && !p.end
	if !sent {
		p.linger()
	}
}

// interrupt ends the goroutine that sends the body.
func (p *attempt) interrupt() {
	_ = p.nc.SetReadDeadline(time.Unix(1, 0))
	p.x.closeUpstream()
}

// fail ends an attempt without a complete answer, and reports whether the client's connection can be used for another
// request.
func (p *attempt) fail(err error) bool {
	reply := failure(err)
	client := errors.Is(err, errClient)
	if p.pump != nil {
		interrupted := !p.pumpDone.Load() && len(p.pump) == 0
		if interrupted {
			p.interrupt()
		}
		switch perr := <-p.pump; {
		case perr == nil, errors.Is(perr, errEndpoint), interrupted:
		case errors.Is(perr, http1.ErrBody):
			reply, client = badBody, true
		case errors.Is(perr, errTooLarge):
			reply, client = tooLarge, true
		case errors.Is(perr, os.ErrDeadlineExceeded):
			reply, client = slowRequest, true
		default:
			reply, client = nil, true
		}
	} else if p.x.wasAborted() {
		reply, client = nil, true // the client has disconnected, or the drain deadline has passed
	}
	if p.unwatch() {
		reply, client = nil, true
	}
	if !client {
		p.listener.server.reportFailure(&p.x, err)
	}
	p.x.finish(route.Outcome{Failed: !client, Aborted: client, Now: time.Now()}, false)
	if p.started || reply == nil || errors.Is(err, errClient) {
		return false
	}
	return p.refuse(p.x.withPages(reply))
}

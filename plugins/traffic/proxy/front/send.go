package front

import (
	"errors"
	"io"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
)

// sendWhole sends a request whose whole body has been received. It ignores errors, because the endpoint may have
// answered before it closed; receive finds out.
func (p *attempt) sendWhole() {
	p.borrowBuffer()
	defer p.returnBuffer()
	out := p.peer.appendRequest(p.buf[:0], p.x.outgoing(&p.req))
	if p.req.Length > 0 {
		out = append(out, p.in.Bytes()[:p.req.Length]...)
	}
	_, _ = p.x.up.Write(out)
}

// sendStream sends the head, and starts a goroutine that sends the body as it arrives. So the answer can begin before
// the body has ended.
func (p *attempt) sendStream() {
	p.borrowBuffer()
	_, _ = p.x.up.Write(p.peer.appendRequest(p.buf[:0], p.x.outgoing(&p.req)))
	p.returnBuffer()
	p.taken = true
	p.pump = make(chan error, 1)
	p.x.sending.Store(true)
	go func() {
		err := p.sendBody()
		p.x.sending.Store(false)
		p.pumpDone.Store(err == nil)
		p.pump <- err
		if err != nil && !errors.Is(err, errEndpoint) {
			p.x.closeUpstream() // ends the wait for an answer; the connection cannot be reused
		}
	}()
}

// errEndpoint is a failure to send to the endpoint.
var errEndpoint = errors.New("endpoint takes no more")

// errTooLarge is a body over the route's limit.
var errTooLarge = errors.New("body too large")

// bulk is the size of a read from which on data counts as arriving steadily.
const bulk = headBuffer

// sendBody sends the request's body as it arrives. It holds a large buffer only while data arrives steadily, so that
// slow clients use little memory.
func (p *attempt) sendBody() error {
	up := p.x.up
	var stall deadline
	defer func() { _ = up.SetWriteDeadline(time.Time{}) }()
	var total int64
	for flowing := false; ; {
		now := time.Now()
		if left := p.readBy.Sub(now); left < stallTimeout/2 || left > 2*stallTimeout {
			p.setReadBy(now.Add(stallTimeout))
		}
		if !p.reqBody.Ready() && (!flowing || p.reqBody.Raw() == 0) {
			_ = p.in.Fill(maxHead) // an end or error will be found again
		}
		buf := buffers.Get().(*buffer)
		n, err := gather(&p.reqBody, buf[http1.ChunkRoom:len(buf)-http1.ChunkTail], true)
		flowing = n >= bulk
		total += int64(n)
		if p.options.MaxBody > 0 && total > p.options.MaxBody {
			buffers.Put(buf)
			return errTooLarge // before the last part is sent: the endpoint must not process an incomplete request
		}
		stall.push(up, now)
		werr := p.sendPart(buf, n, errors.Is(err, io.EOF))
		buffers.Put(buf)
		switch {
		case werr != nil:
			return errEndpoint
		case err != nil && !errors.Is(err, io.EOF):
			return err
		case p.reqBody.Done():
			return nil
		}
	}
}

// sendPart sends n bytes of body in buf, in the framing of the request.
func (p *attempt) sendPart(buf *buffer, n int, last bool) error {
	out := buf[http1.ChunkRoom : http1.ChunkRoom+n]
	if p.req.Chunked {
		out = out[:0]
		if n > 0 {
			out = http1.Chunk(buf[:], n)
		}
		if last {
			out = http1.AppendLastChunk(out, p.reqBody.Trailer)
		}
	}
	if len(out) == 0 {
		return nil
	}
	_, err := p.x.up.Write(out)
	return err
}

// gather reads the part of a body that has arrived. With wait, it waits for the first bytes.
func gather(body *http1.Body, buf []byte, wait bool) (n int, err error) {
	for n < len(buf) && err == nil && (wait && n == 0 || body.Ready()) {
		var m int
		m, err = body.Read(buf[n:])
		n += m
	}
	return n, err
}

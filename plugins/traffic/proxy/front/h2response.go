package front

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// receive reads the answer and passes it on.
func (s *stream) receive(options *route.Options) error {
	s.x.await(time.Now(), options.ResponseTimeout)
	headRequest := s.r.Method == http.MethodHead
	for {
		if err := s.x.readHead(headRequest); err != nil {
			return err
		}
		res := &s.x.up.Response
		if res.Status >= 200 {
			return s.relay(headRequest)
		}
		if res.Status == 101 {
			return errUnrequestedUpgrade
		}
		if res.Status != 100 { // net/http itself answers an Expect
			s.header(res)
			s.w.WriteHeader(res.Status)
			clear(s.w.Header())
			s.setEnd()
		}
	}
}

func (s *stream) header(res *http1.Response) {
	h := s.w.Header()
	for i := range res.Fields {
		if f := &res.Fields[i]; f.Kind.IsPassedToClient() && !http1.EqualFold(f.Name, "trailer") {
			h.Add(string(f.Name), string(f.Value))
		}
	}
}

// setEnd adds "Connection: close" when the listener is closing. net/http turns it into a GOAWAY.
func (s *stream) setEnd() {
	if s.listener.ending() {
		s.w.Header().Set("Connection", "close")
	}
}

func (s *stream) relay(headRequest bool) error {
	res, gzip := s.x.finalHead()
	var packer *compressor
	if gzip {
		packer = newCompressor()
		defer compressors.Put(packer)
	}
	s.header(res)
	h := s.w.Header()
	s.setEnd()
	switch {
	case headRequest && res.Declared >= 0, res.Status == 304 && res.Declared >= 0:
		h.Set("Content-Length", strconv.FormatInt(res.Declared, 10))
	case res.Length >= 0 && !headRequest && res.Status != 204 && res.Status != 304:
		h.Set("Content-Length", strconv.FormatInt(res.Length, 10))
	}
	if h.Get("Content-Type") == "" {
		h["Content-Type"] = nil // not guessed
	}
	if s.x.flight.Preview {
		h.Set(RevisionHeader, strconv.Itoa(s.x.flight.Revision))
	}
	if s.x.cookie != "" {
		h.Add("Set-Cookie", s.x.cookie)
		h.Add("Cache-Control", cookieCaching)
	}
	s.started = true
	s.w.WriteHeader(res.Status)
	body := s.x.body()
	buf := h2buffers.Get().(*h2buffer)
	defer h2buffers.Put(buf)
	for wait := false; !body.Done(); wait = true {
		n, err := gather(body, buf[:], wait)
		if now := time.Now(); s.writeBy.Sub(now) < stallTimeout/2 {
			s.writeBy = now.Add(stallTimeout)
			_ = s.control.SetWriteDeadline(s.writeBy)
		}
		if !body.Done() {
			s.x.beginStream()
		}
		part := buf[:n]
		if gzip {
			part = packer.compress(part, body.Done())
		}
		if len(part) > 0 {
			_, werr := s.w.Write(part)
			if werr != nil {
				return errClient
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if !body.Done() && s.control.Flush() != nil {
			return errClient
		}
	}
	for _, f := range body.Trailer {
		if !http1.ForbiddenTrailer(f) {
			h.Add(http.TrailerPrefix+string(f.Name), string(f.Value))
		}
	}
	return nil
}

// pumpEnds is how long the goroutine that sends the body may take to end after the answer is complete.
const pumpEnds = 5 * time.Millisecond

// sent reports whether the whole body has been sent, or with which error that ended. ended is false if the endpoint has
// answered or failed before the end of the body.
func (s *stream) sent() (ended bool, err error) {
	if s.pump == nil {
		return true, nil
	}
	patience := time.After(pumpEnds)
	if len(s.pump) > 0 { // on a busy machine the time may be over as well
		patience = nil
	}
	select {
	case err = <-s.pump:
		s.pump = nil
		return true, err
	case <-patience:
		return false, nil
	}
}

// end finishes the exchange. err is nil if the whole answer was passed on.
func (s *stream) end(err error) {
	res := &s.x.up.Response
	reply, client := failure(err), errors.Is(err, errClient)
	ended, perr := s.sent()
	switch {
	case errors.Is(perr, errTooLarge):
		reply, client = tooLarge, true
	case errors.Is(perr, errClient):
		client = true
	}
	sent, early := ended && perr == nil, !ended || perr != nil
	if s.r.Context().Err() != nil {
		client = true
	}
	if err == nil {
		reuse := sent && !res.Close && !res.Suspect
		s.x.finish(route.Outcome{Failed: s.x.hasFailed(), Now: time.Now()}, reuse)
		if early {
			s.linger()
		}
		return
	}
	if !early && s.r.Context().Err() != nil { // a client that leaves during its upload has not waited
		s.x.noteClientLeft(time.Now())
	}
	aborted := client || s.x.wasAborted()
	if !aborted {
		s.listener.server.reportFailure(&s.x, err)
	}
	s.x.finish(route.Outcome{Failed: !aborted, Aborted: aborted, Now: time.Now()}, false)
	if s.started {
		panic(http.ErrAbortHandler) // the only way to tell the client that the answer is incomplete
	}
	s.x.withPages(reply).write(s.w)
	if early {
		s.linger()
	}
}

// linger discards the rest of a request that has been answered, for the same reason as conn.linger: net/http would
// reset the stream. An answer without a length ends only with the stream, so the wait is shorter for those, and there
// is none for gRPC, whose status comes last.
func (s *stream) linger() {
	pause := lingerPause
	if s.w.Header().Get("Content-Length") == "" {
		pause = lingerPause / 5
	}
	if s.x.http2 || s.control.Flush() != nil {
		_ = s.r.Body.Close()
	}
	_ = s.control.SetReadDeadline(time.Now().Add(pause))
	if s.pump != nil && !errors.Is(<-s.pump, errEndpoint) {
		return // the client has sent everything, or nothing more
	}
	buf := h2buffers.Get().(*h2buffer)
	defer h2buffers.Put(buf)
	for now, end := time.Now(), time.Now().Add(lingerTime); now.Before(end); now = time.Now() {
		_ = s.control.SetReadDeadline(now.Add(pause))
		if _, err := s.r.Body.Read(buf[:]); err != nil {
			return
		}
	}
}

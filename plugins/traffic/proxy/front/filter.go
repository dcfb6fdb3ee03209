package front

import (
	"bytes"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// runFilter applies the filters of a route to a request. It returns nil if the request may go to an endpoint.
func (x *exchange) runFilter(r *route.Route, f *filter.Filter, from *peer, req *http1.Request) response {
	if x.entry != nil {
		x.entry.Route = r.ID
	}
	x.passage = nil
	if f == nil {
		return nil
	}
	x.passage = &filter.Passage{Request: *req, Client: from.client(req), Scheme: from.scheme(req)}
	r.BeginFilter()
	a := f.Run(x.passage)
	r.EndFilter()
	if a == nil {
		return nil
	}

	// An answer without a cause is what the route declares, also the 503 of its maintenance.
	if a.Cause == nil {
		r.CountOwn(route.Declined)
		return (*filterAnswer)(a)
	}

	r.CountOwn(route.Failed)
	if x.server.filterLogged.isDue() {
		x.server.logger.Warn("the route refuses requests", "route", r.ID, "error", a.Cause)
	}
	return (*filterAnswer)(a)
}

// outgoing returns a request as the endpoint gets it.
func (x *exchange) outgoing(req *http1.Request) *http1.Request {
	if x.passage == nil {
		return req
	}
	return &x.passage.Request
}

// finalHead returns the head of the endpoint's final answer as the client gets it, and whether to compress the body.
func (x *exchange) finalHead() (head *http1.Response, gzip bool) {
	x.noteStatus(x.up.Response.Status)
	if x.passage == nil {
		return &x.up.Response, false
	}
	return x.passage.Response(&x.up.Response)
}

// withPages returns an answer of the proxy with the pages and headers of the route.
func (x *exchange) withPages(a *answer) response {
	if x.passage == nil {
		return a
	}
	own := filter.Text(a.status, a.text)
	if a.retry {
		own.With("Retry-After", strconv.Itoa(retryAfter))
	}
	return (*filterAnswer)(x.passage.Own(own))
}

// forwarded returns the last element of a header, if the peer is a trusted proxy that has sent it.
func (p *peer) forwarded(r *http1.Request, name string) (last string, found bool) {
	for i := len(r.Fields) - 1; p.trusted && i >= 0; i-- {
		f := &r.Fields[i]
		if http1.EqualFold(f.Name, name) {
			return string(bytes.TrimSpace(f.Value[bytes.LastIndexByte(f.Value, ',')+1:])), true
		}
	}
	return "", false
}

// client returns the address of a request's client. It is not valid if a trusted proxy names something else.
func (p *peer) client(r *http1.Request) netip.Addr {
	text, found := p.forwarded(r, "x-forwarded-for")
	if !found {
		text = p.ip
	}
	address, err := netip.ParseAddr(text)
	if err != nil {
		withPort, _ := netip.ParseAddrPort(text)
		address = withPort.Addr()
	}
	return address.Unmap().WithZone("")
}

// scheme returns the scheme that the client of a request has used.
func (p *peer) scheme(r *http1.Request) string {
	named, _ := p.forwarded(r, "x-forwarded-proto")
	if named == "http" || named == "https" {
		return named
	}
	return p.proto()
}

// filterAnswer is a response with any headers and body.
type filterAnswer filter.Answer

func (a *filterAnswer) summary() (status, size int) { return a.Status, len(a.Body) }

func (a *filterAnswer) append(dst []byte, headRequest, end bool) []byte {
	framing := answerFraming{minor: 1, headRequest: headRequest, end: end}
	dst = framing.appendResponse(dst, &http1.Response{
		Status: a.Status, Reason: []byte(http.StatusText(a.Status)), Fields: a.Fields, Length: int64(len(a.Body)),
	}, time.Now())
	if headRequest {
		return dst
	}
	return append(dst, a.Body...)
}

func (a *filterAnswer) write(w http.ResponseWriter) {
	for _, f := range a.Fields {
		w.Header().Add(string(f.Name), string(f.Value))
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(a.Body)))
	w.WriteHeader(a.Status)
	_, _ = io.WriteString(w, a.Body) // fails only if the client has disconnected
}

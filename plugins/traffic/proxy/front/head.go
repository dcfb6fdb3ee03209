package front

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/bridge"
	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/trusted"
)

// RevisionHeader names the revision that answered; only answers to preview requests carry it.
const RevisionHeader = "Instar-Revision"

// peer has the data about a client that the proxy sends to endpoints.
type peer struct {
	address string // with the port
	ip      string
	trusted bool // a proxy whose own forwarding fields are believed
	sibling bool // a container of a project, whose requests get no forwarding fields: the engine would add none
	secure  bool
}

func (p *peer) setAddress(address string, settings *Settings, bridges *bridge.Guard) {
	if addr, err := netip.ParseAddrPort(address); err == nil {
		ip := addr.Addr().Unmap().WithZone("")
		p.address, p.ip, p.trusted = address, ip.String(), settings.trusts(ip)
		p.sibling = p.trusted && settings.Access.BridgeOnly && bridges.IsInProject(ip)
	}
}

func (p *peer) proto() string {
	if p.secure {
		return "https"
	}
	return "http"
}

// appendRequest appends the head of the request as the endpoint gets it.
func (p *peer) appendRequest(dst []byte, r *http1.Request) []byte {
	dst = append(dst, r.Method...)
	dst = append(dst, ' ')
	dst = append(dst, r.Target...)
	dst = append(dst, " HTTP/1.1\r\n"...)
	dst = http1.AppendField(dst, []byte("Host"), r.Host)
	isQuestion := filter.IsOwnQuestion(r, p.address)
	isTrusted := p.trusted || isQuestion
	var before []byte // X-Forwarded-For of a trusted proxy
	var proto, host, realIP bool
	for i := range r.Fields {
		f := &r.Fields[i]
		switch f.Kind {
		case http1.KindOther:
			dst = http1.AppendField(dst, f.Name, f.Value)
		case http1.KindForwardedFor:
			if p.sibling {
				dst = http1.AppendField(dst, f.Name, f.Value)
			} else if isTrusted && len(f.Value) > 0 {
				if before != nil {
					before = append(append(before[:len(before):len(before)], ", "...), f.Value...)
				} else {
					before = f.Value
				}
			}
		case http1.KindForwarded, http1.KindDeclared:
			if isTrusted || f.Kind == http1.KindDeclared {
				if f.Kind != http1.KindDeclared || len(f.Value) > 0 {
					dst = http1.AppendField(dst, f.Name, f.Value)
				}
				proto = proto || http1.EqualFold(f.Name, "x-forwarded-proto")
				host = host || http1.EqualFold(f.Name, "x-forwarded-host")
			} else if !realIP && trusted.IsSpelling(f.Name, trusted.RealIP) {
				dst, realIP = append(append(append(dst, "X-Real-Ip: "...), p.ip...), "\r\n"...), true
			}
		case http1.KindTE:
			if http1.EqualFold(f.Value, "trailers") {
				dst = append(dst, "TE: trailers\r\n"...)
			}
		}
	}
	if p.sibling {
		return appendRequestFraming(dst, r)
	}
	dst = append(dst, "X-Forwarded-For: "...)
	switch {
	case before == nil:
		dst = append(dst, p.ip...)
	case isQuestion:
		dst = append(dst, before...)
	default:
		dst = append(append(append(dst, before...), ", "...), p.ip...)
	}
	dst = append(dst, "\r\n"...)
	if !proto {
		dst = append(append(append(dst, "X-Forwarded-Proto: "...), p.proto()...), "\r\n"...)
	}
	if !host && len(r.Host) > 0 {
		dst = http1.AppendField(dst, []byte("X-Forwarded-Host"), r.Host)
	}
	return appendRequestFraming(dst, r)
}

func appendRequestFraming(dst []byte, r *http1.Request) []byte {
	switch {
	case r.Chunked:
		dst = append(dst, "Transfer-Encoding: chunked\r\n"...)
	case r.Sized:
		dst = http1.AppendLength(dst, r.Length)
	}
	if r.Continue {
		dst = append(dst, "Expect: 100-continue\r\n"...)
	}
	if r.Upgrade != nil {
		dst = append(dst, "Connection: Upgrade\r\n"...)
		dst = http1.AppendField(dst, []byte("Upgrade"), r.Upgrade)
	}
	return append(dst, "\r\n"...)
}

// answerFraming is how an answer is framed for an HTTP/1 client.
type answerFraming struct {
	minor       int    // of the client's version
	headRequest bool   // no body follows
	end         bool   // the connection ends with this answer
	chunked     bool   // set by appendResponse
	preview     int    // revision to name; 0: none
	cookie      string // to set; empty: none
}

// appendResponse appends the head of an answer as the client gets it and decides on its framing: a body of
// unknown length is chunked for HTTP/1.1 and ends with the connection for HTTP/1.0.
func (a *answerFraming) appendResponse(dst []byte, r *http1.Response, now time.Time) []byte {
	dst = http1.AppendStatus(dst, r.Status, r.Reason)
	date := false
	for i := range r.Fields {
		f := &r.Fields[i]
		if f.Kind.IsPassedToClient() {
			dst = http1.AppendField(dst, f.Name, f.Value)
			date = date || len(f.Name) == 4 && http1.EqualFold(f.Name, "date")
		}
	}
	if !date {
		dst = appendDate(dst, now)
	}
	if a.preview != 0 {
		dst = appendRevision(dst, a.preview)
	}
	if a.cookie != "" {
		dst = http1.AppendField(dst, []byte("Set-Cookie"), []byte(a.cookie))
		dst = http1.AppendField(dst, []byte("Cache-Control"), []byte(cookieCaching))
	}
	switch {
	case r.Length > 0, r.Length == 0 && !a.headRequest && r.Status != 204 && r.Status != 304:
		dst = http1.AppendLength(dst, r.Length)
	case r.Length == 0:
		if r.Declared >= 0 && r.Status != 204 {
			dst = http1.AppendLength(dst, r.Declared)
		}
	case a.minor == 1:
		a.chunked = true
		dst = append(dst, "Transfer-Encoding: chunked\r\n"...)
	default:
		a.end = true
	}
	switch {
	case a.end:
		dst = append(dst, "Connection: close\r\n"...)
	case a.minor == 0:
		dst = append(dst, "Connection: keep-alive\r\n"...)
	}
	return append(dst, "\r\n"...)
}

func appendRevision(dst []byte, revision int) []byte {
	dst = append(dst, RevisionHeader+": "...)
	dst = strconv.AppendInt(dst, int64(revision), 10)
	return append(dst, "\r\n"...)
}

// appendInterim appends an interim answer (1xx).
func appendInterim(dst []byte, r *http1.Response) []byte {
	dst = http1.AppendStatus(dst, r.Status, r.Reason)
	for i := range r.Fields {
		if f := &r.Fields[i]; f.Kind == http1.KindOther {
			dst = http1.AppendField(dst, f.Name, f.Value)
		}
	}
	return append(dst, "\r\n"...)
}

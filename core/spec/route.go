package spec

import (
	"cmp"
	"fmt"
	"net/mail"
	"net/netip"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"golang.org/x/net/idna"

	"github.com/instarhq/instar/core"
)

var routeSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{
		{Name: "driver"},
		{Name: "target"},
		{Name: "listen", Required: true},
		{Name: "protocol"},
		{Name: "host"},
		{Name: "path"},
		{Name: "port"},
		{Name: "drain"},
		{Name: "prefer"},
		{Name: "hosts"},
		{Name: "allow"},
		{Name: "strip_prefix"},
		{Name: "request_headers"},
		{Name: "response_headers"},
		{Name: "compress"},
		{Name: "proxy_protocol"},
	},
	Blocks: []hcl.BlockHeaderSchema{
		{Type: "tls"},
		{Type: "config"},
		{Type: "redirect"},
		{Type: "rate_limit"},
		{Type: "basic_auth"},
		{Type: "forward_auth"},
		{Type: "pages"},
	},
}

var tlsSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "certificate"}, {Name: "key"}, {Name: "acme"}, {Name: "redirect_from"},
}}

const (
	defaultDrain   = 30 * time.Second
	defaultTraffic = "proxy"
)

func (s *serviceDecoder) routes() {
	s.each("route", func(name string, block *hcl.Block) {
		f := s.read(block, routeSchema, s.at("route", name)...)
		s.places.put(block.LabelRanges[0], s.at("route", name, "name")...)
		r := core.RouteSpec{
			Name:     name,
			Driver:   f.text("driver", defaultTraffic),
			Target:   f.text("target", ""),
			Listen:   f.text("listen", ""),
			Protocol: core.Protocol(f.text("protocol", string(core.ProtocolHTTP))),
			Host:     f.text("host", ""),
			Path:     f.text("path", ""),
			Port:     s.portOf(f),
			Drain:    f.duration("drain", defaultDrain, false),
			Prefer:   core.Preference(f.text("prefer", "")),
		}
		redirectFrom := ""
		if block := f.one("tls"); block != nil {
			t := s.read(block, tlsSchema, s.at("route", name, "tls")...)
			r.TLS = &core.TLS{Certificate: t.text("certificate", ""), Key: t.text("key", ""), ACME: t.text("acme", "")}
			redirectFrom = t.text("redirect_from", "")
		}
		r.Config = s.routeConfig(f, r.Driver)
		s.spec.Routes = append(s.spec.Routes, s.expandRoute(f, r, redirectFrom)...)
	})
}

// routeConfig decodes the config block of a route by the schema of the traffic driver. If the block is missing, the
// schema's defaults and required attributes still apply.
func (s *serviceDecoder) routeConfig(f *fields, driver string) []byte {
	at := below(f.path, "config")
	block := f.one("config")
	label := f.place("driver")
	if block == nil {
		return s.driverBody(emptyBody{at: f.body}, core.DriverTraffic, driver, label, nil, at)
	}
	s.places.put(block.DefRange, at...)
	return s.driverBody(block.Body, core.DriverTraffic, driver, label, nil, at)
}

// emptyBody is the body of a missing block, at the position where it would be.
type emptyBody struct{ at hcl.Range }

func (b emptyBody) Content(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Diagnostics) {
	return hcl.EmptyBody().Content(schema)
}

func (b emptyBody) PartialContent(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Body, hcl.Diagnostics) {
	content, _, diags := hcl.EmptyBody().PartialContent(schema)
	return content, b, diags
}

func (b emptyBody) JustAttributes() (hcl.Attributes, hcl.Diagnostics) { return hcl.Attributes{}, nil }

func (b emptyBody) MissingItemRange() hcl.Range { return b.at }

func normaliseRoute(r *core.RouteSpec) {
	r.Driver = cmp.Or(r.Driver, defaultTraffic)
	r.Protocol = cmp.Or(r.Protocol, core.ProtocolHTTP)
	r.Listen = strings.ToLower(r.Listen)
	r.Host = normalHost(r.Host)
	if strings.HasPrefix(r.Path, "/") {
		r.Path = strings.TrimRight(r.Path, "/") // "/" matches the same requests as no path
	}
	r.Drain = defaulted(r.Drain, defaultDrain)
	r.Config = normalConfig(r.Config)
	r.Filters = normalFilters(r.Filters)
}

// normalHost formats a host name like in requests: in lower case, without a trailing dot, and with letters outside
// ASCII in Punycode (bücher.example is xn--bcher-kva.example).
func normalHost(host string) string {
	host = strings.ToLower(host)
	if !strings.HasSuffix(host, "..") {
		host = strings.TrimSuffix(host, ".")
	}
	if !strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }) {
		return host
	}
	name := strings.TrimPrefix(host, "*.")
	ascii, err := idna.Lookup.ToASCII(name)
	if err != nil {
		return host
	}
	return strings.TrimSuffix(host, name) + ascii
}

func (s *serviceChecker) routeSpecs() {
	isFaulty := map[string]bool{} // the routes of one block would repeat its faults
	for i := range s.spec.Routes {
		r, before := &s.spec.Routes[i], len(s.faults)
		if !isFaulty[r.BlockName()] {
			s.routeSpec(r)
			isFaulty[r.BlockName()] = len(s.faults) > before
		}
	}
}

func (s *serviceChecker) routeSpec(r *core.RouteSpec) {
	at := func(steps ...string) []string { return append([]string{"route", declaredName(r)}, steps...) }
	in := func(steps ...string) []string { return append([]string{"service", s.name}, at(steps...)...) }
	s.checkName("route", declaredName(r), in("name")...)
	s.checkName("driver", r.Driver, in("driver")...)
	if r.Target != "" {
		s.checkName("target", r.Target, in("target")...)
	}
	if _, ok := listenPort(r.Listen); !ok {
		s.fault("Invalid listen address",
			fmt.Sprintf(`%q is not a valid listen address. Write "host:port" or ":port" with a port from 1 to 65535. `+
				`Examples: ":8080", "127.0.0.1:8080", "[::1]:8080".`, r.Listen), at(listenPath(r)...)...)
	}
	if !s.hasPort(r.Port) {
		s.fault("Unknown port", s.unknownPort(r.Port), at("port")...)
	}
	switch r.Protocol {
	case core.ProtocolHTTP:
	case core.ProtocolTCP:
		if r.Host != "" || r.Path != "" {
			s.fault("Not for TCP", "A tcp route does not read requests. host and path are for the protocol http.",
				at("protocol")...)
		}
	default:
		s.fault("Unknown protocol",
			fmt.Sprintf("The protocol of a route must be http (which includes HTTP/2 and WebSocket) or tcp, not %q.",
				r.Protocol), at("protocol")...)
	}
	if r.Host != "" && !validHost(strings.TrimPrefix(r.Host, "*.")) {
		s.fault("Invalid host",
			fmt.Sprintf("%q is not a valid host. Write one name without port: shop.example, or *.shop.example.", r.Host),
			at("host")...)
	}
	if r.Path != "" && !validPrefix(r.Path) {
		s.fault("Invalid path",
			fmt.Sprintf("%q is not a valid path. It must begin with /, and cannot contain spaces, a query, or empty, "+
				". or .. segments.", r.Path), at("path")...)
	}
	s.routeTLS(r, at)
	s.routeFilters(r, at)
	s.preference(r.Prefer, at("prefer")...)
	s.duration("drain", r.Drain, time.Millisecond, 24*time.Hour, at("drain")...)
	s.config(r.Config, false, at("config")...)
}

func (s *serviceChecker) routeTLS(r *core.RouteSpec, at func(steps ...string) []string) {
	switch t := r.TLS; {
	case t == nil:
	case t.ACME == "" && (t.Certificate == "" || t.Key == ""):
		s.fault("Incomplete TLS",
			`TLS needs the paths of both a certificate and a key, on the traffic nodes, or acme = "ops@example.com" `+
				`for a certificate that instar obtains and renews.`, at("tls")...)
	case t.ACME == "":
	case t.Certificate != "" || t.Key != "":
		s.fault("Two certificates", "With acme instar obtains the certificate: leave out certificate and key.", at("tls")...)
	case !validMail(t.ACME):
		s.fault("Invalid e-mail address",
			fmt.Sprintf("acme is the e-mail address that the certificate authority writes to, as in ops@example.com; not %q.",
				t.ACME), at("tls", "acme")...)
	case r.Protocol == core.ProtocolTCP:
		s.fault("Not for TCP",
			"A certificate authority needs a host name, which a tcp route does not have: use certificate and key.",
			at("tls", "acme")...)
	case r.Host == "":
		s.fault("A certificate needs a host",
			"The certificate authority issues the certificate for the route's host, and the route has none.",
			at("tls", "acme")...)
	case !validPublicName(r.Host):
		s.fault("Not a name for a certificate",
			fmt.Sprintf("Certificate authorities issue certificates for DNS names, as in shop.example.com; not for %q.", r.Host),
			at("host")...)
	}
}

func validMail(address string) bool {
	parsed, err := mail.ParseAddress(address)
	return err == nil && parsed.Address == address && len(address) <= 254
}

// validPublicName reports whether a valid host can stand in a certificate. Authorities of one's own also know names
// without a dot.
func validPublicName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && !strings.Contains(host, "_")
}

var hostRE = regexp.MustCompile(`^([a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?\.)*[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$`)

func validHost(host string) bool {
	return len(host) <= 253 && hostRE.MatchString(host)
}

func validPrefix(p string) bool {
	return strings.HasPrefix(p, "/") && path.Clean(p) == p && len(p) <= 4096 &&
		!strings.ContainsFunc(p, func(r rune) bool { return r <= ' ' || r == '?' || r == '#' || r > '~' })
}

// listenPort returns the port of a listen address, and whether the address is valid.
func listenPort(listen string) (port string, ok bool) {
	colon := strings.LastIndexByte(listen, ':')
	if colon < 0 {
		return "", false
	}
	host, port := listen[:colon], listen[colon+1:]
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n > 65535 || strconv.Itoa(n) != port {
		return "", false
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
		addr, err := netip.ParseAddr(host)
		return port, err == nil && addr.Is6()
	}
	return port, host == "" || validHost(host)
}

// RouteConflict returns why two routes cannot exist on the same traffic target, or "" if they can.
func RouteConflict(a, b *core.RouteSpec) string { return a.Conflict(b) }

// CheckHost returns a host name as routes store it, or an error if it is not valid.
func CheckHost(host string) (string, error) {
	normal := normalHost(host)
	if !validHost(normal) {
		return "", core.Errorf(core.CodeInvalid, "%q is not a valid host", host).
			WithHint("write one name without port and wildcard: shop.example")
	}
	return normal, nil
}

func (f *flattener) route(at string, r *core.RouteSpec) {
	f.word(at+".driver", r.Driver)
	f.word(at+".target", r.Target)
	f.word(at+".listen", r.Listen)
	f.word(at+".protocol", string(r.Protocol))
	f.word(at+".host", r.Host)
	f.word(at+".path", quoted(r.Path))
	f.word(at+".port", r.Port)
	switch {
	case r.TLS.IsManaged():
		f.add(at+".tls.acme", quote(r.TLS.ACME))
	case r.TLS != nil:
		f.add(at+".tls.certificate", quote(r.TLS.Certificate))
		f.add(at+".tls.key", quote(r.TLS.Key))
	}
	f.filters(at, r.Filters)
	f.duration(at+".drain", r.Drain)
	f.word(at+".prefer", string(r.Prefer))
	f.config(at+".config", r.Config)
}

func (f *flattener) routes(s *core.Spec) {
	for i := range s.Routes {
		f.route("route"+step(s.Routes[i].Name), &s.Routes[i])
	}
}

package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/textproto"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/internal/filters"
	"github.com/instarhq/instar/sdk"
)

var (
	redirectSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "host"}, {Name: "path"}, {Name: "exact"}, {Name: "to", Required: true}, {Name: "status"},
	}}
	rateLimitSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "requests", Required: true}, {Name: "per"}}}
	basicAuthSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "secret", Required: true}, {Name: "realm"}}}
	forwardSchema   = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "url", Required: true}, {Name: "copy_headers"},
	}}
	pagesSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "bad_gateway"}, {Name: "unavailable"}, {Name: "maintenance"},
	}}
)

const (
	defaultRealm    = "Restricted"
	defaultRedirect = 308
)

// filters reads the settings that all hosts of a route block share.
func (s *serviceDecoder) filters(f *fields) core.Filters {
	out := core.Filters{
		Allow:           f.someTexts("allow", "Name at least one network, or leave it out to allow all clients."),
		StripPrefix:     f.text("strip_prefix", ""),
		RequestHeaders:  f.textMap("request_headers"),
		ResponseHeaders: f.textMap("response_headers"),
		Compress:        f.flag("compress"),
		ProxyProtocol:   int(f.integer("proxy_protocol", 0)),
	}
	with := func(name string, schema *hcl.BodySchema, read func(*fields)) {
		block := f.one(name)
		if block != nil {
			read(s.read(block, schema, below(f.path, name)...))
		}
	}
	with("rate_limit", rateLimitSchema, func(b *fields) {
		out.RateLimit = &core.RateLimit{Requests: int(b.integer("requests", 0)), Per: b.duration("per", time.Second, false)}
	})
	with("basic_auth", basicAuthSchema, func(b *fields) {
		out.BasicAuth = &core.BasicAuth{Secret: s.secretName(b), Realm: b.text("realm", "")}
	})
	with("forward_auth", forwardSchema, func(b *fields) {
		out.ForwardAuth = &core.ForwardAuth{URL: b.text("url", ""), CopyHeaders: b.texts("copy_headers")}
	})
	with("pages", pagesSchema, func(b *fields) {
		out.Pages = core.Pages{
			BadGateway: b.text("bad_gateway", ""), Unavailable: b.text("unavailable", ""),
			Maintenance: b.text("maintenance", ""),
		}
	})
	return out
}

// someTexts reads a list of strings that restricts something. It rejects an empty list, which would be stored like no
// restriction.
func (f *fields) someTexts(name, advice string) []string {
	list := f.texts(name)
	if list != nil && len(list) == 0 {
		f.addError("Empty list", fmt.Sprintf("%q is empty. %s", name, advice), f.place(name))
	}
	return list
}

// redirects reads the redirect blocks of a route, by the host that they apply to.
func (s *serviceDecoder) redirects(route *fields, hosts []string) map[string][]core.Redirect {
	byHost := map[string][]core.Redirect{}
	for i, block := range route.content.Blocks.OfType("redirect") {
		f := s.read(block, redirectSchema, below(route.path, "redirect", strconv.Itoa(i))...)
		redirect := core.Redirect{
			Path: f.text("path", ""), Exact: f.flag("exact"), To: f.text("to", ""), Status: int(f.integer("status", 0)),
		}
		only := normalHost(f.text("host", ""))
		if only != "" && !slices.Contains(hosts, only) {
			f.addError("Unknown host", fmt.Sprintf("The route does not have the host %q. Add it to hosts.", only),
				f.place("host"))
		}
		for _, host := range hosts {
			if only == "" || only == host {
				byHost[host] = append(byHost[host], redirect)
			}
		}
	}
	return byHost
}

// normalFilters returns a canonical copy, or nil if nothing is set: then a revision keeps the digest that it had before
// routes had filters.
func normalFilters(declared *core.Filters) *core.Filters {
	if declared == nil {
		return nil
	}
	f := *declared
	f.Allow = normalTexts(f.Allow, normalNetwork)
	f.StripPrefix = strings.TrimRight(f.StripPrefix, "/")
	f.RequestHeaders, f.ResponseHeaders = normalHeaders(f.RequestHeaders), normalHeaders(f.ResponseHeaders)
	f.Redirects = sorted(f.Redirects, nil)
	for i := range f.Redirects {
		r := &f.Redirects[i]
		r.Status = cmp.Or(r.Status, defaultRedirect)
		if !r.Exact {
			r.Path = strings.TrimRight(r.Path, "/")
		}
	}
	if f.RateLimit != nil {
		f.RateLimit = &core.RateLimit{Requests: f.RateLimit.Requests, Per: defaulted(f.RateLimit.Per, time.Second)}
	}
	if f.BasicAuth != nil {
		f.BasicAuth = &core.BasicAuth{Secret: f.BasicAuth.Secret, Realm: cmp.Or(f.BasicAuth.Realm, defaultRealm)}
	}
	if f.ForwardAuth != nil {
		f.ForwardAuth = &core.ForwardAuth{
			URL: f.ForwardAuth.URL, CopyHeaders: normalTexts(f.ForwardAuth.CopyHeaders, textproto.CanonicalMIMEHeaderKey),
		}
	}
	if reflect.ValueOf(f).IsZero() {
		return nil
	}
	return &f
}

// normalTexts returns the canonical forms of some texts as a sorted set.
func normalTexts(texts []string, normal func(string) string) (out []string) {
	for _, text := range texts {
		out = append(out, normal(text))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// normalNetwork writes an address or a network in CIDR notation.
func normalNetwork(text string) string {
	address, err := netip.ParseAddr(text)
	if err == nil {
		return netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()).String()
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return text
	}
	return network.Masked().String()
}

func (s *serviceChecker) routeFilters(r *core.RouteSpec, at func(steps ...string) []string) {
	f := r.Filters
	if f == nil {
		return
	}
	for _, network := range f.Allow {
		_, err := netip.ParsePrefix(network)
		if err != nil {
			s.fault("Invalid network", fmt.Sprintf(
				`%q is not an address or a network. Examples: "192.0.2.7", "10.0.0.0/8", "fd00::/8".`, network), at("allow")...)
			return
		}
	}
	var invalid *sdk.Error
	if errors.As(filters.ForDriver(f, false).Check(sdk.Protocol(r.Protocol)), &invalid) {
		s.fault("Invalid "+invalid.Attribute, sentence(invalid.Message), at(invalid.Attribute)...)
		return
	}
	s.routePrefix(r, f.StripPrefix, false, at("strip_prefix"))
	for i, redirect := range f.Redirects {
		s.routePrefix(r, redirect.Path, redirect.Exact, at("redirect"))
		if isEndless(r, i) {
			s.fault("Endless redirect", fmt.Sprintf("The redirect to %s also matches the requests for that address. "+
				"Limit it with host or path, or with exact = true to the path itself.", redirect.To), at("redirect")...)
		}
	}
}

// routePrefix checks that a route gets requests below a prefix, or for exactly this path.
func (s *serviceChecker) routePrefix(r *core.RouteSpec, prefix string, exact bool, at []string) {
	if !isBelow(prefix, r.Path) && (exact || !isBelow(r.Path, prefix)) {
		s.fault("Wrong path for the route",
			fmt.Sprintf("The route matches only requests below %s, not %q.", r.Path, prefix), at...)
	}
}

func isBelow(path, prefix string) bool { return strings.HasPrefix(path+"/", prefix+"/") }

// isEndless reports whether a valid redirect of a route leads to itself.
func isEndless(r *core.RouteSpec, index int) bool {
	to, _ := url.Parse(r.Filters.Redirects[index].To)
	port, _ := listenPort(r.Listen)
	usual := map[string]string{"http": "80", "https": "443"}
	isHere := to.Host == "" || normalHost(to.Hostname()) == r.Host && cmp.Or(to.Port(), usual[to.Scheme]) == port
	matches := func(other core.Redirect) bool {
		return cmp.Or(to.Path, "/") == other.Path || !other.Exact && isBelow(to.Path, other.Path)
	}
	return isHere && isBelow(to.Path, r.Path) && index == slices.IndexFunc(r.Filters.Redirects, matches)
}

// guardAgainstSmoke returns the setting of a route that would refuse a smoke check, or "". The check comes from the
// traffic node itself, without credentials.
func guardAgainstSmoke(r *core.RouteSpec) string {
	f := filters.ForDriver(r.Filters, false)
	source := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	listen, err := netip.ParseAddrPort(r.Listen)
	if err == nil && (listen.Addr().IsGlobalUnicast() || listen.Addr() == netip.IPv6Loopback()) {
		source = listen.Addr()
	}
	switch {
	case f == nil:
	case f.BasicAuth != nil:
		return "basic_auth"
	case f.ForwardAuth != nil:
		return "forward_auth"
	case len(f.Allow) > 0 && !slices.ContainsFunc(f.Allow, func(p netip.Prefix) bool { return p.Contains(source) }):
		return "allow without " + source.String()
	}
	return ""
}

func (f *flattener) filters(at string, with *core.Filters) {
	if with == nil {
		return
	}
	f.word(at+".allow", strings.Join(with.Allow, ", "))
	if with.RateLimit != nil {
		f.number(at+".rate_limit.requests", int64(with.RateLimit.Requests))
		f.duration(at+".rate_limit.per", with.RateLimit.Per)
	}
	if with.HTTPSPort != 0 {
		f.add(at+".redirect", fmt.Sprintf("to https at port %d", with.HTTPSPort))
	}
	for i, r := range with.Redirects {
		from := when(r.Exact, "exactly ") + cmp.Or(r.Path, "/")
		f.add(fmt.Sprintf("%s.redirect[%d]", at, i), fmt.Sprintf("%s to %s (%d)", from, r.To, r.Status))
	}
	if with.BasicAuth != nil {
		f.add(at+".basic_auth.secret", with.BasicAuth.Secret)
		f.add(at+".basic_auth.realm", quote(with.BasicAuth.Realm))
	}
	if with.ForwardAuth != nil {
		f.add(at+".forward_auth.url", quote(with.ForwardAuth.URL))
		f.word(at+".forward_auth.copy_headers", strings.Join(with.ForwardAuth.CopyHeaders, ", "))
	}
	f.word(at+".strip_prefix", quoted(with.StripPrefix))
	f.headers(at+".request_headers", with.RequestHeaders)
	f.headers(at+".response_headers", with.ResponseHeaders)
	if with.Compress {
		f.add(at+".compress", "true")
	}
	f.page(at+".pages.bad_gateway", with.Pages.BadGateway)
	f.page(at+".pages.unavailable", with.Pages.Unavailable)
	f.page(at+".pages.maintenance", with.Pages.Maintenance)
	if with.ProxyProtocol != 0 {
		f.number(at+".proxy_protocol", int64(with.ProxyProtocol))
	}
}

func (f *flattener) headers(at string, headers map[string]string) {
	for _, name := range keysOf(headers) {
		f.add(at+step(name), quote(headers[name]))
	}
}

func (f *flattener) page(at, html string) {
	if html != "" {
		f.add(at, fmt.Sprintf("%s, %.19s", sizeText(int64(len(html))), core.DigestBytes([]byte(html))))
	}
}

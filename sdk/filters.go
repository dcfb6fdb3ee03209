package sdk

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// The capabilities of traffic drivers for wildcards and Filters. Route.Needs says which ones a route needs.
const (
	CapWildcardHosts Capability = "wildcard-hosts"
	CapAllow         Capability = "allow"
	CapRateLimit     Capability = "rate-limit"
	CapRedirect      Capability = "redirect"
	CapExactRedirect Capability = "exact-redirect"
	CapMaintenance   Capability = "maintenance"
	CapBasicAuth     Capability = "basic-auth"
	CapForwardAuth   Capability = "forward-auth"
	CapStripPrefix   Capability = "strip-prefix"
	CapHeaders       Capability = "headers"
	CapCompress      Capability = "compress"
	CapPages         Capability = "pages"
	CapProxyProtocol Capability = "proxy-protocol"
)

// Filters are what a route does besides forwarding, in the order of the fields. All texts are literal. A tcp route has
// only Allow and ProxyProtocol.
//
// The client is the peer of the connection, or the one that a trusted proxy names. If a route IsGuarded, the driver
// must not give other spellings of its host and path to another route: see routing.Guards.
type Filters struct {
	// Allow has the networks of the clients; empty: all. Others get 403, or their TCP connection is closed.
	Allow     []netip.Prefix `json:"allow,omitempty"`
	RateLimit *RateLimit     `json:"rate_limit,omitempty"`
	// HTTPSPort answers every request with 308 and the same URL with https and this port; 0: no redirect.
	HTTPSPort int        `json:"https_port,omitempty"`
	Redirects []Redirect `json:"redirects,omitempty"` // the first one that matches answers
	// Maintenance answers with 503 and MaintenancePage, except to requests with a number in PreviewHeader.
	Maintenance bool         `json:"maintenance,omitempty"`
	BasicAuth   *BasicAuth   `json:"basic_auth,omitempty"`
	ForwardAuth *ForwardAuth `json:"forward_auth,omitempty"`
	// StripPrefix is removed from paths that begin with these segments, and sent as X-Forwarded-Prefix.
	StripPrefix string `json:"strip_prefix,omitempty"`
	// RequestHeaders and ResponseHeaders replace headers. An empty value removes the header.
	RequestHeaders  map[string]string `json:"request_headers,omitempty"`
	ResponseHeaders map[string]string `json:"response_headers,omitempty"`
	// Compress compresses text with gzip for clients that accept it, but no event streams.
	Compress bool  `json:"compress,omitempty"`
	Pages    Pages `json:"pages,omitzero"`
	// ProxyProtocol is the version of the PROXY header that endpoints of a tcp route get: 1 or 2; 0: none.
	ProxyProtocol int `json:"proxy_protocol,omitempty"`
}

// RateLimit limits the requests of each client. Further ones get 429, and do not count. The IPv6 addresses of one /64
// network are one client.
type RateLimit struct {
	Requests int           `json:"requests"`
	Per      time.Duration `json:"per"` // in JSON: nanoseconds
}

// Redirect sends the requests below Path to To, with the rest of their path and their query.
type Redirect struct {
	Path   string `json:"path,omitempty"` // a prefix at segment borders; empty: all requests
	To     string `json:"to"`             // a URL or a path
	Status int    `json:"status"`
	// Exact: only Path itself matches, which is not empty and may end with a slash. Only with CapExactRedirect.
	Exact bool `json:"exact,omitempty"`
}

// BasicAuth answers with 401 unless a request has the name and the password of a user.
type BasicAuth struct {
	// UsersFile has lines NAME:HASH, with hashes of bcrypt. Its content never changes, and is as secret as a private key.
	// It may appear later: until then, requests get 503.
	UsersFile string `json:"users_file"`
	Realm     string `json:"realm"`
}

// ForwardAuth sends a GET with the headers of each request to a server, and adds X-Forwarded-Method, -Proto, -Host,
// -Uri and -For. With a status of 2xx the request passes. The client gets any other answer, or 503 if there is none.
type ForwardAuth struct {
	URL string `json:"url"`
	// CopyHeaders are removed from the request, and then copied to it from the server's answer.
	CopyHeaders []string `json:"copy_headers,omitempty"`
}

// Pages are HTML documents that replace answers of the driver, but none of endpoints; empty: the driver's text.
type Pages struct {
	BadGateway  string `json:"bad_gateway,omitempty"` // 502
	Unavailable string `json:"unavailable,omitempty"` // 503
	Maintenance string `json:"maintenance,omitempty"`
}

// MaintenancePage returns the HTML document for Maintenance.
func (f *Filters) MaintenancePage() string {
	if f.Pages.Maintenance != "" {
		return f.Pages.Maintenance
	}
	return "<!doctype html>\n<title>Maintenance</title>\n<h1>Down for maintenance</h1>\n<p>Please try again later.</p>\n"
}

// IsGuarded reports whether the filters refuse some clients. f may be nil.
func (f *Filters) IsGuarded() bool {
	return f != nil && (len(f.Allow) > 0 || f.RateLimit != nil || f.BasicAuth != nil || f.ForwardAuth != nil)
}

// Needs returns the capabilities that a driver must have for the host and the filters of the route.
func (r Route) Needs() []Capability {
	var needs []Capability
	add := func(c Capability, isUsed bool) {
		if isUsed {
			needs = append(needs, c)
		}
	}
	add(CapWildcardHosts, strings.HasPrefix(r.Host, "*."))
	f := r.Filters
	if f == nil {
		return needs
	}
	add(CapAllow, len(f.Allow) > 0)
	add(CapRateLimit, f.RateLimit != nil)
	add(CapRedirect, f.HTTPSPort != 0 || len(f.Redirects) > 0)
	add(CapExactRedirect, slices.ContainsFunc(f.Redirects, func(r Redirect) bool { return r.Exact }))
	add(CapMaintenance, f.Maintenance || f.Pages.Maintenance != "")
	add(CapBasicAuth, f.BasicAuth != nil)
	add(CapForwardAuth, f.ForwardAuth != nil)
	add(CapStripPrefix, f.StripPrefix != "")
	add(CapHeaders, len(f.RequestHeaders)+len(f.ResponseHeaders) > 0)
	add(CapCompress, f.Compress)
	add(CapPages, f.Pages.BadGateway != "" || f.Pages.Unavailable != "")
	add(CapProxyProtocol, f.ProxyProtocol != 0)
	return needs
}

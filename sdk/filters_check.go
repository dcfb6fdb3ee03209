package sdk

import (
	"cmp"
	"maps"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// The limits of Filters. With them, a page and its headers fit into the buffer of 16 KiB that many proxies have.
const (
	maxPageBytes   = 12 << 10
	maxHeaderBytes = 2 << 10 // of all headers of one direction
	maxHeaders     = 32
	maxRedirects   = 100
	maxNetworks    = 1000
	maxURLBytes    = 1000
)

var (
	headerName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]*$`)
	plainPath  = regexp.MustCompile(`^(/[A-Za-z0-9._~!$&'()*+,=:@-]+)+$`)

	// connectionHeaders belong to the data plane. Another value would corrupt messages.
	connectionHeaders = []string{
		"connection", "content-length", "expect", "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding",
		"upgrade", "x-forwarded-for", "instar-preview",
	}
)

// Check returns InvalidConfig if a route with this protocol cannot have the filters. The error names the attribute of
// the route block. f may be nil.
func (f *Filters) Check(protocol Protocol) error {
	if f == nil {
		return nil
	}
	return cmp.Or(
		f.checkProtocol(protocol), f.checkClients(), f.checkRedirects(), f.checkAuthentication(),
		checkPrefix("strip_prefix", f.StripPrefix), checkHeaders("request_headers", f.RequestHeaders),
		checkHeaders("response_headers", f.ResponseHeaders), f.Pages.check(),
	)
}

func (f *Filters) checkProtocol(protocol Protocol) error {
	for _, c := range (Route{Filters: f}).Needs() {
		switch {
		case c == CapProxyProtocol && protocol != ProtocolTCP:
			return InvalidConfig("proxy_protocol", "only tcp routes send the PROXY header; http routes send X-Forwarded-For")
		case c != CapProxyProtocol && c != CapAllow && protocol == ProtocolTCP:
			return InvalidConfig("protocol", "a tcp route does not read requests, so it cannot have %s",
				strings.ReplaceAll(string(c), "-", "_"))
		}
	}
	if f.ProxyProtocol < 0 || f.ProxyProtocol > 2 {
		return InvalidConfig("proxy_protocol", "the version of the PROXY protocol is 1 or 2, not %d", f.ProxyProtocol)
	}
	return nil
}

func (f *Filters) checkClients() error {
	limit := f.RateLimit
	switch {
	case len(f.Allow) > maxNetworks:
		return InvalidConfig("allow", "a route can allow at most %d networks", maxNetworks)
	case slices.ContainsFunc(f.Allow, func(p netip.Prefix) bool { return !p.IsValid() }):
		return InvalidConfig("allow", "a network is not valid (example: 10.0.0.0/8)")
	case limit != nil && (limit.Requests < 1 || limit.Requests > 1_000_000):
		return InvalidConfig("rate_limit", "a limit has 1 to 1000000 requests, not %d", limit.Requests)
	case limit != nil && (limit.Per < time.Second || limit.Per > 24*time.Hour):
		return InvalidConfig("rate_limit", "the period of a limit is 1s to 24h, not %s", limit.Per)
	}
	return nil
}

func (f *Filters) checkRedirects() error {
	if f.HTTPSPort < 0 || f.HTTPSPort > 65535 {
		return InvalidConfig("listen", "%d is not a valid port", f.HTTPSPort)
	}
	if len(f.Redirects) > maxRedirects {
		return InvalidConfig("redirect", "a route has at most %d redirects", maxRedirects)
	}
	for _, r := range f.Redirects {
		isPath := strings.HasPrefix(r.To, "/") && !strings.HasPrefix(r.To, "//") && isWebURL("http://host"+r.To)
		if !isPath && !isWebURL(r.To) || strings.Contains(r.To, "?") {
			return InvalidConfig("redirect",
				"%q is not a URL or a path in ASCII without a query (examples: https://shop.example, /new)", r.To)
		}
		if !slices.Contains([]int{301, 302, 303, 307, 308}, r.Status) {
			return InvalidConfig("redirect", "the status of a redirect is 301, 302, 303, 307 or 308, not %d", r.Status)
		}
		if r.Exact && r.Path == "" {
			return InvalidConfig("redirect", "an exact redirect needs a path (example: /)")
		}
		if r.Exact {
			r.Path = strings.TrimSuffix(r.Path, "/")
		}
		err := checkPrefix("redirect", r.Path)
		if err != nil {
			return err
		}
	}
	return nil
}

func isWebURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.User == nil &&
		len(text) <= maxURLBytes &&
		!strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' || r == '#' })
}

func checkPrefix(attribute, prefix string) error {
	if prefix != "" && (!plainPath.MatchString(prefix) || path.Clean(prefix) != prefix || len(prefix) > maxURLBytes) {
		return InvalidConfig(attribute, "%q is not a valid path (example: /shop, without %% escapes)", prefix)
	}
	return nil
}

func (f *Filters) checkAuthentication() error {
	basic, forward := f.BasicAuth, f.ForwardAuth
	switch {
	case basic != nil && (len(basic.Realm) > 100 || hasControl(basic.Realm) || strings.ContainsAny(basic.Realm, `"\`)):
		return InvalidConfig("basic_auth", "a realm is one line of at most 100 bytes, without quotes and backslashes")
	case forward == nil:
		return nil
	case !isWebURL(forward.URL):
		return InvalidConfig("forward_auth",
			"the url must be valid and have no password (example: http://127.0.0.1:9091/api/authz/forward-auth)")
	}
	copied := map[string]string{}
	for _, name := range forward.CopyHeaders {
		copied[name] = ""
	}
	return checkHeaders("forward_auth", copied)
}

func hasControl(text string) bool { return strings.ContainsFunc(text, unicode.IsControl) }

func checkHeaders(attribute string, headers map[string]string) error {
	size := 0
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := headers[name]
		size += len(name) + len(value)
		switch {
		case !headerName.MatchString(name):
			return InvalidConfig(attribute, "%q is not a valid name of a header: use letters, digits, - and _", name)
		case slices.Contains(connectionHeaders, strings.ToLower(name)):
			return InvalidConfig(attribute, "the header %s belongs to the traffic driver, and cannot be changed", name)
		case hasControl(value) || strings.TrimSpace(value) != value:
			return InvalidConfig(attribute, "the value of %s must be one line without spaces at its ends", name)
		case strings.EqualFold(name, "host") && (!isWebURL("http://"+value) || strings.ContainsAny(value, "/?")):
			return InvalidConfig(attribute, "the header Host needs a host name as its value")
		}
	}
	if len(headers) > maxHeaders || size > maxHeaderBytes {
		return InvalidConfig(attribute, "at most %d headers with %d bytes in all are allowed", maxHeaders, maxHeaderBytes)
	}
	return nil
}

func (p Pages) check() error {
	size := max(len(p.BadGateway), len(p.Unavailable), len(p.Maintenance))
	if size > maxPageBytes {
		return InvalidConfig("pages", "a page has at most %d bytes, not %d: load images from another host",
			maxPageBytes, size)
	}
	return nil
}

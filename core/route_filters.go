package core

import (
	"slices"
	"strings"
)

// Filters are what a route does besides forwarding, in the order of the fields.
type Filters struct {
	Allow     []string   `json:"allow,omitempty"` // the networks of the clients, sorted; empty: all
	RateLimit *RateLimit `json:"rate_limit,omitempty"`
	// HTTPSPort redirects every request to the same URL with https and this port; 0: no redirect.
	HTTPSPort   int          `json:"https_port,omitempty"`
	Redirects   []Redirect   `json:"redirects,omitempty"` // the first one that matches answers
	BasicAuth   *BasicAuth   `json:"basic_auth,omitempty"`
	ForwardAuth *ForwardAuth `json:"forward_auth,omitempty"`
	StripPrefix string       `json:"strip_prefix,omitempty"`
	// RequestHeaders and ResponseHeaders replace headers, by canonical name. An empty value removes the header.
	RequestHeaders  map[string]string `json:"request_headers,omitempty"`
	ResponseHeaders map[string]string `json:"response_headers,omitempty"`
	Compress        bool              `json:"compress,omitempty"`
	Pages           Pages             `json:"pages,omitzero"`
	// ProxyProtocol is the version of the PROXY header that instances of a tcp route get; 0: none.
	ProxyProtocol int `json:"proxy_protocol,omitempty"`
}

// RateLimit limits the requests of each client at each data plane.
type RateLimit struct {
	Requests int      `json:"requests"`
	Per      Duration `json:"per"`
}

// Redirect sends the requests below Path to To, with the rest of their path and their query.
type Redirect struct {
	Path   string `json:"path,omitempty"` // empty: all requests
	To     string `json:"to"`             // a URL or a path
	Status int    `json:"status"`
	// Exact: only Path itself matches, which may end with a slash. Since level 11.
	Exact bool `json:"exact,omitempty"`
}

// BasicAuth asks clients for a name and a password.
type BasicAuth struct {
	Secret string `json:"secret"` // the name of a secret with lines of htpasswd
	Realm  string `json:"realm"`
}

// ForwardAuth asks a server whether a request may pass.
type ForwardAuth struct {
	URL         string   `json:"url"`
	CopyHeaders []string `json:"copy_headers,omitempty"` // from its answer to the request; canonical and sorted
}

// Pages are HTML documents that replace answers of the data plane; empty: its own text.
type Pages struct {
	BadGateway  string `json:"bad_gateway,omitempty"`
	Unavailable string `json:"unavailable,omitempty"`
	Maintenance string `json:"maintenance,omitempty"`
}

// UsersSecret returns the name of the secret of BasicAuth, or "". f may be nil.
func (f *Filters) UsersSecret() string {
	if f == nil || f.BasicAuth == nil {
		return ""
	}
	return f.BasicAuth.Secret
}

// UsersPin returns the pinned secret with the users of a route of the spec, or nil.
func (s *Spec) UsersPin(route *RouteSpec) *SecretPin {
	for _, pin := range s.Secrets {
		if pin.Name == route.Filters.UsersSecret() {
			return &pin
		}
	}
	return nil
}

// InstanceSecrets returns Secrets without those that only routes use.
func (s *Spec) InstanceSecrets() []SecretPin {
	return slices.DeleteFunc(slices.Clone(s.Secrets), func(pin SecretPin) bool {
		return slices.ContainsFunc(s.Routes, func(r RouteSpec) bool { return r.Filters.UsersSecret() == pin.Name }) &&
			!s.givesSecret(pin.Name) && !s.Compute.hasSecret(pin.Name)
	})
}

// GivesSecrets reports whether the driver must give secrets to instances. Those of its compute block do not count.
func (s *Spec) GivesSecrets() bool {
	return slices.ContainsFunc(s.InstanceSecrets(), func(pin SecretPin) bool {
		return s.givesSecret(pin.Name) || !s.Compute.hasSecret(pin.Name)
	})
}

func (c Compute) hasSecret(name string) bool {
	return strings.Contains(string(c.Config), SecretPlaceholder(name))
}

// givesSecret reports whether a variable or a file of the instances has a secret.
func (s *Spec) givesSecret(name string) bool {
	for _, value := range s.Env {
		if strings.Contains(value, SecretPlaceholder(name)) {
			return true
		}
	}
	return slices.ContainsFunc(s.SecretMounts, func(m SecretMount) bool { return m.Secret == name }) ||
		slices.ContainsFunc(s.Mounts, func(m Mount) bool { return slices.Contains(m.Secrets(), name) })
}

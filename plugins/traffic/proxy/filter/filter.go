// Package filter applies sdk.Filters to the requests and answers of a route. Each setting has a file.
package filter

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/sdk"
)

// step applies one setting to a request. An answer ends the request.
type step func(*Passage) *Answer

// settings are in the order in which they apply.
var settings = []struct {
	capability sdk.Capability
	newStep    func(*sdk.Filters) step
}{
	{sdk.CapAllow, allow},
	{sdk.CapRateLimit, limitRate},
	{sdk.CapRedirect, redirect},
	{sdk.CapMaintenance, showMaintenance},
	{sdk.CapBasicAuth, askPassword},
	{sdk.CapForwardAuth, askServer},
	{sdk.CapStripPrefix, stripPrefix},
	{sdk.CapHeaders, setHeaders},
	{sdk.CapCompress, compress},
	{sdk.CapPages, usePages},
	{sdk.CapProxyProtocol, announceClient},
}

// Capabilities returns those of the settings that a Filter applies.
func Capabilities() (all []sdk.Capability) {
	for _, s := range settings {
		all = append(all, s.capability)
	}
	return append(all, sdk.CapExactRedirect)
}

// Filter applies the filters of one route. It is safe for concurrent use.
type Filter struct {
	declared        *sdk.Filters
	steps           []step
	responseHeaders replacement
}

// New returns the Filter for valid filters, or nil for nil.
func New(declared *sdk.Filters) *Filter {
	if declared == nil {
		return nil
	}
	f := &Filter{declared: declared, responseHeaders: newReplacement(declared.ResponseHeaders, http1.KindOther)}
	needs := sdk.Route{Filters: declared}.Needs()
	for _, s := range settings {
		if slices.Contains(needs, s.capability) {
			f.steps = append(f.steps, s.newStep(declared))
		}
	}
	return f
}

// OrPrevious returns the previous Filter of a route if it has the same settings, and otherwise f. So a change of the
// pools does not reset the rate limit. Both may be nil.
func (f *Filter) OrPrevious(previous *Filter) *Filter {
	if f != nil && previous != nil && reflect.DeepEqual(f.declared, previous.declared) {
		return previous
	}
	return f
}

// Passage is one request, or one TCP connection, on its way through a Filter.
type Passage struct {
	Request http1.Request // Run changes it to what the endpoint gets, but does not write to its slices
	Client  netip.Addr    // not valid if a trusted proxy has named no valid one
	Scheme  string        // that the client has used

	// ProxyProtocol is the version of the PROXY header that the endpoint gets; 0: none. Run sets it.
	ProxyProtocol int

	filter  *Filter
	cookies []http1.Field              // that the answer sets
	pages   map[int]string             // by status
	encode  func(*http1.Response) bool // prepares the head of an answer for gzip; may be nil
}

// Run applies the filters. It returns nil if the request may go to an endpoint.
func (f *Filter) Run(p *Passage) *Answer {
	p.filter = f
	for _, apply := range f.steps {
		answer := apply(p)
		if answer != nil {
			return p.Own(answer)
		}
	}
	return nil
}

// Response returns the head of an endpoint's answer as the client gets it, and whether the caller must compress the
// body with gzip.
func (p *Passage) Response(from *http1.Response) (head *http1.Response, gzip bool) {
	res := *from
	res.Fields = append(p.filter.responseHeaders.apply(res.Fields), p.cookies...)
	return &res, p.encode != nil && p.encode(&res)
}

// Own returns an answer of the proxy itself with the pages and headers of the route.
func (p *Passage) Own(a *Answer) *Answer {
	own := *a
	if p.pages[a.Status] != "" {
		own.Body, own.Fields = p.pages[a.Status], pageHeaders.apply(own.Fields)
	}
	own.Fields = p.filter.responseHeaders.apply(own.Fields)
	return &own
}

// Answer is a response that no endpoint has given.
type Answer struct {
	Status int
	Fields []http1.Field
	Body   string
	Cause  error // for the proxy's log, if the operator must act
}

var pageHeaders = newReplacement(
	map[string]string{"Content-Type": "text/html; charset=utf-8", "Cache-Control": "no-store"}, http1.KindOther)

// Text returns an answer with one line of text.
func Text(status int, line string) *Answer {
	return (&Answer{Status: status, Body: line + "\n"}).With("Content-Type", "text/plain; charset=utf-8")
}

// With adds a header, and returns a.
func (a *Answer) With(name, value string) *Answer {
	a.Fields = append(a.Fields, field(name, value))
	return a
}

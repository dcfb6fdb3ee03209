package spec

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// routes joins the routes that expandRoute has made of one block.
func (x *exporter) routes() {
	blocks, redirectFrom := map[string][]*core.RouteSpec{}, map[string]string{}
	for i := range x.spec.Routes {
		if r := &x.spec.Routes[i]; r.Filters != nil && r.Filters.HTTPSPort != 0 {
			redirectFrom[r.BlockName()] = r.Listen
		} else {
			blocks[r.BlockName()] = append(blocks[r.BlockName()], r)
		}
	}
	for _, name := range keysOf(blocks) {
		x.block("route", name, func() { x.route(blocks[name], redirectFrom[name]) })
	}
}

func (x *exporter) route(byHost []*core.RouteSpec, redirectFrom string) {
	// A smoke check uses the first host of the list.
	if i := slices.IndexFunc(byHost, x.hasSmokeCheck); i > 0 {
		byHost[0], byHost[i] = byHost[i], byHost[0]
	}
	r := byHost[0]
	x.text("driver", r.Driver, defaultTraffic)
	x.text("target", r.Target, "")
	x.text("listen", r.Listen, "")
	x.text("protocol", string(r.Protocol), string(core.ProtocolHTTP))
	if r.Name == r.BlockName() {
		x.text("host", r.Host, "")
	} else {
		x.set("hosts", hclList(byHost, func(r *core.RouteSpec) string { return hclString(r.Host) }))
	}
	x.text("path", r.Path, "")
	x.port(r.Port)
	x.duration("drain", r.Drain, defaultDrain)
	x.text("prefer", string(r.Prefer), "")
	if r.Filters != nil {
		x.filters(r.Filters)
	}
	x.redirects(byHost)
	if r.TLS != nil {
		x.block("tls", "", func() {
			x.text("certificate", r.TLS.Certificate, "")
			x.text("key", r.TLS.Key, "")
			x.text("acme", r.TLS.ACME, "")
			x.text("redirect_from", redirectFrom, "")
		})
	}
	x.optionalBlock("config", func() { x.driverConfig(core.DriverTraffic, r.Driver, r.Config) })
}

func (x *exporter) hasSmokeCheck(r *core.RouteSpec) bool {
	return slices.ContainsFunc(x.spec.Rollout.Smoke, func(c core.SmokeCheck) bool { return c.Route == r.Name })
}

func (x *exporter) redirects(byHost []*core.RouteSpec) {
	of := func(r *core.RouteSpec) []core.Redirect {
		if r.Filters == nil {
			return nil
		}
		return r.Filters.Redirects
	}
	differ := slices.ContainsFunc(byHost, func(r *core.RouteSpec) bool { return !slices.Equal(of(r), of(byHost[0])) })
	if !differ {
		byHost = byHost[:1]
	}
	for _, r := range byHost {
		for _, redirect := range of(r) {
			x.block("redirect", "", func() {
				x.text("host", when(differ, r.Host), "")
				x.text("path", redirect.Path, "")
				x.flag("exact", redirect.Exact)
				x.text("to", redirect.To, "")
				x.number("status", redirect.Status, defaultRedirect)
			})
		}
	}
}

func (x *exporter) filters(f *core.Filters) {
	x.texts("allow", f.Allow)
	x.text("strip_prefix", f.StripPrefix, "")
	x.flag("compress", f.Compress)
	x.number("proxy_protocol", f.ProxyProtocol, 0)
	x.textMap("request_headers", f.RequestHeaders, hclString)
	x.textMap("response_headers", f.ResponseHeaders, hclString)
	if f.RateLimit != nil {
		x.block("rate_limit", "", func() {
			x.number("requests", f.RateLimit.Requests, 0)
			x.duration("per", f.RateLimit.Per, time.Second)
		})
	}
	if f.BasicAuth != nil {
		x.block("basic_auth", "", func() {
			x.text("secret", f.BasicAuth.Secret, "")
			x.text("realm", f.BasicAuth.Realm, defaultRealm)
		})
	}
	if f.ForwardAuth != nil {
		x.block("forward_auth", "", func() {
			x.text("url", f.ForwardAuth.URL, "")
			x.texts("copy_headers", f.ForwardAuth.CopyHeaders)
		})
	}
	x.optionalBlock("pages", func() {
		x.text("bad_gateway", f.Pages.BadGateway, "")
		x.text("unavailable", f.Pages.Unavailable, "")
		x.text("maintenance", f.Pages.Maintenance, "")
	})
}

package sdktest

import (
	"compress/gzip"
	"io"
	"strings"

	"github.com/instarhq/instar/sdk"
)

var trafficFilters = []trafficCheck{
	{"match/wildcard", "a wildcard matches one label, and ranks between an exact host and any host", checkWildcard},
	{"filter/https", "the redirect to HTTPS keeps host, path and query, and needs no endpoint", checkHTTPS},
	{"filter/redirect", "the first redirect that matches answers, with the rest of the path", checkRedirect},
	{"filter/exact-redirect", "an exact redirect matches no path below its own", checkExactRedirect},
	{"filter/maintenance", "in maintenance, all requests but previews get the page", checkMaintenance},
	{"filter/strip-prefix", "the prefix is removed in any spelling, and the rest stays as it is", checkStripPrefix},
	{"filter/headers", "declared headers replace others, and their values stay text", checkHeaders},
	{"filter/compress", "text is compressed for clients that accept it, and events do not wait", checkCompress},
	{"filter/pages", "pages replace the driver's own 502 and 503, but not those of endpoints", checkPages},
	{"filter/proxy-protocol", "the endpoints of a tcp route get the client's address", checkProxyProtocol},
}

// oddText has what the configurations of proxies interpret.
const oddText = `it's "100%" %[src] ${HOME} $host \n # {x}; é`

func checkWildcard(c *trafficRun) {
	c.require(sdk.CapWildcardHosts)
	first := c.route()
	for i, host := range []string{"", "*.b.example", "a.b.example"} {
		r := next(c.route(), pool(i+1, 1, startBackend(c, i+1).address))
		r.Listen, r.Host = first.Listen, host
		c.apply(r)
	}
	for host, revision := range map[string]string{
		"a.b.example": "3", "x.b.example": "2", "X.B.example.:80": "2", "b.example": "1", "y.x.b.example": "1",
	} {
		body, err := io.ReadAll(c.ask(insider, first, host+"/").want(200).body)
		if err != nil || strings.TrimSpace(string(body)) != "revision "+revision {
			c.Errorf("%s is answered by %q (%v), want revision %s", host, body, err, revision)
		}
	}
}

func checkHTTPS(c *trafficRun) {
	r := c.filtered(sdk.Filters{HTTPSPort: 8443})
	c.ask(insider, r, "a.example:8080/x%2Fy?z=1").want(308, "Location", "https://a.example:8443/x%2Fy?z=1")
	r = next(r)
	r.Filters = &sdk.Filters{HTTPSPort: 443}
	c.apply(r)
	c.ask(insider, r, "[::1]:8080/").want(308, "Location", "https://[::1]/")
}

func checkRedirect(c *trafficRun) {
	r := c.filtered(sdk.Filters{Redirects: []sdk.Redirect{
		{Path: "/old/it's", To: "https://b.example/$a%20'b/", Status: 302}, {Path: "/old", To: "/", Status: 301},
	}})
	c.ask(insider, r, "a.example/old/it's?x").want(302, "Location", "https://b.example/$a%20'b/?x")
	for from, to := range map[string]string{
		"/old": "/", "/%6fld/a%2Fb?c=d": "/a%2Fb?c=d", "/old//c.example": "/c.example", `/old/\c.example`: "/c.example",
	} {
		c.ask(insider, r, "a.example"+from).want(301, "Location", to)
	}
	c.ask(insider, r, "a.example/older").want(200)
	r = next(r)
	r.Filters = &sdk.Filters{Redirects: []sdk.Redirect{{To: "https://b.example", Status: 308}}}
	c.apply(r)
	c.ask(insider, r, "a.example/x?y").want(308, "Location", "https://b.example/x?y")
}

func checkExactRedirect(c *trafficRun) {
	r := c.filtered(sdk.Filters{Redirects: []sdk.Redirect{
		{Path: "/", To: "/home", Status: 302, Exact: true},
		{Path: "/app", To: "/app/", Status: 302, Exact: true},
		{Path: "/docs/", To: "/docs", Status: 302, Exact: true},
	}})
	for from, to := range map[string]string{"/": "/home", "/%61pp?x=1": "/app/?x=1", "/docs/": "/docs"} {
		c.ask(insider, r, "a.example"+from).want(302, "Location", to)
		c.ask(insider, r, "a.example"+to).want(200)
	}
}

func checkMaintenance(c *trafficRun) {
	pages := sdk.Pages{Maintenance: oddText + strings.Repeat("\n", 12<<10-len(oddText))}
	r := c.filtered(sdk.Filters{Maintenance: true, Pages: pages})
	c.ask(insider, r, "a.example/", sdk.PreviewHeader+": next").want(503, "Content-Type", "text/html; charset=utf-8").
		wantBody(pages.Maintenance)
	c.needsFeature(sdk.UnsupportedSplit)
	c.ask(insider, r, "a.example/", sdk.PreviewHeader+": 1").want(404)
	address := c.serveHTTP(mirror)
	r = next(r, pool(2, 0, address))
	r.Pools[0].Preview = true
	c.apply(r)
	c.ask(insider, r, "a.example/").want(503).wantBody(pages.Maintenance)
	c.ask(insider, r, "a.example/", sdk.PreviewHeader+": 2").want(200)
	r = next(r, pool(2, 1, address))
	r.Filters = &sdk.Filters{Pages: pages}
	c.apply(r)
	c.ask(insider, r, "a.example/").want(200)
}

func checkStripPrefix(c *trafficRun) {
	r := c.filtered(sdk.Filters{StripPrefix: "/api"})
	for from, to := range map[string]string{
		"/api": "/", "/api?x": "/?x", "/api/api/": "/api/", "/%61pi/a%2Fb%20?c=%2F": "/a%2Fb%20?c=%2F", "/api%2Fx": "/x",
	} {
		c.ask(insider, r, "a.example"+from, "X-Forwarded-Prefix: /x").
			want(200, "Got-Target", to, "Got-X-Forwarded-Prefix", "/api")
	}
	c.ask(insider, r, "a.example/apiary").want(200, "Got-Target", "/apiary", "Got-X-Forwarded-Prefix", "")
	c.ask(insider, r, "a.example/x/../api").want(400)
}

func checkHeaders(c *trafficRun) {
	long := oddText + strings.Repeat("x", 1900)
	r := c.filtered(sdk.Filters{
		RequestHeaders:  map[string]string{"X-Team": oddText, "Cookie": "", "X-Forwarded-Proto": "https", "Host": "inner"},
		ResponseHeaders: map[string]string{"X-Policy": long, "Server": "", "Content-Type": "text/x"},
	})
	c.ask(insider, r, "a.example/", "X-Team: a", "X_Team: b", "Cookie: c", "Connection: X-Team").
		want(200, "Got-X-Team", oddText, "Got-X_Team", "", "Got-Cookie", "", "Got-X-Forwarded-Proto", "https").
		want(200, "Got-Host", "inner", "Got-X-Forwarded-Host", "a.example").
		want(200, "X-Policy", long, "Server", "", "Content-Type", "text/x").wantBody(mirrorText)
	c.apply(next(r))
	c.ask(insider, r, "a.example/").want(503, "X-Policy", long)
}

func checkCompress(c *trafficRun) {
	const accept, event = "Accept-Encoding: br, gzip", "data: 1\n\n"
	r := c.filtered(sdk.Filters{Compress: true})
	packed := c.ask(insider, r, "a.example/", accept).want(200, "Content-Encoding", "gzip", "Vary", "Accept-Encoding")
	var err error
	packed.body, err = gzip.NewReader(packed.body)
	if err != nil {
		c.Fatalf("the compressed body: %v", err)
	}
	packed.wantBody(mirrorText)
	c.ask(insider, r, "a.example/").want(200).wantBody(mirrorText)
	c.ask(insider, r, "a.example/", "Accept-Encoding: gzip;q=0").want(200).wantBody(mirrorText)
	c.ask(insider, r, "a.example/encoded", accept).want(200, "Content-Encoding", "br").wantBody(mirrorText)
	events := c.ask(insider, r, "a.example/events", accept).want(200)
	events.body = io.LimitReader(events.body, int64(len(event)))
	events.wantBody(event)
}

func checkPages(c *trafficRun) {
	pages := sdk.Pages{BadGateway: "502 " + oddText, Unavailable: "503 " + oddText + strings.Repeat("\n", 12000)}
	r := c.filtered(sdk.Filters{Pages: pages})
	c.ask(insider, r, "a.example/busy").want(503).wantBody(mirrorText)
	c.ask(insider, r, "a.example/broken").want(502, "Content-Type", "text/html; charset=utf-8").wantBody(pages.BadGateway)
	c.apply(next(r))
	c.ask(insider, r, "a.example/").want(503).wantBody(pages.Unavailable)
}

func checkProxyProtocol(c *trafficRun) {
	c.require(sdk.CapProxyProtocol, sdk.CapTCP)
	echo := c.listen()
	go func() {
		for conn, err := echo.Accept(); err == nil; conn, err = echo.Accept() {
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	for version, want := range map[int]string{
		1: "PROXY TCP4 " + outsider + " ", 2: "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\x7f\x00\x00\x02",
	} {
		r := next(c.route(), pool(1, 1, echo.Addr().String()))
		r.Protocol, r.Filters = sdk.ProtocolTCP, &sdk.Filters{ProxyProtocol: version}
		c.apply(r)
		got := make([]byte, len(want))
		_, err := io.ReadFull(c.connectFrom(outsider, r, oddText), got)
		if err != nil || string(got) != want {
			c.Errorf("version %d begins with %q (%v), want %q", version, got, err, want)
		}
	}
}

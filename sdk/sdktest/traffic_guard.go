package sdktest

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficGuards = []trafficCheck{
	{"guard/allow", "clients outside the allowed networks get 403, also after a restart", checkAllow},
	{"guard/allow-tcp", "clients outside the allowed networks cannot use a tcp route", checkAllowTCP},
	{"guard/spellings", "no other spelling of a guarded host or path reaches an open route", checkSpellings},
	{"guard/rate-limit", "a client over the limit gets 429, also after a switch, and others do not", checkRateLimit},
	{"guard/rate-period", "a client over the limit passes again after the period", checkRatePeriod},
	{"guard/undeclared", "a route with a guard that the driver lacks is refused, and not served openly", checkUndeclared},
	{"guard/basic-auth", "only users with their password pass, and none while their file is missing", checkBasicAuth},
	{"guard/forward-auth", "only requests that the server accepts pass, with its headers", checkForwardAuth},
}

var onlyInsider = sdk.Filters{Allow: []netip.Prefix{netip.MustParsePrefix(insider + "/32")}}

func checkAllow(c *trafficRun) {
	r := c.filtered(onlyInsider)
	c.ask(insider, r, "a.example/").want(200).wantBody(mirrorText)
	c.ask(outsider, r, "a.example/", "X-Forwarded-For: "+insider).want(403)
	if c.Reopen != nil {
		c.Driver = c.Reopen(c)
	}
	c.ask(outsider, r, "a.example/").want(403)
	r = next(r, r.Pools...)
	r.Filters = nil
	c.apply(r)
	c.ask(outsider, r, "a.example/").want(200)
}

func checkAllowTCP(c *trafficRun) {
	c.require(sdk.CapAllow, sdk.CapTCP)
	r := next(c.route(), pool(1, 1, c.serveHTTP(mirror)))
	r.Protocol, r.Filters = sdk.ProtocolTCP, &onlyInsider
	c.apply(r)
	c.ask(insider, r, "a.example/").want(200)
	got, _ := io.ReadAll(c.connectFrom(outsider, r, "GET / HTTP/1.0\r\n\r\n")) // it may be reset
	if len(got) > 0 {
		c.Errorf("%s gets %.40q", outsider, got)
	}
}

func checkSpellings(c *trafficRun) {
	c.require(sdk.CapAllow)
	open := next(c.route(), pool(1, 1, c.serveHTTP(mirror)))
	c.apply(open)
	for _, other := range []sdk.Route{
		{Host: "a.example", Path: "/admin", Filters: &onlyInsider},
		{Host: "a.example", Path: "/admin/Public"},
		{Host: "b.example", Filters: &onlyInsider},
	} {
		r := next(c.route(), open.Pools...)
		r.Listen, r.Host, r.Path, r.Filters = open.Listen, other.Host, other.Path, other.Filters
		c.apply(r)
	}
	refused := []string{
		"B.Example/", "b.example./", "b.example.:80/", "b.example../", "b.example:80:80/", "%62.example/", "b.example,c/",
	}
	for _, path := range []string{
		"/admin", "//admin", "/%61dmin", "/%2561dmin/100%25", "/x/../admin", "/x/%2E%2e/admin", "/./admin", "/ADMIN/x",
		"/admin.", "/admin%20", "/admin;x", "/;x/admin", "/;%2fx/admin", `/\admin`, "/%5cadmin", "/%2fadmin", "/admin%2fx",
		"/admin%00", "/admin/../x", "/x/..;/admin", "/admin/Public/..;/x", "/admin/%zz",
	} {
		refused = append(refused, "a.example"+path)
	}
	for _, address := range refused {
		got := c.ask(outsider, open, address)
		if got.status/100 != 4 {
			c.Errorf("%s: status %d, want a refusal", got.request, got.status)
		}
	}
	for _, path := range []string{"/", "/administrator", "/X//y;z", "/.well-known/a%2Fb/100%25", "/admin/Public/x"} {
		c.ask(outsider, open, "a.example"+path).want(200, "Got-Target", path)
	}
	c.ask(outsider, open, "c.example/ADMIN").want(200)
	c.ask(insider, open, "a.example/admin/X//y").want(200)
}

func checkRateLimit(c *trafficRun) {
	r := c.filtered(sdk.Filters{RateLimit: &sdk.RateLimit{Requests: 3, Per: 24 * time.Hour}})
	for range 3 {
		c.ask(outsider, r, "a.example/").want(200)
	}
	if c.ask(outsider, r, "a.example/", "X-Forwarded-For: 192.0.2.1").want(429).header.Get("Retry-After") == "" {
		c.Errorf("429 has no Retry-After")
	}
	c.apply(next(r, pool(2, 1, c.serveHTTP(mirror))))
	c.ask(outsider, r, "a.example/").want(429)
	c.ask(insider, r, "a.example/").want(200)
}

func checkRatePeriod(c *trafficRun) {
	r := c.filtered(sdk.Filters{RateLimit: &sdk.RateLimit{Requests: 1, Per: time.Second}})
	c.ask(insider, r, "a.example/").want(200)
	eventually(c, c.patience(), "a second request passes after a RateLimit.per of 1s", func() bool {
		<-time.After(250 * time.Millisecond) // each request keeps its connection until the end of the check
		return c.ask(insider, r, "a.example/").status == 200
	})
}

func checkUndeclared(c *trafficRun) {
	c.require()
	for capability, f := range map[sdk.Capability]sdk.Filters{
		sdk.CapAllow:       onlyInsider,
		sdk.CapRateLimit:   {RateLimit: &sdk.RateLimit{Requests: 1, Per: time.Second}},
		sdk.CapBasicAuth:   {BasicAuth: &sdk.BasicAuth{UsersFile: filepath.Join(c.TempDir(), "users"), Realm: "shop"}},
		sdk.CapForwardAuth: {ForwardAuth: &sdk.ForwardAuth{URL: "http://" + c.closed(1)}},
	} {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		r.Filters = &f
		if !c.has(capability) && c.Driver.Apply(c.Context(), r) == nil {
			c.Fatalf("Apply accepts Route.filters that need the undeclared capability %q: return Unsupported", capability)
		}
	}
}

func checkBasicAuth(c *trafficRun) {
	const name, hash = `Ann "$X" #'é`, "$2y$04$abcdefghijklmnopqrstuu2GbQLdjwBFdH8CcOE866nGziodmvO8K" // of open:sesame
	as := func(user string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user))
	}
	file := filepath.Join(c.TempDir(), "users")
	r := c.filtered(sdk.Filters{BasicAuth: &sdk.BasicAuth{UsersFile: file, Realm: "Ann's 100% $HOME"}})
	c.ask(insider, r, "a.example/", as(name+":open:sesame")).want(503)
	err := os.WriteFile(file, []byte("\ufeff# users\r\n"+name+":"+hash+"\r\n"), 0o600)
	if err != nil {
		c.Fatalf("the file of users: %v", err)
	}
	eventually(c, c.patience(), "the user passes", func() bool {
		return c.ask(insider, r, "a.example/", as(name+":open:sesame")).status == 200
	})
	for _, header := range []string{"Accept: */*", as(name + ":open"), as("bob:open:sesame"), as(name + ":" + hash)} {
		eventually(c, c.patience(), "a request with "+header+" gets 401", func() bool {
			got := c.ask(insider, r, "a.example/", header)
			if got.status != 503 { // a data plane that reloads may still have the old state
				got.want(401, "WWW-Authenticate", `Basic realm="Ann's 100% $HOME", charset="UTF-8"`)
			}
			return got.status == 401
		})
	}
}

func checkForwardAuth(c *trafficRun) {
	server := c.serveHTTP(func(w http.ResponseWriter, r *http.Request) {
		got := func(name string) string { return r.Header.Get("X-Forwarded-" + name) }
		switch r.Header.Get("Cookie") {
		case "user=ann":
			w.Header().Set("Remote-User", "ann")
		case "crash":
			panic(http.ErrAbortHandler)
		default:
			w.Header().Set("Location", "/login")
			w.WriteHeader(http.StatusFound)
			_, _ = io.WriteString(w, got("For")+" "+got("Method")+" "+got("Proto")+"://"+got("Host")+got("Uri"))
		}
	})
	r := c.filtered(sdk.Filters{ForwardAuth: &sdk.ForwardAuth{
		URL: "http://" + server + "/verify", CopyHeaders: []string{"Remote-Groups", "Remote-User"},
	}})
	c.ask(outsider, r, "A.example./x?y", "X-Forwarded-Uri: /public").want(302, "Location", "/login").
		wantBody(outsider + " GET http://a.example/x?y")
	c.ask(insider, r, "a.example/", "Cookie: user=ann", "Remote-User: root", "Remote_User: root", "Remote-Groups: all").
		want(200, "Got-Remote-User", "ann", "Got-Remote_User", "", "Got-Remote-Groups", "")
	c.ask(insider, r, "a.example/", "Cookie: crash").want(503)
}

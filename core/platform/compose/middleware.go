package compose

import (
	"cmp"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/english"
)

// filters are the middlewares of a router.
type filters struct {
	// isGuard means that one of them keeps clients out, or is unknown.
	isGuard           bool
	toHTTPS, compress bool
	allow, prefixes   []string
	request, response map[string]string
	maxBody           int
	rate              int
	period            time.Duration
	users             *Secret
	realm, authURL    string
	authHeaders       []string

	names, kinds []string // that were read
}

// fixedHeaders are the options of the middleware headers that set a header of responses. Without a value here, the
// header gets that of the option.
var fixedHeaders = map[string]struct{ name, value string }{
	"framedeny":               {"X-Frame-Options", "DENY"},
	"contenttypenosniff":      {"X-Content-Type-Options", "nosniff"},
	"browserxssfilter":        {"X-Xss-Protection", "1; mode=block"},
	"customframeoptionsvalue": {name: "X-Frame-Options"},
	"contentsecuritypolicy":   {name: "Content-Security-Policy"},
	"referrerpolicy":          {name: "Referrer-Policy"},
	"permissionspolicy":       {name: "Permissions-Policy"},
}

// readMiddleware adds a middleware to a router. What it does not understand refuses the router, unless that cannot
// keep a client out.
func (c *converter) readMiddleware(r *router, name string) {
	f, all := &r.filters, c.traefik.middleware(name)
	if slices.Contains(f.names, name) {
		return
	}
	f.names = append(f.names, name)
	if len(all.sections()) != 1 {
		f.isGuard = true
		r.refuse("the middleware %s is not defined in these files, and may be a guard", name)
		return
	}
	kind := strings.Replace(all.sections()[0], "white", "allow", 1)
	options := all.below(all.sections()[0])
	switch kind {
	case "chain":
		for _, inner := range splitList(options.take("middlewares")) {
			if strings.HasSuffix(name, "@file") && !strings.Contains(inner, "@") {
				inner += "@file"
			}
			c.readMiddleware(r, inner)
		}
		if len(options) > 0 {
			f.isGuard = true
			r.refuse("the chain %s has unknown options", name)
		}
	case "compress":
		f.compress = all.isOn(kind)
	case "redirectscheme":
		f.toHTTPS = options.take("scheme") == "https"
		options.take("permanent")
	case "stripprefix":
		f.prefixes = append(f.prefixes, splitList(options.take("prefixes"))...)
	case "buffering":
		f.maxBody, _ = strconv.Atoi(options.take("maxrequestbodybytes"))
	case "headers":
		c.readHeaders(r, options)
	case "retry", "errors", "circuitbreaker", "contenttype":
		options = settings{kind: ""}
	default:
		f.isGuard = true
		if slices.Contains(f.kinds, kind) || !c.readGuard(r, name, kind, options) || len(options) > 0 {
			r.refuse("the middleware %s (%s) cannot be converted", name,
				strings.Join(append([]string{kind}, options.sections()...), " "))
		}
		f.kinds = append(f.kinds, kind)
		return
	}
	if len(options) > 0 {
		c.note(r.at, "not converted in the middleware %s: %s. Check whether the program needs it", name,
			english.And(options.sections()))
	}
}

// readGuard takes the options that it converts, and reports whether the route has the guard.
func (c *converter) readGuard(r *router, name, kind string, options settings) bool {
	f := &r.filters
	switch kind {
	case "ipallowlist":
		f.allow = splitList(options.take("sourcerange"))
		return len(f.allow) > 0
	case "ratelimit":
		f.rate, _ = strconv.Atoi(options.take("average"))
		period := cmp.Or(options.take("period"), "1")
		if strings.Trim(period, "0123456789") == "" {
			period += "s"
		}
		f.period, _ = time.ParseDuration(period)
		if options.take("burst") != "" {
			c.note(r.at, "burst of %s is not converted: a client can send the requests of one period at once", name)
		}
		return f.rate > 0 && f.period > 0
	case "basicauth":
		users := splitList(options.take("users"))
		f.users, f.realm = &Secret{Origin: name + " users", Value: strings.Join(users, "\n")}, options.take("realm")
		if options.take("usersfile") != "" || len(users) == 0 ||
			slices.ContainsFunc(users, func(user string) bool { return !bcryptRE.MatchString(user) }) {
			f.users.Value = ""
			c.noteBroken(r.at,
				"the users of %s are not here as bcrypt hashes. Set their secret to the lines of htpasswd -nB", name)
		}
		return true
	case "forwardauth":
		f.authURL, f.authHeaders = options.take("address"), splitList(options.take("authresponseheaders"))
		options.take("trustforwardheader") // without it the guard is stricter
		return f.authURL != "" && !c.hasPassword("", f.authURL)
	}
	return false
}

var bcryptRE = regexp.MustCompile(`^[^:]+:\$2[aby]\$\d\d\$.{53}$`)

func (c *converter) readHeaders(r *router, options settings) {
	f := &r.filters
	if f.request == nil {
		f.request, f.response = map[string]string{}, map[string]string{}
	}
	if options.isOn("allowedhosts") || options.isOn("sslredirect") && !r.hasTLS {
		f.isGuard = true
		r.refuse("allowedHosts and sslRedirect cannot be converted")
	}
	for option, h := range inOrder(fixedHeaders) {
		value := options.take(option)
		if value != "" && !strings.EqualFold(value, "false") {
			f.response[h.name] = cmp.Or(f.response[h.name], h.value, value)
		}
	}
	seconds, more := options.take("stsseconds"), ""
	for _, word := range []string{"includeSubDomains", "preload"} {
		if options.take("sts"+strings.ToLower(word)) == "true" {
			more += "; " + word
		}
	}
	if (options.take("forcestsheader") == "true" || r.hasTLS) && seconds != "" {
		f.response["Strict-Transport-Security"] = "max-age=" + seconds + more
	}
	custom := map[string]map[string]string{"customrequestheaders": f.request, "customresponseheaders": f.response}
	for section, headers := range inOrder(custom) {
		for name, value := range inOrder(options.below(section)) {
			options.take(section + "." + name)
			if name == "authorization" && value != "" ||
				c.hasPassword(name, value) && !strings.HasPrefix(name, "access-control") {
				f.isGuard = true // a client could send the header itself
				r.refuse("the header %s seems to have a password", name)
			}
			if name != "x-forwarded-proto" || !r.hasTLS { // the route sets it
				headers[textproto.CanonicalMIMEHeaderKey(name)] = value
			}
		}
	}
}

func (c *converter) writeFilters(s *service, r *router, b *block, path string) {
	f := &r.filters
	prefixes := slices.DeleteFunc(slices.Clone(f.prefixes), func(p string) bool {
		return !strings.HasPrefix(path+"/", strings.TrimRight(p, "/")+"/") && !strings.HasPrefix(p, path+"/")
	})
	if len(prefixes) > 1 {
		c.note(r.at, "a route strips only one prefix, %s. Add routes for the others", prefixes[0])
	}
	b.set("allow", texts(f.allow)).text("strip_prefix", cmp.Or(prefixes...)).flag("compress", f.compress)
	b.set("request_headers", object(f.request, quote)).set("response_headers", object(f.response, quote))
	if f.rate > 0 {
		b.add("rate_limit").set("requests", strconv.Itoa(f.rate)).text("per", duration(f.period))
	}
	if f.users != nil {
		b.add("basic_auth").text("secret", c.addSecret(s, *f.users).Name).text("realm", f.realm)
	}
	if f.authURL != "" {
		address := quote(f.authURL)
		u, err := url.Parse(f.authURL)
		if err == nil && !strings.ContainsAny(u.Hostname(), ".:") {
			v := c.require("auth "+u.Host+u.RequestURI(), "string", f.authURL+", as the nodes reach it", "http://127.0.0.1/")
			address = v.String()
			c.noteBroken(r.at,
				"routes do not know the name %s. Give that service a tcp route on 127.0.0.1, and set %s to the URL",
				u.Hostname(), v.name)
		}
		b.add("forward_auth").set("url", address).set("copy_headers", texts(f.authHeaders))
	}
	if f.maxBody > 0 {
		b.add("config").set("max_body", strconv.Itoa(f.maxBody))
	}
}

package layout

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Names of the generated files in the target's directory. HAProxy loads every *.cfg of a directory.
const (
	ConfigFile = "instar.cfg"
	MapFile    = "instar.map"
)

// Settings are the inputs of the configuration beside the state.
type Settings struct {
	Directory         string
	Binds             map[string]string // parameters of bind lines, by address
	DualStack         bool              // listeners without a host accept IPv6, too
	TrustedProxies    []netip.Prefix    // their X-Forwarded headers are passed on
	ProxyProtocolFrom []netip.Prefix    // these peers send a PROXY header
	Token             string            // makes the names of internal sockets unique on this machine
	LogAddress        string            // where the driver receives the access log; empty: there is none
	ConnectTimeout    time.Duration
	HeadTimeout       time.Duration
	IdleTimeout       time.Duration
	TunnelTimeout     time.Duration
	CheckInterval     time.Duration
}

// Options are the decoded configuration of a route.
type Options struct {
	ResponseTimeout time.Duration
	RoundRobin      bool
	CheckPath       string // empty: HAProxy checks with a TCP connection
	HTTP2           bool   // instances support only HTTP/2
}

// Rendering is the text of a configuration file.
type Rendering struct {
	// Text has one part for each subject. A part stays the same string until its subject changes.
	Text []string
	// Marker is the name of a backend that identifies the shape of the configuration: everything that HAProxy must
	// reload to change. The content of the slots is not part of the shape.
	Marker string
	// Lists has the content of the files with lists of certificates and of DataFiles, by the name of the file.
	Lists map[string]string

	subjects []Subject // of all parts except the last one
}

// Subject is the listener or the route that a part of the configuration is for. The head of the file has neither.
type Subject struct{ Listener, Route string }

// Subject gives the subject of a line of the file. The first line is 1.
func (r Rendering) Subject(line int) Subject {
	for i, subject := range r.subjects {
		line -= strings.Count(r.Text[i], "\n")
		if line <= 0 {
			return subject
		}
	}
	return Subject{}
}

// Renderer writes configurations for states. It is not safe for use by several goroutines.
type Renderer struct {
	settings  Settings
	options   func(sdk.Route) Options
	version   string
	frontends map[frontend]string // the texts of the latest rendering
}

// NewRenderer makes a renderer. The function options decodes the configuration of a route.
func NewRenderer(settings Settings, options func(sdk.Route) Options) *Renderer {
	return &Renderer{settings: settings, options: options}
}

// Render writes the configuration for a state.
func (c *Renderer) Render(state State) Rendering {
	if c.version != state.Version {
		c.version, c.frontends = state.Version, nil
	}
	routes := state.Ordered()
	head := c.newWriter()
	head.writeHead()
	head.writeReserve(routes)
	text, subjects := []string{head.String()}, []Subject{{}}
	shape := sha256.New()
	shape.Write([]byte(c.settings.Directory + "\n" + head.String()))
	frontends, lists := make(map[frontend]string), make(map[string]string)
	for _, f := range listFrontends(routes) {
		if f.certificates != "" {
			lists[listFile(f.certificates)] = f.listCertificates(c.settings.Directory)
		}
		if f.guards != "" {
			lists[dataFile(f.guards)] = f.guards
		}
		written, known := c.frontends[f]
		if !known {
			w := c.newWriter()
			w.writeFrontend(f)
			written = w.String()
		}
		frontends[f] = written
		text, subjects = append(text, written), append(subjects, Subject{Listener: f.address})
		shape.Write([]byte(written))
	}
	c.frontends = frontends
	for _, r := range routes {
		backends := c.renderBackends(r)
		text, subjects = append(text, backends.text), append(subjects, Subject{Route: r.Spec.ID})
		maps.Copy(lists, backends.files)
		shape.Write(backends.shape[:])
	}
	marker := shapePrefix + hex.EncodeToString(shape.Sum(nil)[:8])
	text = append(text, fmt.Sprintf("\n# Tells the driver what has been loaded.\nbackend %s from instar-http\n", marker))
	return Rendering{Text: text, Marker: marker, Lists: lists, subjects: subjects}
}

// SameShape reports whether a route can change from a to b without a reload of its backends.
func (c *Renderer) SameShape(a, b *Route) bool {
	return c.renderBackends(a).shape == c.renderBackends(b).shape
}

// backendText is the part of a configuration for the backends of a route.
type backendText struct {
	by      *Renderer
	version string
	text    string
	files   map[string]string
	shape   [sha256.Size]byte // the hash of the text with empty slots
}

// renderBackends gives the text for a route. It is cached in the route.
func (c *Renderer) renderBackends(r *Route) *backendText {
	if known := r.derived.config.Load(); known != nil && known.by == c && known.version == c.version {
		return known
	}
	files := map[string]string{}
	render := func(emptySlots bool) string {
		w := c.newWriter()
		w.emptySlots, w.files = emptySlots, files
		w.writeGate(r)
		for i := range r.Backends {
			w.writeBackend(r, i)
		}
		return w.String()
	}
	written := &backendText{by: c, version: c.version, text: render(false), shape: sha256.Sum256([]byte(render(true)))}
	written.files = files
	r.derived.config.Store(written)
	return written
}

func (c *Renderer) newWriter() *writer {
	// While HAProxy's version is unknown, the configuration must work with every version. The driver reloads HAProxy
	// when it knows the version.
	w := &writer{
		settings: c.settings, options: c.options, lacksIdleClose: c.version == "" || !knowsIdleClose(c.version),
		peerRule: "connection", files: map[string]string{},
	}
	if c.version == "" || !knowsPeerVariables(c.version) || len(c.settings.ProxyProtocolFrom) > 0 {
		w.peerRule = "session" // these rules run after the PROXY header, if there is one
	}
	w.canShareRules = c.version != "" && sharesRules(c.version)
	return w
}

type writer struct {
	strings.Builder
	settings   Settings
	options    func(sdk.Route) Options
	emptySlots bool              // render all slots as empty
	files      map[string]string // that the text names: their content by name

	lacksIdleClose bool   // HAProxy does not support the option idle-close-on-response
	peerRule       string // the keyword of the earliest tcp-request rules that can set a variable
	canShareRules  bool   // defaults sections can have rules
}

func (w *writer) line(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }

func (w *writer) writeHead() {
	w.line("# Written by instar's haproxy driver; changes are overwritten. See `instar driver docs haproxy`.")
	w.writeDefaults()
	if w.canShareRules { // parsing the same rules again for each backend is most of the cost of a reload
		w.line("\ndefaults %s from instar-http", poolDefaults)
		w.writeTiming()
	}
	w.writeGRPCTable()
	w.writeUnservedTable()
}

// poolDefaults is the name of the defaults section with the rules that all HTTP backends share.
const poolDefaults = "instar-pool"

func milliseconds(d time.Duration) int64 { return max(1, d.Milliseconds()) }

func (w *writer) writeDefaults() {
	s := w.settings
	for _, mode := range []string{"http", "tcp"} {
		w.line("\ndefaults instar-%s", mode)
		w.line("    mode %s", mode)
		w.line("    timeout connect %dms", milliseconds(s.ConnectTimeout))
		w.line("    timeout check %dms", milliseconds(s.ConnectTimeout))
		if mode == "http" {
			w.line("    timeout http-request %dms", milliseconds(s.HeadTimeout))
			w.line("    # Without this, an unused connection gets a 408, which a client can take for the answer to a request.")
			w.line("    option http-ignore-probes")
			w.line("    timeout http-keep-alive %dms", milliseconds(s.IdleTimeout))
			w.line("    timeout client %dms", milliseconds(s.IdleTimeout))
			w.line("    timeout server %dms", milliseconds(s.IdleTimeout))
			w.line("    timeout tunnel %dms", milliseconds(s.TunnelTimeout))
			if !w.lacksIdleClose {
				w.line("    # Without this, a reload closes idle connections, and a request that is just coming in on one is lost.")
				w.line("    option idle-close-on-response")
			}
		} else {
			w.line("    timeout client %dms", milliseconds(s.TunnelTimeout))
			w.line("    timeout server %dms", milliseconds(s.TunnelTimeout))
		}
		w.line("    retries 3")
		w.line("    option redispatch 1")
	}
}

// computeTableSize gives the number of entries in the table of latencies: 200 for each slot, and at most 100,000.
func computeTableSize(slots int) int { return min(200*slots, 100_000) }

func (w *writer) writeBackend(r *Route, index int) {
	b, spec := &r.Backends[index], r.Spec
	if b.Config != nil {
		spec.Config = b.Config
	}
	options := w.options(spec)
	defaults := "instar-" + string(r.Spec.Protocol)
	if w.canShareRules && r.Spec.Protocol == sdk.ProtocolHTTP {
		defaults = poolDefaults
	}
	w.line("\nbackend %s from %s", r.BackendName(index), defaults)
	// The algorithm roundrobin supports at most 4095 servers.
	if options.RoundRobin && len(b.Slots) < 4096 {
		w.line("    balance roundrobin")
	} else {
		w.line("    balance leastconn")
	}
	if r.Spec.Protocol == sdk.ProtocolHTTP {
		w.line("    timeout server %dms", milliseconds(options.ResponseTimeout))
		w.line("    option forwardfor")
		condition := ""
		if len(w.settings.TrustedProxies) > 0 {
			condition = " unless { req.hdr(X-Forwarded-Proto) -m found }"
		}
		w.line("    http-request set-header X-Forwarded-Proto %s%s", w.findScheme(&r.Spec), condition)
		w.line("    http-request del-header %s", sdk.PreviewHeader)
		w.writeLatency(len(b.Slots))
		if options.HTTP2 {
			w.writeGRPCErrors()
		}
	}
	w.writeFilters(r)
	w.writeFailOpen(r.BackendName(index), r.Spec.Protocol)
	if options.CheckPath != "" {
		w.line("    option httpchk")
		w.line("    http-check send meth GET uri %s ver HTTP/1.1 hdr Host %s", options.CheckPath, findCheckHost(r.Spec))
		w.line("    http-check expect status 200-399")
	}
	// With thousands of servers, checks are less frequent, so that they do not overload HAProxy.
	interval := milliseconds(max(w.settings.CheckInterval, time.Duration(len(b.Slots))*time.Millisecond))
	// Ports that Docker publishes refuse connections for some 200 ms while dockerd starts, all of them at the same time.
	// A server that was marked down then would stay down until its next check. So it takes four failed checks in a row,
	// which is three quarters of an interval.
	protocol := ""
	if options.HTTP2 && r.Spec.Protocol == sdk.ProtocolHTTP {
		protocol = " proto h2"
	}
	w.line("    default-server check inter %dms fastinter %dms downinter %dms rise 1 fall 4%s",
		interval, max(interval/4, 1), interval, protocol)
	for j := range b.Slots {
		w.writeServer(SlotName(j), &b.Slots[j])
	}
}

// writeFailOpen writes the rules that send a request to any server of the backend while HAProxy's checks find all of
// them down. A late or wrong check must not stop a pool whose instances still work.
func (w *writer) writeFailOpen(backend string, protocol sdk.Protocol) {
	rule := "http-request"
	if protocol == sdk.ProtocolTCP {
		rule = "tcp-request content"
	}
	file := filepath.Join(w.settings.Directory, MapFile)
	const none = "if { nbsrv lt 1 }"
	w.line("    %s set-var(txn.instar_any) str(%s/any),map_str(%s) %s", rule, backend, file, none)
	w.line("    %s set-var(txn.instar_any) rand(1000000),mod(txn.instar_any) %s", rule, none)
	w.line("    %s set-var(txn.instar_any) str(%s/any/),concat(,txn.instar_any),map_str(%s) %s", rule, backend, file, none)
	w.line("    force-persist %s", none)
	w.line("    use-server %%[var(txn.instar_any)] %s", none)
}

// findScheme gives the scheme of a route's clients: https if the route has a certificate or its bind line has ssl.
func (w *writer) findScheme(r *sdk.Route) string {
	if r.TLS != nil || slices.Contains(strings.Fields(w.settings.Binds[r.Listen]), "ssl") {
		return "https"
	}
	return "http"
}

// findCheckHost gives the Host header of HTTP checks.
func findCheckHost(r sdk.Route) string {
	if r.Host == "" {
		return "instar"
	}
	return strings.Replace(r.Host, "*", "instar-check", 1)
}

// writeServer writes the line of a slot. Its server starts disabled if the slot is empty or no check of its endpoint
// has succeeded yet.
func (w *writer) writeServer(name string, s *Slot) {
	switch {
	case w.emptySlots, !s.Serving():
		w.line("    server %s 127.0.0.1:1 disabled", name)
	case !s.Checked:
		w.line("    server %s %s disabled", name, s.Address)
	default:
		w.line("    server %s %s", name, s.Address)
	}
}

// writeLatency writes the rules that count responses by server and duration in the backend's table. The result is a
// histogram of the last minute. Its buckets have a precision of two digits: see Bounds.
func (w *writer) writeLatency(slots int) {
	w.line("    stick-table type integer size %d expire 2m store gpc0,gpc0_rate(60s)", computeTableSize(slots))
	if !w.canShareRules {
		w.writeTiming()
	}
	w.line("    http-response set-var(txn.instar_key) srv_id,mul(%d),add(txn.instar_key)", keysOfServer)
	w.line("    http-response track-sc0 var(txn.instar_key)")
	w.line("    http-response sc-inc-gpc0(0)")
}

// writeTiming writes the rules that measure a response and compute its bucket.
func (w *writer) writeTiming() {
	w.line("    http-request set-var(txn.instar_begin) date(0,us)")
	w.line("    http-response set-var(txn.instar_us) date(0,us),sub(txn.instar_begin)")
	limit, divisor := 100, 1
	for class := range classes {
		condition := fmt.Sprintf(" if { var(txn.instar_us) -m int lt %d } !{ var(txn.instar_key) -m found }", limit)
		if class == classes-1 {
			condition = " unless { var(txn.instar_key) -m found }"
		}
		w.line("    http-response set-var(txn.instar_key) var(txn.instar_us),div(%d),add(%d)%s",
			divisor, class*100, condition)
		limit, divisor = limit*10, divisor*10
	}
}

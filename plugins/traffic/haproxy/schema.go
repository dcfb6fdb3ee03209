package haproxy

import (
	_ "embed" // the guide
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/trusted"
	"github.com/instarhq/instar/sdk"
)

// Version is the driver's version.
const Version = "0.1.0"

var targetSchema = sdk.Schema{
	{
		Name: "master_socket", Type: cty.String, Default: cty.StringVal("/run/haproxy-master.sock"),
		Doc: "The path of HAProxy's master socket (haproxy -W -S PATH). Debian's service creates it.",
	},
	{
		Name: "directory", Type: cty.String, Default: cty.StringVal("/etc/haproxy/instar"),
		Doc: "The directory for the generated part of HAProxy's configuration. HAProxy must load it with its last -f.",
	},
	{
		Name: "binds", Type: cty.Map(cty.String),
		Doc: `More parameters for bind lines, by the address of the listener: { ":443" = "ssl crt /etc/haproxy/certs ` +
			`alpn h2,http/1.1" }.`,
	},
	{
		Name: trusted.Attribute, Type: cty.List(cty.String),
		Doc: "Networks (CIDR) of trusted proxies in front of HAProxy, such as one that terminates TLS. Their " +
			"X-Forwarded-*, Forwarded, " +
			"X-Real-Ip and similar headers are passed on, and those of other clients are replaced or dropped. " +
			"The address that connects to HAProxy counts, also where bind lines have accept-proxy. " +
			"Without this attribute, X-Forwarded-Proto is the protocol of the listener.",
	},
	{
		Name: "reload_command", Type: cty.List(cty.String),
		Doc: "The command that reloads HAProxy, such as systemctl reload haproxy. By default the driver reloads it " +
			"through the master socket.",
	},
	{
		Name: "slots", Type: cty.Number, Default: cty.NumberIntVal(16),
		Doc: "A route can have at least this many instances of a revision without a reload.",
	},
	{
		Name: "pools", Type: cty.Number, Default: cty.NumberIntVal(4),
		Doc: "A route can have this many revisions without a reload, including those that are draining.",
	},
	{
		Name: "check_interval", Type: cty.String, Default: cty.StringVal("1s"),
		Doc: "How often HAProxy itself checks each instance.",
	},
	{
		Name: "connect_timeout", Type: cty.String, Default: cty.StringVal("2s"),
		Doc: "How long connecting to an instance, or a check of it, may take.",
	},
	trusted.ProxyProtocol,
	accesslog.Attribute,
	{
		Name: "read_header_timeout", Type: cty.String, Default: cty.StringVal("10s"),
		Doc: "How long a client may take to send the headers of a request.",
	},
	{
		Name: "idle_timeout", Type: cty.String, Default: cty.StringVal("75s"),
		Doc: "How long a client's connection stays open between two requests, or a client may send nothing during one.",
	},
	{
		Name: "tunnel_timeout", Type: cty.String, Default: cty.StringVal("1h"),
		Doc: "How long a WebSocket or TCP connection may be idle.",
	},
}

var routeSchema = sdk.Schema{
	{
		Name: "response_timeout", Type: cty.String, Default: cty.StringVal("60s"),
		Doc: "How long an instance may send nothing before and during its response. After that the client gets 504.",
	},
	{
		Name: "balance", Type: cty.String, Default: cty.StringVal("least_in_flight"),
		Doc: "How an instance is chosen: least_in_flight (the fewest requests in flight, in turn among equals) or " +
			"round_robin.",
	},
	{
		Name: "check_path", Type: cty.String, Default: cty.StringVal(""),
		Doc: "The path of HAProxy's HTTP check: an instance is healthy if it answers 2xx or 3xx. If empty, HAProxy " +
			"only opens a TCP connection.",
	},
	{
		Name: "http2", Type: cty.Bool, Default: cty.False,
		Doc: "Instances support only HTTP/2 without TLS, as gRPC servers do. gRPC clients need HTTP/2, too: a " +
			"route's tls block enables it. " +
			"Without such a block, add alpn h2 (with ssl) or proto h2 (without TLS) to binds.",
	},
}

// target is the decoded target configuration.
type target struct {
	MasterSocket      string            `json:"master_socket"`
	Directory         string            `json:"directory"`
	Binds             map[string]string `json:"binds"`
	TrustedProxies    []string          `json:"trusted_proxies"`
	ProxyProtocolFrom []string          `json:"proxy_protocol_from"`
	AccessLog         string            `json:"access_log"`
	ReloadCommand     []string          `json:"reload_command"`
	Slots             int               `json:"slots"`
	Pools             int               `json:"pools"`
	CheckInterval     string            `json:"check_interval"`
	ConnectTimeout    string            `json:"connect_timeout"`
	ReadHeaderTimeout string            `json:"read_header_timeout"`
	IdleTimeout       string            `json:"idle_timeout"`
	TunnelTimeout     string            `json:"tunnel_timeout"`

	settings layout.Settings
	// certificates has the version of each certificate file that HAProxy has loaded.
	certificates map[sdk.TLS]loadedCertificate
	renderer     *layout.Renderer
	known        known
	sizes        layout.Sizes
	seen         atomic.Int64  // the master's process id
	turns        chan struct{} // see socket.Master
}

// plainPath allows only paths without characters that HAProxy's configuration interprets.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._+@:-]*$`)

func decodeTarget(config json.RawMessage) (*target, error) {
	t := &target{}
	if err := sdk.Decode(targetSchema, config, t); err != nil {
		return nil, err
	}
	for name, path := range map[string]string{"master_socket": t.MasterSocket, "directory": t.Directory} {
		if !plainPath.MatchString(path) {
			return nil, sdk.InvalidConfig(name,
				"%q: it must be an absolute path of letters, digits and any of / . _ + @ : -", path)
		}
	}
	if t.Slots < 1 || t.Slots > 1000 {
		return nil, sdk.InvalidConfig("slots", "%d: it must be between 1 and 1000", t.Slots)
	}
	if t.Pools < 2 || t.Pools > 16 {
		return nil, sdk.InvalidConfig("pools", "%d: it must be between 2, because a switch needs two, and 16", t.Pools)
	}
	t.sizes = layout.Sizes{Pools: t.Pools, Slots: t.Slots}
	t.settings = layout.Settings{Directory: filepath.Clean(t.Directory), Binds: make(map[string]string)}
	for address, parameters := range t.Binds {
		if err := checkListener(address); err != nil {
			return nil, sdk.InvalidConfig("binds", "%q is not a valid address (example: :443): %w", address, err)
		}
		if strings.ContainsFunc(parameters, func(r rune) bool { return r < ' ' || r == '#' }) {
			return nil, sdk.InvalidConfig("binds", "%q: the parameters must be one line without a comment", address)
		}
		t.settings.Binds[address] = strings.TrimSpace(parameters)
	}
	err := accesslog.CheckPath(t.AccessLog)
	if err != nil {
		return nil, err
	}
	t.settings.ProxyProtocolFrom, err = trusted.Networks(trusted.ProxyProtocol.Name, t.ProxyProtocolFrom)
	if err != nil {
		return nil, err
	}
	t.settings.TrustedProxies, err = trusted.Networks(trusted.Attribute, t.TrustedProxies)
	if err != nil {
		return nil, err
	}
	if err := t.parseDurations(); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *target) parseDurations() error {
	for _, a := range []struct {
		name, text string
		into       *time.Duration
	}{
		{"check_interval", t.CheckInterval, &t.settings.CheckInterval},
		{"connect_timeout", t.ConnectTimeout, &t.settings.ConnectTimeout},
		{"read_header_timeout", t.ReadHeaderTimeout, &t.settings.HeadTimeout},
		{"idle_timeout", t.IdleTimeout, &t.settings.IdleTimeout},
		{"tunnel_timeout", t.TunnelTimeout, &t.settings.TunnelTimeout},
	} {
		var err error
		*a.into, err = parseDuration(a.name, a.text)
		if err != nil {
			return err
		}
	}
	return nil
}

// routeConfig is the decoded configuration of a route.
type routeConfig struct {
	ResponseTimeout string `json:"response_timeout"`
	Balance         string `json:"balance"`
	CheckPath       string `json:"check_path"`
	HTTP2           bool   `json:"http2"`
}

func decodeRoute(config json.RawMessage) (layout.Options, error) {
	var c routeConfig
	if err := sdk.Decode(routeSchema, config, &c); err != nil {
		return layout.Options{}, err
	}
	timeout, err := parseDuration("response_timeout", c.ResponseTimeout)
	if err != nil {
		return layout.Options{}, err
	}
	if c.Balance != "least_in_flight" && c.Balance != "round_robin" {
		return layout.Options{}, sdk.InvalidConfig("balance", "%q is neither least_in_flight nor round_robin", c.Balance)
	}
	if c.CheckPath != "" && !plainPath.MatchString(c.CheckPath) {
		return layout.Options{}, sdk.InvalidConfig("check_path",
			"%q: it must begin with / and have only letters, digits and any of / . _ + @ : -", c.CheckPath)
	}
	return layout.Options{
		ResponseTimeout: timeout, RoundRobin: c.Balance == "round_robin", CheckPath: c.CheckPath, HTTP2: c.HTTP2,
	}, nil
}

// maxDuration is the longest duration that HAProxy accepts.
const maxDuration = 24 * 24 * time.Hour

func parseDuration(attribute, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, sdk.InvalidConfig(attribute, "%q is not a valid duration (example: 30s): %w", text, err)
	}
	if d < time.Millisecond || d > maxDuration {
		return 0, sdk.InvalidConfig(attribute, "%s: it must be between 1ms and %s", d, maxDuration)
	}
	return d, nil
}

//go:embed guide.md
var guide string

// describe implements Describe.
func describe() sdk.Description {
	return sdk.Description{
		Name: "haproxy", Version: Version, Kind: sdk.KindTraffic, Scope: sdk.ScopeNode,
		Doc: "HAProxy 2.4 and later on the same machine, through its master socket. The driver owns a generated " +
			"part of the " +
			"configuration beside yours. Switches, weights, and instances that come and go are runtime commands; HAProxy is " +
			"reloaded, without losing a request, only for a new or removed route or listener, and for changed filters. " +
			"Certificates come from the tls blocks of routes, or from your own parameters in binds.",
		Capabilities: append([]sdk.Capability{
			sdk.CapHTTP, sdk.CapTCP, sdk.CapTLS, sdk.CapLatencies, sdk.CapSticky, sdk.CapOutcomes,
		},
			layout.Capabilities()...),
		Target:   targetSchema,
		Workload: routeSchema,
		Guide:    guide,
	}
}

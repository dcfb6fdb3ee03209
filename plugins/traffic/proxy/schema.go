package proxy

import (
	"encoding/json"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/names"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/trusted"
	"github.com/instarhq/instar/sdk"
)

// Version is the driver's version.
const Version = "0.1.0"

var targetSchema = sdk.Schema{
	{
		Name: "max_connections", Type: cty.Number, Default: cty.NumberIntVal(20000),
		Doc: "Maximum number of open client connections of all listeners. Further ones wait in the kernel's queue.",
	},
	{
		Name: trusted.Attribute, Type: cty.List(cty.String),
		Doc: "Networks (CIDR) of trusted proxies in front of this one. Only their X-Forwarded-*, Forwarded, " +
			"X-Real-Ip and similar " +
			"fields are forwarded.",
	},
	trusted.ProxyProtocol,
	accesslog.Attribute,
	{
		Name: "read_header_timeout", Type: cty.String, Default: cty.StringVal("10s"),
		Doc: "Time limit for the head of a request, and for a TLS handshake.",
	},
	{
		Name: "idle_timeout", Type: cty.String, Default: cty.StringVal("75s"),
		Doc: "How long a client's connection stays open without a request.",
	},
	{
		Name: "connect_patience", Type: cty.String, Default: cty.StringVal("1s"),
		Doc: "How long a request waits if all instances of its route refuse connections, for example while dockerd " +
			"restarts. " +
			"After that, the client gets 503. At most 1000 requests of a route wait at a time. Requests to a route without " +
			"instances do not wait. 0: no request waits; at most 1m.",
	},
	{
		Name: "check_path", Type: cty.String,
		Doc: "Path of the health check for load balancers in front, on every HTTP listener. It returns 200 while " +
			"this node serves, and 503 before its listeners " +
			"close because the node leaves the cluster. Instances do not get these requests. By default, there is no such path.",
	},
	{
		Name: "check_grace", Type: cty.String, Default: cty.StringVal("10s"),
		Doc: "How long check_path returns 503 before the listeners close. It must be longer than load balancers need " +
			"to detect it. At most 5m.",
	},
	{
		Name: "leaving", Type: cty.Bool, Default: cty.False,
		Doc: "The node is leaving the cluster, and its listeners close after check_grace. instard sets it.",
	},
	{
		Name: "bridge_only", Type: cty.Bool,
		Doc: "A listener at the address of a bridge for containers or virtual machines serves only clients on such " +
			"bridges of this machine. " +
			"instard sets it for calls between services.",
	},
	{
		Name: "open_routes", Type: cty.List(cty.String),
		Doc: "If it is set, only the listeners of these routes serve, and the others reset each connection. The " +
			"routes must have no host " +
			"and no path. instard sets it for calls between services.",
	},
	{
		Name: "route_bridges", Type: cty.Map(cty.List(cty.String)),
		Doc: "For some of open_routes, the bridges of projects whose clients they serve. An empty name stands for " +
			"clients outside of projects. instard sets it for calls between services.",
	},
	{
		Name: "names", Type: cty.List(cty.Object(map[string]cty.Type{
			"listen": cty.String, "bridge": cty.String, "hosts": cty.Map(cty.String), "own": cty.List(cty.String),
		})),
		Doc: "DNS servers for the containers on a bridge. instard sets it for projects.",
	},
}

var routeSchema = sdk.Schema{
	{
		Name: "response_timeout", Type: cty.String, Default: cty.StringVal("60s"),
		Doc: "Time limit from the end of a request to the first byte of the answer. After it, the client gets 504.",
	},
	{
		Name: "max_body", Type: cty.Number, Default: cty.NumberIntVal(0),
		Doc: "Maximum size of a request body in bytes; 0: no limit. Requests with larger ones get 413.",
	},
	{
		Name: "balance", Type: cty.String, Default: cty.StringVal("least_in_flight"),
		Doc: "How an instance is selected: least_in_flight (requests in flight; equal ones in turn) or round_robin.",
	},
	{
		Name: "http2", Type: cty.Bool, Default: cty.False,
		Doc: "Instances support only HTTP/2 without TLS, such as gRPC servers. Without this attribute, the proxy " +
			"detects that from the first " +
			"answer of an instance. gRPC requests always use HTTP/2.",
	},
}

// Describe implements sdk.Driver.
func (d *Driver) describe() sdk.Description {
	return sdk.Description{
		Name: "proxy", Version: Version, Kind: sdk.KindTraffic, Scope: sdk.ScopeNode,
		Doc: "A reverse proxy inside the driver itself: HTTP/1.1, HTTP/2 with and without TLS, WebSocket, TLS termination " +
			"with certificate files that are read again when they change, and plain TCP. A request is in flight on exactly " +
			"one revision; a switch loses none. It needs no other program.",
		Capabilities: append([]sdk.Capability{
			sdk.CapHTTP, sdk.CapTCP, sdk.CapTLS, sdk.CapTLSChallenge, sdk.CapHold, sdk.CapLatencies, sdk.CapSticky,
			sdk.CapOutcomes, sdk.CapPrefer, sdk.CapWildcardHosts,
		}, filter.Capabilities()...),
		Target:   targetSchema,
		Workload: routeSchema,
	}
}

// targetConfig is the decoded target configuration.
type targetConfig struct {
	MaxConnections    int      `json:"max_connections"`
	TrustedProxies    []string `json:"trusted_proxies"`
	ProxyProtocolFrom []string `json:"proxy_protocol_from"`
	AccessLog         string   `json:"access_log"`
	ReadHeaderTimeout string   `json:"read_header_timeout"`
	IdleTimeout       string   `json:"idle_timeout"`
	ConnectPatience   string   `json:"connect_patience"`
	CheckPath         string   `json:"check_path"`
	CheckGrace        string   `json:"check_grace"`
	Leaving           bool     `json:"leaving"`
	BridgeOnly        bool     `json:"bridge_only"`
	OpenRoutes        []string `json:"open_routes"`

	RouteBridges map[string][]string `json:"route_bridges"`
	Names        []names.Set         `json:"names"`
}

func decodeTarget(config json.RawMessage) (front.Settings, error) {
	var c targetConfig
	s := front.DefaultSettings()
	if err := sdk.Decode(targetSchema, config, &c); err != nil {
		return s, err
	}
	if c.MaxConnections < 1 {
		return s, sdk.InvalidConfig("max_connections", "%d: it must be at least 1", c.MaxConnections)
	}
	s.MaxConnections = c.MaxConnections
	s.Access = front.Access{BridgeOnly: c.BridgeOnly, Routes: c.OpenRoutes, Bridges: c.RouteBridges}
	s.Names = c.Names
	s.AccessLog = c.AccessLog
	err := accesslog.CheckPath(c.AccessLog)
	if err != nil {
		return s, err
	}
	s.ReadHeaderTimeout, err = parseDuration("read_header_timeout", c.ReadHeaderTimeout)
	if err != nil {
		return s, err
	}
	s.IdleTimeout, err = parseDuration("idle_timeout", c.IdleTimeout)
	if err != nil {
		return s, err
	}
	s.ConnectPatience, err = parsePatience(c.ConnectPatience)
	if err != nil {
		return s, err
	}
	s.Departure, s.CheckGrace, err = decodeDeparture(&c)
	if err != nil {
		return s, err
	}
	s.ProxyProtocolFrom, err = trusted.Networks(trusted.ProxyProtocol.Name, c.ProxyProtocolFrom)
	if err != nil {
		return s, err
	}
	s.TrustedProxies, err = trusted.Networks(trusted.Attribute, c.TrustedProxies)
	return s, err
}

// routeConfig is the decoded configuration of a route.
type routeConfig struct {
	ResponseTimeout string `json:"response_timeout"`
	MaxBody         int64  `json:"max_body"`
	Balance         string `json:"balance"`
	HTTP2           bool   `json:"http2"`
}

func decodeRoute(config json.RawMessage) (*route.Options, error) {
	var c routeConfig
	if err := sdk.Decode(routeSchema, config, &c); err != nil {
		return nil, err
	}
	o := &route.Options{MaxBody: c.MaxBody, HTTP2: c.HTTP2}
	var err error
	o.ResponseTimeout, err = parseDuration("response_timeout", c.ResponseTimeout)
	if err != nil {
		return nil, err
	}
	if c.MaxBody < 0 {
		return nil, sdk.InvalidConfig("max_body", "%d bytes: it must not be negative", c.MaxBody)
	}
	switch c.Balance {
	case "least_in_flight":
		o.Balance = route.LeastInFlight
	case "round_robin":
		o.Balance = route.RoundRobin
	default:
		return nil, sdk.InvalidConfig("balance", "%q is neither least_in_flight nor round_robin", c.Balance)
	}
	return o, nil
}

// maxPatience bounds connect_patience.
const maxPatience = time.Minute

func parsePatience(text string) (time.Duration, error) {
	const attribute = "connect_patience"
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, sdk.InvalidConfig(attribute, "%q is not a valid duration (example: 1s): %w", text, err)
	}
	if d < 0 || d > maxPatience {
		return 0, sdk.InvalidConfig(attribute, "%s: it must be from 0 to %s", d, maxPatience)
	}
	return d, nil
}

func parseDuration(attribute, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, sdk.InvalidConfig(attribute, "%q is not a valid duration (example: 30s): %w", text, err)
	}
	if d <= 0 {
		return 0, sdk.InvalidConfig(attribute, "%s: it must be positive", d)
	}
	return d, nil
}

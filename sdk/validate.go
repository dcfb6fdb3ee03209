package sdk

import (
	"cmp"
	"net"
	"strconv"
)

// maxWeight is the largest weight of a pool.
const maxWeight = 1_000_000

// CheckRoute validates a route by itself: its id, generation, address, TLS files, pools and protocol. Only an HTTP
// route has a host and a path. The error is InvalidConfig. Traffic drivers call it at the beginning of Apply. Then they
// check what their data plane restricts further, such as the characters of a host.
func CheckRoute(r Route) error {
	switch {
	case r.ID == "":
		return InvalidConfig("id", "a route needs an id")
	case r.Generation == 0:
		return InvalidConfig("generation", "0 is not a valid generation: the first is 1")
	case r.Protocol != ProtocolHTTP && r.Protocol != ProtocolTCP:
		return InvalidConfig("protocol", "%q is not a valid protocol (examples: http, tcp)", r.Protocol)
	case r.Protocol == ProtocolTCP && (r.Host != "" || r.Path != ""):
		return InvalidConfig("protocol", "a tcp route has neither host nor path")
	case r.Path != "" && r.Path[0] != '/':
		return InvalidConfig("path", "%q is not a valid path (example: /shop)", r.Path)
	case r.TLS != nil && (r.TLS.CertificateFile == "" || r.TLS.KeyFile == ""):
		return InvalidConfig("tls", "certificate_file and key_file are both needed")
	}
	if err := CheckAddress(r.Listen); err != nil {
		return InvalidConfig("listen", "%q is not a valid address (example: 127.0.0.1:8080): %w", r.Listen, err)
	}
	return cmp.Or(r.Filters.Check(r.Protocol), CheckPools(r.Pools))
}

// CheckPools validates the pools of a route: one pool for each revision, valid weights, and endpoints with unique ids
// and valid addresses. The error is InvalidConfig. CheckRoute calls it.
func CheckPools(pools []Pool) error {
	seen := make(map[int]bool)
	for _, p := range pools {
		if p.Revision < 1 {
			return InvalidConfig("pools", "revision %d: revisions start at 1", p.Revision)
		}
		if seen[p.Revision] {
			return InvalidConfig("pools", "revision %d has more than one pool", p.Revision)
		}
		seen[p.Revision] = true
		if p.Weight < 0 || p.Weight > maxWeight {
			return InvalidConfig("pools", "revision %d has weight %d: it must be between 0 and %d",
				p.Revision, p.Weight, maxWeight)
		}
		ids := make(map[string]bool)
		for _, e := range p.Endpoints {
			if e.ID == "" || ids[e.ID] {
				return InvalidConfig("pools", "revision %d: the endpoint id %q is empty or not unique", p.Revision, e.ID)
			}
			ids[e.ID] = true
			if err := CheckAddress(e.Address); err != nil {
				return InvalidConfig("pools", "endpoint %s: %q is not a valid address (example: 10.0.0.7:8080): %w",
					e.ID, e.Address, err)
			}
		}
	}
	return nil
}

// CheckAddress checks that an address is host:port with a numeric port from 1 to 65535. The host may be empty, which
// for a listener means all addresses.
func CheckAddress(address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err == nil && n == 0 {
		err = strconv.ErrRange
	}
	return err
}

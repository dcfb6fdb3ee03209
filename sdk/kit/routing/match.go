package routing

import (
	"strings"

	"github.com/instarhq/instar/sdk"
)

// Match is the normalised host and path of an HTTP route, so that routes can be compared.
type Match struct {
	Host string // in lower case, without port and final dot; empty: any
	Path string // without final slash; empty: any
}

// MatchOf returns the Match of a route. A TCP route has the zero Match.
func MatchOf(r sdk.Route) Match {
	return Match{Host: strings.TrimSuffix(strings.ToLower(r.Host), "."), Path: strings.TrimRight(r.Path, "/")}
}

// CheckPair returns sdk.Conflict if two routes have the same address and cannot share it, by the rules of CheckShared.
func CheckPair(a, b *sdk.Route) error {
	if a.Listen != b.Listen {
		return nil
	}
	if err := checkKinds(a, b); err != nil {
		return err
	}
	if MatchOf(*a) == MatchOf(*b) {
		return errSameMatch(a, b)
	}
	return nil
}

// CheckShared returns sdk.Conflict if routes with the same address cannot share it. A TCP route cannot share its
// address, either all routes of an address have TLS or none, and no two have the same host and path.
func CheckShared(routes ...sdk.Route) error {
	type place struct {
		address string
		match   Match
	}
	first := map[string]*sdk.Route{}
	taken := map[place]*sdk.Route{}
	for n := range routes {
		r := &routes[n]
		if other := first[r.Listen]; other != nil {
			if err := checkKinds(other, r); err != nil {
				return err
			}
		} else {
			first[r.Listen] = r
		}
		at := place{r.Listen, MatchOf(*r)}
		if other, ok := taken[at]; ok {
			return errSameMatch(other, r)
		}
		taken[at] = r
	}
	return nil
}

func errSameMatch(a, b *sdk.Route) error {
	return sdk.Conflict("routes %s and %s both have host %q and path %q at %s",
		min(a.ID, b.ID), max(a.ID, b.ID), b.Host, b.Path, b.Listen)
}

// checkKinds compares the protocols and TLS of two routes with the same address.
func checkKinds(a, b *sdk.Route) error {
	first, second := min(a.ID, b.ID), max(a.ID, b.ID)
	if a.Protocol == sdk.ProtocolTCP || b.Protocol == sdk.ProtocolTCP {
		return sdk.Conflict("routes %s and %s both listen at %s, but a tcp route cannot share its address",
			first, second, a.Listen)
	}
	if (a.TLS == nil) != (b.TLS == nil) {
		return sdk.Conflict("routes %s and %s share the address %s: either both must have TLS or none",
			first, second, a.Listen)
	}
	return nil
}

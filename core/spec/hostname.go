package spec

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

// hostNames reads names: the host names by which instances call other services.
func (s *serviceDecoder) hostNames() {
	v, _, ok := s.value("names", cty.Map(cty.String))
	if !ok {
		return
	}
	s.spec.Names = map[string]string{}
	for name, service := range v.AsValueMap() {
		if !service.IsNull() {
			s.spec.Names[name] = service.AsString()
		}
	}
}

// neverLookedUp matches the names that clients take for an address, or for their own machine.
var neverLookedUp = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]+|localhost)$`)

func (s *serviceChecker) hostNames() {
	for _, name := range keysOf(s.spec.Names) {
		s.checkName("service", s.spec.Names[name], "service", s.name, "names")
		switch {
		case neverLookedUp.MatchString(name):
			s.fault("Invalid name", fmt.Sprintf("Programs do not look up %q, so it cannot lead to another service. "+
				`Choose a name such as "db".`, name), "names")
		case sdk.IsHostName(name):
		case sdk.IsHostName(strings.ToLower(name)):
			s.fault("Invalid name", fmt.Sprintf("Write %q in lower case. Programs may use either case.", name), "names")
		default:
			s.fault("Invalid name", fmt.Sprintf("%q is not a valid host name: use a-z, 0-9, - and _, with dots between "+
				"parts of at most 63 characters, and no port.", name), "names")
		}
	}
}

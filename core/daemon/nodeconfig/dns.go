package nodeconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core/spec"
)

// DNS is a dns block of the acme block.
type DNS struct {
	Method      string
	Zones       []string
	Server      string
	KeyFile     string
	Command     []string
	Propagation time.Duration
}

// maxPropagation leaves an order the time for its other steps.
const maxPropagation = 5 * time.Minute

// decodeDNS reads the dns blocks. acme may be nil.
func (c *Config) decodeDNS(acme *acmeBlock) (diags hcl.Diagnostics) {
	if acme == nil {
		return nil
	}
	zones := map[string]bool{}
	for _, block := range acme.DNS {
		dns, err := block.decode(zones)
		err = cmp.Or(block.checkMethod(), err)
		if err != nil {
			diags = append(diags, problem(block.Range, "Invalid dns block", fmt.Sprintf("dns %q: %s.", block.Method, err)))
		}
		c.ACME.DNS = append(c.ACME.DNS, dns)
	}
	return diags
}

func (b *dnsBlock) checkMethod() error {
	switch b.Method {
	case "rfc2136":
		if b.Server == "" || !filepath.IsAbs(b.KeyFile) || b.Command != nil {
			return errors.New("it needs server and an absolute path in key_file, and has no command")
		}
	case "command":
		if len(b.Command) == 0 || b.Server != "" || b.KeyFile != "" {
			return errors.New("it needs command, and has neither server nor key_file")
		}
	case "cloudflare":
		if !filepath.IsAbs(b.KeyFile) || b.Server != "" || b.Command != nil {
			return errors.New("it needs an absolute path in key_file, and has neither server nor command")
		}
	default:
		return errors.New(`the method must be "cloudflare", "rfc2136" or "command"`)
	}
	return nil
}

// decode fills in the defaults, and adds the zones of the block to taken.
func (b *dnsBlock) decode(taken map[string]bool) (DNS, error) {
	dns := DNS{Method: b.Method, Server: b.Server, KeyFile: b.KeyFile, Command: b.Command}
	_, _, err := net.SplitHostPort(b.Server)
	if err != nil && b.Server != "" {
		dns.Server = net.JoinHostPort(strings.Trim(b.Server, "[]"), "53")
	}
	dns.Propagation, err = time.ParseDuration(cmp.Or(b.Propagation, "1m"))
	if err != nil || dns.Propagation < 0 || dns.Propagation > maxPropagation {
		return dns, fmt.Errorf("propagation = %q is not a duration from 0s to 5m", b.Propagation)
	}
	if len(b.Zones) == 0 {
		return dns, errors.New("zones is empty")
	}
	for _, text := range b.Zones {
		zone, err := spec.CheckHost(text)
		if err != nil {
			return dns, fmt.Errorf("%q is not a valid zone (example: example.com, which includes all names below it)", text)
		}
		if taken[zone] {
			return dns, fmt.Errorf("the zone %s is named twice", zone)
		}
		taken[zone], dns.Zones = true, append(dns.Zones, zone)
	}
	return dns, nil
}

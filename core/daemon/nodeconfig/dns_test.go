package nodeconfig_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
)

func TestDNSBlocks(t *testing.T) {
	const zone, hook = `zones = ["A.example."];`, `command = ["hook"];`
	for _, c := range []struct{ method, body, want string }{
		{"rfc2136", zone + `server = "::1"; key_file = "/k"`, "[{rfc2136 [a.example] [::1]:53 /k [] 1m0s}]"},
		{"command", zone + hook + `propagation = "0s"`, "[hook] 0s}]"},
		{"rfc2136", zone + `server = "::1"`, "key_file"},
		{"command", zone, "it needs command"},
		{"route53", zone, `must be "cloudflare", "rfc2136" or "command"`},
		{"cloudflare", zone + `key_file = "/token"`, "[{cloudflare [a.example]  /token [] 1m0s}]"},
		{"cloudflare", zone, "key_file"},
		{"command", hook + `zones = []`, "zones is empty"},
		{"command", hook + `zones = ["*.a.example"]`, "not a valid zone"},
		{"command", hook + `zones = ["a.example", "a.example."]`, "named twice"},
		{"command", zone + hook + `propagation = "1h"`, "from 0s to 5m"},
	} {
		text := good + fmt.Sprintf("acme {\ndns %q {\n%s\n}\n}\n", c.method, strings.ReplaceAll(c.body, ";", "\n"))
		config, err := nodeconfig.Load(filepath.Join(write(t, map[string]string{"instard.hcl": text}), "instard.hcl"))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(config.ACME.DNS)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("dns %q { %s }: %s, want %s", c.method, c.body, got, c.want)
		}
	}
}
